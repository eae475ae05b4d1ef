/// A change that operators may have to trace to a client, such as a flush.
package struct AuditEvent: Hashable, Sendable {
  package enum Kind: Int, CaseIterable, Sendable {
    case flush, settings, users, members, functions

    /// The words for a viewer who may not learn any names.
    package var summary: String {
      switch self {
      case .flush: "keys were flushed"
      case .settings: "settings were changed"
      case .users: "users were changed"
      case .members: "an operator changed the members, the clock or the backups"
      case .functions: "functions were changed"
      }
    }
  }

  package let kind: Kind
  /// The change in words, with its user.
  package var text: String
  /// The revision of its command; 0 for an operator's change of the cluster.
  package let revision: UInt64
  /// The time in milliseconds since 1970.
  package let time: UInt64
  /// The number of keys that it has flushed.
  package let keys: Int

  package init(_ kind: Kind, _ text: String, revision: UInt64, time: UInt64, keys: Int = 0) {
    (self.kind, self.text, self.revision, self.time, self.keys) = (kind, text, revision, time, keys)
  }
}
