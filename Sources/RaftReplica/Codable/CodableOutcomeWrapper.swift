import RaftCore

/// An outcome, or a part of one: `Void`, a `Codable` type, or a `Result` of those.
struct CodableOutcomeWrapper<Value>: Codable {
  let value: Value

  /// Whether values of the type can be stored.
  static var isPossible: Bool {
    Value.self == Void.self || Value.self is any Codable.Type
      || (Value.self as? any ResultCodable.Type)?.isStorable == true
  }

  init(_ value: Value) { self.value = value }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    if let value = value as? any Encodable { return try container.encode(value) }
    try (value as? any ResultCodable)?.store(to: encoder)
  }

  /// Appends the bytes of a wrapped value. Each replica does that for a command with a key or a session, so it spares
  /// the encoders of the wrappers.
  static func write(_ value: Value, into writer: inout ByteWriter) throws {
    if Value.self == Void.self { return CodableValueTree.write(.fields, 0, into: &writer) }
    if Value.self == Int.self {
      return try CodableByteEncoder.write(_identityCast(value, to: Int.self), into: &writer)
    }
    if let type = Value.self as? any SelfWritingOutcome.Type { return try type.write(value, into: &writer) }
    guard let encodable = value as? any Encodable else {
      return try CodableByteEncoder.write(Self(value), into: &writer)
    }
    try CodableByteEncoder.write(encodable, into: &writer)
  }

  init(from decoder: any Decoder) throws {
    var decoded: Any = ()
    if let type = Value.self as? any Decodable.Type {
      decoded = try decoder.singleValueContainer().decode(type)
    } else if let type = Value.self as? any ResultCodable.Type {
      decoded = try type.init(storedIn: decoder)
    }
    guard let value = decoded as? Value else {
      throw DecodingError.dataCorrupted(
        .init(codingPath: decoder.codingPath, debugDescription: "\(Value.self) is not Codable"))
    }
    self.value = value
  }
}

/// An outcome that appends the bytes of its `encode(to:)` without an encoder.
protocol SelfWritingOutcome {
  func write(into writer: inout ByteWriter) throws
}

extension SelfWritingOutcome {
  fileprivate static func write(_ value: some Any, into writer: inout ByteWriter) throws {
    try _identityCast(value, to: Self.self).write(into: &writer)
  }
}

/// The coding of `Result`. A conformance to `Codable` would collide with that of a program.
private protocol ResultCodable {
  static var isStorable: Bool { get }
  func store(to encoder: any Encoder) throws
  init(storedIn decoder: any Decoder) throws
}

private enum ResultCodingKey: CodingKey { case success, failure }

extension Result: ResultCodable where Success: Copyable & Escapable {
  fileprivate static var isStorable: Bool {
    CodableOutcomeWrapper<Success>.isPossible && CodableOutcomeWrapper<Failure>.isPossible
  }

  fileprivate func store(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: ResultCodingKey.self)
    switch self {
    case .success(let value): try fields.encode(CodableOutcomeWrapper(value), forKey: .success)
    case .failure(let error): try fields.encode(CodableOutcomeWrapper(error), forKey: .failure)
    }
  }

  fileprivate init(storedIn decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: ResultCodingKey.self)
    self =
      fields.contains(.failure)
      ? .failure(try fields.decode(CodableOutcomeWrapper<Failure>.self, forKey: .failure).value)
      : .success(try fields.decode(CodableOutcomeWrapper<Success>.self, forKey: .success).value)
  }
}
