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
    var writer = EncodingOutcomeWriter(encoder)
    try Self.write(value, into: &writer)
  }

  static func write(_ value: Value, into writer: inout some OutcomeWriter) throws {
    if Value.self == Void.self { return writer.finishEmpty() }
    if Value.self == Int.self { return try writer.finish(with: _identityCast(value, to: Int.self)) }
    if let type = Value.self as? any SelfWritingOutcome.Type { return try type.write(value, into: &writer) }
    if let value = value as? any Encodable { return try writer.finish(with: value) }
    guard let result = value as? any ResultCodable else { return writer.finishEmpty() }
    try result.write(into: &writer)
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

/// An outcome that wraps another one.
protocol SelfWritingOutcome {
  func write(into writer: inout some OutcomeWriter) throws
}

extension SelfWritingOutcome {
  fileprivate static func write(_ value: some Any, into writer: inout some OutcomeWriter) throws {
    try _identityCast(value, to: Self.self).write(into: &writer)
  }
}

/// The coding of `Result`. A conformance to `Codable` would collide with that of a program.
private protocol ResultCodable {
  static var isStorable: Bool { get }
  func write(into writer: inout some OutcomeWriter) throws
  init(storedIn decoder: any Decoder) throws
}

private enum ResultCodingKey: CodingKey { case success, failure }

extension Result: ResultCodable where Success: Copyable & Escapable {
  fileprivate static var isStorable: Bool {
    CodableOutcomeWrapper<Success>.isPossible && CodableOutcomeWrapper<Failure>.isPossible
  }

  func write(into writer: inout some OutcomeWriter) throws {
    switch self {
    case .success(let value):
      writer.enter("success")
      try CodableOutcomeWrapper.write(value, into: &writer)
    case .failure(let error):
      writer.enter("failure")
      try CodableOutcomeWrapper.write(error, into: &writer)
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
