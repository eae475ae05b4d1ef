import RaftCore

/// What a node must know about namespaces for each request. The machine replaces it when any of that changes.
package final class NamespaceSettingsCache: Sendable {
  /// A namespace beyond its own limit.
  package struct OverLimitNamespace: Hashable, Sendable {
    package let name: Bytes
    /// Whether evictions can make room. If not, the machine rejects its writes.
    package let evicts: Bool
    /// Whether it exceeds the limit by a twentieth.
    package let isFar: Bool
  }

  /// The settings of all namespaces that have any.
  package struct SettingsByNamespace: Sendable {
    fileprivate var byName: [Bytes: NamespaceSettings] = [:]
    /// The namespaces with their own policy, in the order of their bytes.
    private(set) var withOwnPolicy: [Bytes] = []
    /// The same for those with their own limit.
    private(set) var withLimit: [Bytes] = []
    package private(set) var count = 0
    /// Whether any of those policies evicts, follows the use of keys, or counts their uses.
    package private(set) var evicts = false
    package private(set) var followsUse = false
    package private(set) var followsFrequency = false
    /// Whether that of a namespace without a limit evicts.
    package private(set) var evictsWithoutLimit = false
    /// Whether any has its own `notify-keyspace-events`.
    package private(set) var hasNotices = false
    /// The highest `reply-limit`; 0 if there is none.
    package private(set) var replyBytesMax = 0

    init(_ records: [NamespaceRecord] = []) {
      for record in records where !record.settings.isEmpty {
        (byName[record.name], count) = (record.settings, count + 1)
        replyBytesMax = max(replyBytesMax, record.settings[.replyLimit] ?? 0)
        hasNotices = hasNotices || record.settings[.notices] != nil
        if record.settings.bytesMax != nil { withLimit.append(record.name) }
        guard let policy = record.settings.policy else { continue }
        withOwnPolicy.append(record.name)
        evicts = evicts || policy != .noEviction
        evictsWithoutLimit = evictsWithoutLimit || policy != .noEviction && record.settings.bytesMax == nil
        followsUse = followsUse || policy.followsUse
        followsFrequency = followsFrequency || policy.followsFrequency
      }
    }

    package subscript(namespace: Bytes) -> NamespaceSettings { byName[namespace] ?? NamespaceSettings() }

    package func hasLimit(_ namespace: Bytes) -> Bool { self[namespace].bytesMax != nil }
  }

  package static let empty = NamespaceSettingsCache(SettingsByNamespace(), excesses: [])

  package let directory: SettingsByNamespace
  /// In the order of their names.
  package let excesses: [OverLimitNamespace]

  init(_ directory: SettingsByNamespace, excesses: [OverLimitNamespace]) {
    (self.directory, self.excesses) = (directory, excesses)
  }
}
