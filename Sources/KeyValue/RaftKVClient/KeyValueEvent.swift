/// A change that a watch reports.
public struct KeyValueEvent<Value: Sendable>: Sendable {
  /// The key; empty if the namespace was cleared.
  public let key: String
  /// The new value; nil if the key is now absent. For a hash or another collection, it may include later changes.
  public let value: Value?
  /// The kind of change.
  public let kind: KeyValueEventKind
  /// The version of the change. The writes of one batch share it.
  public let version: UInt64
  /// Whether the event is part of a group that may go on: a batch, or the current values at the start. If not, a
  /// later watch can continue from its version with ``KeyValueWatchStart/after(_:)``.
  public let hasMore: Bool
}

extension KeyValueEvent: Equatable where Value: Equatable {}

/// The kind of a change.
public struct KeyValueEventKind: Hashable, Sendable, CustomStringConvertible {
  /// The kind as a word.
  public let description: String

  /// The key has a new value.
  public static let put = KeyValueEventKind(description: "put")
  /// A client removed the key, or set it to a JSON null.
  public static let deleted = KeyValueEventKind(description: "deleted")
  /// The key expired.
  public static let expired = KeyValueEventKind(description: "expired")
  /// A Redis client removed all keys of the namespace.
  public static let cleared = KeyValueEventKind(description: "cleared")
}

extension KeyValueEvent where Value: Decodable {
  /// Reads an event of the JSON protocol, whose value is in `content`.
  init(_ line: NodeResponseMessage, content: NodeResponseMessage, isConventional: Bool) throws(KeyValueError)
  {
    let isCleared = line["cleared"]?.bool == true
    let key = isCleared ? "" : try line.key()
    let value = try content.value(as: Value.self, of: key, isConventional: isConventional)
    self.init(
      key: key, value: value,
      kind: isCleared ? .cleared : line["expired"]?.bool == true ? .expired : value == nil ? .deleted : .put,
      version: line["index"]?.integer() ?? 0, hasMore: line["more"]?.bool == true)
  }
}
