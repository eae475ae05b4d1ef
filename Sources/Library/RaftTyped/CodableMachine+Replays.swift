import RaftCore

extension CodableMachine.Outcome: FieldComparableOutcome {
  package func encoded(upTo bytesMax: Int) -> Bytes? {
    guard State.Outcome.self != Void.self else { return [] }
    var out = BoundedOutcomeWriter(budget: EncodingBudget(bytes: bytesMax))
    guard (try? CodableOutcomeWrapper.write(value, into: &out)) != nil, !out.budget.isExceeded,
      out.writer.count <= bytesMax
    else { return nil }
    return out.writer.bytes
  }

  package func differs(from bytes: Bytes) -> Bool {
    var reader = ByteReader(bytes)
    guard let replayed = pattern, let recorded = try? CodableValueTree(from: &reader, depth: 100) else {
      return false
    }
    let isMatch = replayed.matches(recorded)
    guard !isMatch || replayed.lacksField(of: recorded, knownIn: recorded) else { return false }
    // If this build can't read the old outcome, or writes it in another way, the encoding has changed.
    guard let old = try? Self(decoding: bytes), let known = old.pattern,
      let rewritten = try? CodableValueTree(encoding: CodableOutcomeWrapper(old.value))
    else { return false }
    if replayed.lacksField(of: recorded, knownIn: known) { return true }
    return !isMatch && known.matches(recorded) && !replayed.matches(rewritten)
  }

  /// The tree of the outcome, with a mark in place of each error and around each `Float`.
  private var pattern: CodableValueTree? {
    var marking = CodingTypeSubstitution()
    marking.encode = { type, own in
      if type == Float.self { return .fields([.init(CodableValueTree.floatMark, own())]) }
      return type is any Error.Type ? .fields([.init(CodableValueTree.errorMark, .null)]) : nil
    }
    return CodingTypeSubstitution.current.withValue(marking) {
      try? CodableValueTree(encoding: CodableOutcomeWrapper(value))
    }
  }
}

extension CodableValueTree {
  fileprivate static let errorMark = "\0error"
  fileprivate static let floatMark = "\0float"

  /// Returns whether this lacks a recorded field that its build still has, so that the value has become nil. It doesn't look
  /// into lists, whose elements may be in any order.
  fileprivate func lacksField(of recorded: CodableValueTree, knownIn known: CodableValueTree) -> Bool {
    guard case .fields(let own) = self, case .fields(let recorded) = recorded,
      case .fields(let known) = known,
      own.first?.name != Self.errorMark
    else { return false }
    return recorded.contains { field in
      guard field.value != .null, let kept = known.first(where: { $0.name == field.name }) else {
        return false
      }
      return own.first { $0.name == field.name }?.value.lacksField(of: field.value, knownIn: kept.value)
        ?? true
    }
  }

  /// Returns whether this pattern and a recorded tree may stand for the same outcome.
  fileprivate func matches(_ recorded: CodableValueTree) -> Bool {
    switch (self, recorded) {
    // Counter-example to comparing errors: they record `#line`, and a fix has moved that line.
    case (.fields(let own), _) where own.first?.name == Self.errorMark: return recorded != .null
    case (.fields(let own), .double(let other)) where own.first?.name == Self.floatMark:
      guard case .double(let number) = own[0].value else { return false }
      return Self.mayBeRounded(number, other, isFloat: true)
    case (.fields(let own), .fields(let others)):
      let shared = own.compactMap { field in others.first { $0.name == field.name }.map { (field, $0) } }
      // Without a shared name, they are two cases of an enum, such as a reply and a refusal.
      guard !shared.isEmpty else { return own.isEmpty || others.isEmpty }
      return shared.allSatisfy { $0.value.matches($1.value) }
    case (.list(let own), .list(let others)):
      // A pairing could fail by chance, because an element with few fields matches several others.
      return own.count == others.count
        && zip(own, others).allSatisfy { one, other in
          one.matches(other) || others.contains(where: one.matches) && own.contains { $0.matches(other) }
        }
    // A text may have been joined from a set.
    case (.string(let own), .string(let other)):
      return own.utf8.count == other.utf8.count
        && ReplayOutcomeComparison.missingCount(of: own.utf8, in: other.utf8) == 0
    case (.bytes(let own), .bytes(let other)):
      return own.count == other.count && ReplayOutcomeComparison.missingCount(of: own, in: other) == 0
    case (.double(let own), .double(let other)): return Self.mayBeRounded(own, other, isFloat: false)
    default: return self == recorded
    }
  }

  /// The last digits of a sum depend on its order, and those of a function on the system's library. Counter-example to allowing
  /// every number a millionth: for a date, that is a quarter of an hour.
  private static func mayBeRounded(_ one: Double, _ other: Double, isFloat: Bool) -> Bool {
    let (gap, size) = (abs(one - other), min(abs(one), abs(other)))
    if one == other || one.isNaN && other.isNaN { return true }
    return gap.isFinite && gap <= size / (isFloat || gap < 0.0005 ? 1e6 : 1e12)
  }
}
