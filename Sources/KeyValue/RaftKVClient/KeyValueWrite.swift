import RaftCore
import RaftReplica

/// A condition that the key of a write must meet. To require a lock, see ``KeyValueStore/fenced(by:)``.
public struct KeyValueCondition: Hashable, Sendable {
  let field: String
  let operand: JSONValue

  /// The key is absent, or holds a JSON null.
  public static let absent = KeyValueCondition(field: "if_absent", operand: .bool(true))

  /// The key has this version. An absent key has version 0.
  public static func version(_ version: UInt64) -> KeyValueCondition {
    KeyValueCondition(field: "if_version", operand: version.json)
  }

  /// The key holds this integer.
  static func value(_ number: UInt64) -> KeyValueCondition {
    KeyValueCondition(field: "if_value", operand: number.json)
  }

  static func value(_ text: String) -> KeyValueCondition {
    KeyValueCondition(field: "if_value", operand: .string(text))
  }
}

/// One of the writes that ``KeyValueStore/apply(_:timeout:)`` makes together.
public struct KeyValueWrite: Sendable {
  let key: String
  /// The operation in a batch without its value, or the reason why there is none.
  private var operation: Result<EncodedClientRequest, KeyValueError>
  private var value: CodableValueTree?

  private init(_ operation: EncodedClientRequest, key: String, condition: KeyValueCondition?) {
    self.key = key
    let keyed = operation.with("key", key)
    self.operation = .success(condition.map { keyed.with($0.field, $0.operand) } ?? keyed)
  }

  private init(key: String, invalid reason: String) {
    self.key = key
    operation = .failure(KeyValueError(.invalidArgument, reason, key: key))
  }

  /// Sets a key, like ``KeyValueStore/put(_:for:expiringIn:if:timeout:)``.
  public static func put(
    _ value: some Encodable, for key: String, expiringIn timeToLive: Duration? = nil,
    if condition: KeyValueCondition? = nil
  ) -> KeyValueWrite {
    if let timeToLive, timeToLive <= .zero || timeToLive > Deadline.longest {
      return KeyValueWrite(
        key: key, invalid: "it expires in \(timeToLive); use more than zero, up to 100 years")
    }
    do {
      let seconds = timeToLive.map { Bytes("\($0.millisecondsRoundedUp)e-3".utf8) }
      let put = EncodedClientRequest("put", on: .write).with("ttl", json: seconds)
      var write = KeyValueWrite(put, key: key, condition: condition)
      write.value = try CodableJSON.tree(of: value)
      return write
    } catch {
      return KeyValueWrite(key: key, invalid: reason(for: error))
    }
  }

  /// Removes a key, like ``KeyValueStore/delete(_:if:timeout:)``.
  public static func delete(_ key: String, if condition: KeyValueCondition? = nil) -> KeyValueWrite {
    KeyValueWrite(EncodedClientRequest("delete", on: .write), key: key, condition: condition)
  }

  /// Adds to an integer, like ``KeyValueStore/increment(_:by:if:timeout:)``.
  public static func increment(
    _ key: String, by amount: Int64 = 1, if condition: KeyValueCondition? = nil
  ) -> KeyValueWrite {
    KeyValueWrite(EncodedClientRequest("incr", on: .write).with("by", amount), key: key, condition: condition)
  }

  private static func reason(for error: any Error) -> String {
    "the value can't be encoded: \(NodeResponseMessage.cause(of: error))"
  }

  /// Returns the write as an object in a batch.
  func object(isConventional: Bool) throws(KeyValueError) -> Bytes {
    let text: Bytes?
    do { text = try value.map { try CodableJSON.text(of: $0, isConventional: isConventional) } } catch {
      throw KeyValueError(.invalidArgument, Self.reason(for: error), key: key)
    }
    return try operation.get().with("value", json: text).object
  }

  /// Returns the write for another namespace than that of its batch.
  func inNamespace(_ name: String) -> KeyValueWrite {
    var write = self
    write.operation = operation.map { $0.with("namespace", name) }
    return write
  }
}
