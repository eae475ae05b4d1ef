import RaftCore

/// The target of an outcome, which is one value inside any number of objects with one field each.
@usableFromInline
protocol OutcomeWriter {
  /// Begins an object with one field.
  mutating func enter(_ name: String)
  mutating func finish(with value: some Encodable) throws
  /// Ends with an object without fields, which stands for `Void`.
  mutating func finishEmpty()
}

// Each replica encodes the outcome of a command with a key or a session. This spares it an encoder for each object.
extension ByteWriter: OutcomeWriter {
  @usableFromInline
  mutating func enter(_ name: String) {
    CodableValueTree.write(.fields, 1, into: &self)
    CodableValueTree.write(name, into: &self)
  }

  @usableFromInline
  mutating func finish(with value: some Encodable) throws { try CodableByteEncoder.write(value, into: &self) }

  @usableFromInline
  mutating func finishEmpty() { CodableValueTree.write(.fields, 0, into: &self) }
}

/// Writes an outcome unless it exceeds a budget.
struct BoundedOutcomeWriter: OutcomeWriter {
  var writer = ByteWriter(capacity: 64)
  let budget: EncodingBudget

  mutating func enter(_ name: String) { writer.enter(name) }
  mutating func finishEmpty() { writer.finishEmpty() }

  mutating func finish(with value: some Encodable) throws {
    try CodableByteEncoder.write(value, into: &writer, within: budget)
  }
}

/// Passes an outcome to any `Encoder`.
struct EncodingOutcomeWriter: OutcomeWriter {
  private let encoder: any Encoder
  /// The innermost field; nil until one is entered.
  private var field: (object: KeyedEncodingContainer<IndexCodingKey>, key: IndexCodingKey)?

  init(_ encoder: any Encoder) { self.encoder = encoder }

  private func makeObject() -> KeyedEncodingContainer<IndexCodingKey> {
    guard var field else { return encoder.container(keyedBy: IndexCodingKey.self) }
    return field.object.nestedContainer(keyedBy: IndexCodingKey.self, forKey: field.key)
  }

  mutating func enter(_ name: String) { field = (makeObject(), IndexCodingKey(stringValue: name)) }

  func finish(with value: some Encodable) throws {
    if var field { return try field.object.encode(value, forKey: field.key) }
    var container = encoder.singleValueContainer()
    try container.encode(value)
  }

  func finishEmpty() { _ = makeObject() }
}
