import RaftCore

extension CodableMachine.Outcome: StructuredOutcome {
  static func mayBeEqual(_ one: Bytes, _ other: Bytes) -> Bool {
    var readers = (ByteReader(one), ByteReader(other))
    guard let one = try? CodedValue(from: &readers.0, depth: 100),
      let other = try? CodedValue(from: &readers.1, depth: 100)
    else { return true }
    return one.mayEqual(other)
  }
}

extension CodedValue {
  fileprivate func mayEqual(_ other: CodedValue) -> Bool {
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
        && OutcomeComparison.missingCount(of: own.utf8, in: other.utf8) == 0
    case (.bytes(let own), .bytes(let other)):
      return own.count == other.count && OutcomeComparison.missingCount(of: own, in: other) == 0
    // The last digits of a sum depend on its order, and those of a function on the system's library.
    case (.double(let own), .double(let other)):
      return own == other || own.isNaN && other.isNaN || abs(own - other) <= min(abs(own), abs(other)) / 1e6
    default: return self == other
    }
  }
}
