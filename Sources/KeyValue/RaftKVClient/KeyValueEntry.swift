import RaftCore
import RaftReplica

/// A key with its value.
public struct KeyValueEntry<Value: Sendable>: Sendable {
  /// The key.
  public let key: String
  /// The value.
  public let value: Value
  /// The version of the value. It is the same on all nodes, grows with every write, and is never reused.
  public let version: UInt64
  /// The time until the key expires; nil if it doesn't, and in a scan.
  public let timeToLive: Duration?
}

extension KeyValueEntry: Equatable where Value: Equatable {}

extension NodeResponseMessage {
  /// Returns the key of an entry or event.
  func key() throws(KeyValueError) -> String {
    if let key = self["key"]?.string { return key }
    guard let encoded = self["key_base64"]?.string else { throw .unreadable }
    throw KeyValueError(.wrongType, "a key isn't UTF-8; in base 64, it is \(encoded)")
  }

  /// Decodes the value of an entry or event. Returns nil if there is none, or it is null.
  func value<Value: Decodable>(as type: Value.Type, of key: String, isConventional: Bool)
    throws(KeyValueError) -> Value?
  {
    func wrongType(_ cause: String) -> KeyValueError {
      KeyValueError(.wrongType, "the value can't be read as \(type): \(cause)", key: key)
    }
    guard let text = self["value"].map({ Bytes($0.text) }) else {
      if let kind = self["kind"]?.string { throw wrongType("it is a \(kind) that JSON can't hold") }
      if self["value_base64"] != nil { throw wrongType("it isn't UTF-8") }
      return nil
    }
    let failure: any Error
    do { return try CodableJSON.decode(type, from: text, isConventional: isConventional) } catch {
      failure = error
    }
    // Whatever a Redis client sets is a string, even if it is a number or the JSON text of an object.
    guard let content = self["value"]?.string else { throw wrongType(Self.cause(of: failure)) }
    do {
      return try CodableJSON.decode(type, from: Bytes(content.utf8), isConventional: isConventional)
    } catch {
      throw wrongType(Self.cause(of: content.hasPrefix("{") || content.hasPrefix("[") ? error : failure))
    }
  }

  /// Reads an entry. Returns nil if its key is absent.
  func entry<Value: Decodable & Sendable>(as type: Value.Type, isConventional: Bool) throws(KeyValueError)
    -> KeyValueEntry<Value>?
  {
    let key = try key()
    guard let value = try value(as: type, of: key, isConventional: isConventional) else { return nil }
    guard let version = self["version"]?.integer() else { throw .unreadable }
    return KeyValueEntry(key: key, value: value, version: version, timeToLive: duration("ttl"))
  }

  /// Describes an error of a coder, with the path of the field.
  static func cause(of error: any Error) -> String {
    func located(_ text: String, _ path: [any CodingKey]) -> String {
      path.isEmpty
        ? text
        : "\(text) (at \(path.map { $0.intValue?.description ?? $0.stringValue }.joined(separator: ".")))"
    }
    switch error {
    case DecodingError.keyNotFound(let key, let context):
      return located("the field \(key.stringValue.debugDescription) is missing", context.codingPath)
    case DecodingError.typeMismatch(_, let context), DecodingError.valueNotFound(_, let context),
      DecodingError.dataCorrupted(let context):
      return located(context.debugDescription, context.codingPath)
    case EncodingError.invalidValue(_, let context):
      return located(context.debugDescription, context.codingPath)
    default: return "\(error)"
    }
  }
}
