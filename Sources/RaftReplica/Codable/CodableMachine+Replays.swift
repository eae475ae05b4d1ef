import RaftCore

extension CodableMachine.Outcome: FieldComparableOutcome {
  static func mayBeEqual(_ one: Bytes, _ other: Bytes) -> Bool {
    guard let one = tree(one), let other = tree(other) else { return true }
    return one.mayEqual(other)
  }

  static func dropsField(_ replayed: Bytes, of recorded: Bytes) -> Bool {
    guard let rewritten = try? Self(decoding: recorded).encoded(), let known = tree(rewritten),
      let replayed = tree(replayed), let recorded = tree(recorded)
    else { return false }
    return replayed.lacksField(of: recorded, knownIn: known)
  }

  private static func tree(_ bytes: Bytes) -> CodableValueTree? {
    var reader = ByteReader(bytes)
    return try? CodableValueTree(from: &reader, depth: 100)
  }
}

extension CodableValueTree {
  /// It doesn't look into lists, whose elements may be in any order.
  fileprivate func lacksField(of recorded: CodableValueTree, knownIn known: CodableValueTree) -> Bool {
    guard case .fields(let own) = self, case .fields(let recorded) = recorded, case .fields(let known) = known
    else { return false }
    return recorded.contains { field in
      guard field.value != .null, let kept = known.first(where: { $0.name == field.name }) else {
        return false
      }
      return own.first { $0.name == field.name }?.value.lacksField(of: field.value, knownIn: kept.value)
        ?? true
    }
  }

  fileprivate func mayEqual(_ other: CodableValueTree) -> Bool {
    switch (self, other) {
    case (.fields(let own), .fields(let others)):
      let shared = own.compactMap { field in others.first { $0.name == field.name }.map { (field, $0) } }
      // Without a shared name, they are two cases of an enum, such as a reply and a refusal.
      guard !shared.isEmpty else { return own.isEmpty || others.isEmpty }
      return shared.allSatisfy { $0.value.mayEqual($1.value) }
    case (.list(let own), .list(let others)):
      // A pairing could fail by chance, because an element with few fields matches several others.
      return own.count == others.count
        && zip(own, others).allSatisfy { one, other in
          one.mayEqual(other) || others.contains(where: one.mayEqual) && own.contains(where: other.mayEqual)
        }
    // A text may have been joined from a set.
    case (.string(let own), .string(let other)):
      return own.utf8.count == other.utf8.count
        && ReplayOutcomeComparison.missingCount(of: own.utf8, in: other.utf8) == 0
    case (.bytes(let own), .bytes(let other)):
      return own.count == other.count && ReplayOutcomeComparison.missingCount(of: own, in: other) == 0
    // The last digits of a sum depend on its order, and those of a function on the system's library.
    case (.double(let own), .double(let other)):
      return own == other || own.isNaN && other.isNaN || abs(own - other) <= min(abs(own), abs(other)) / 1e6
    default: return self == other
    }
  }
}
