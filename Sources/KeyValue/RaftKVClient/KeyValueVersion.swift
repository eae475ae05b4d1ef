import RaftCore
import RaftReplica
import RaftText

/// A point in the past of a store.
public struct KeyValueMoment: Hashable, Sendable {
  let json: JSONValue

  /// Returns the point just after a revision, such as the version that a write has returned.
  public static func revision(_ revision: UInt64) -> Self { Self(json: revision.json) }

  /// Returns the point at a time of day, by the cluster's clock.
  public static func time(millisecondsSince1970 milliseconds: UInt64) -> Self {
    Self(json: CalendarTime.text(milliseconds: milliseconds).json)
  }
}

/// The state of a key from one change to the next.
///
/// It decodes its value on demand, because the former values of a key may have other types.
public struct KeyValueVersion: Sendable {
  /// The key.
  public let key: String
  /// The revision of the change; 0 if the key was absent, and no kept change has made it so.
  public let revision: UInt64
  /// The time of the change; nil if it was made before the namespace kept versions.
  public let millisecondsSince1970: UInt64?
  /// The user who has made the change; nil if that is unknown, and for an expiry.
  public let user: String?
  /// The command that has made the change, such as `put`, `flushdb`, `expired` or `revert`; nil if that is unknown.
  public let command: String?
  /// Whether the key was absent.
  public let isAbsent: Bool
  /// The time to live with which the value was written.
  public let timeToLive: Duration?

  private let fields: NodeResponseMessage
  private let isConventional: Bool

  init(_ fields: NodeResponseMessage?, of key: String, isConventional: Bool) throws(KeyValueError) {
    guard let fields, let revision = fields["revision"]?.integer() else { throw .unreadable }
    (self.key, self.revision, self.fields, self.isConventional) = (key, revision, fields, isConventional)
    millisecondsSince1970 = fields["time"]?.string.flatMap(RFC3339DateText.milliseconds)
    (user, command) = (fields["user"]?.string, fields["command"]?.string)
    (isAbsent, timeToLive) = (fields["absent"] != nil, fields.duration("ttl"))
  }

  /// Returns the value, or nil if the key was absent or held a JSON null.
  ///
  /// - Throws: ``KeyValueError/Code/wrongType`` if the value isn't of this type.
  public func value<Value: Decodable>(as type: Value.Type = Value.self) throws(KeyValueError) -> Value? {
    try fields.value(as: type, of: key, isConventional: isConventional)
  }
}

/// The keys that differ between two moments.
public struct KeyValueDifference: Sendable {
  /// The two states of each such key, in the order of the keys.
  public internal(set) var changes: [(from: KeyValueVersion, to: KeyValueVersion)] = []
  /// The revision at which the comparison began. Pass it to a revert, so that it changes only what you have seen.
  public internal(set) var revision: UInt64 = 0
}

extension KeyValueError.Code {
  /// The namespace keeps no versions.
  public static let noVersions = Self(rawValue: "no_versions")
  /// The state of a key at that moment is no longer kept, or never was.
  public static let notKept = Self(rawValue: "not_kept")
}
