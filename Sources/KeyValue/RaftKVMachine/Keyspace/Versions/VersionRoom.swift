/// The namespaces whose versions may grow, which the leader stores through the log from feature level 13.
///
/// Only a node knows whether its data is full. It then still accepts the writes that add no data, such as EXPIRE, and each of
/// them makes a version. Marks on those writes wouldn't reach the ticks, which copy values too.
package enum VersionRoom: UInt8, Sendable {
  /// Those of all namespaces.
  case free = 0
  /// Only those with a limit, which have their ``ReservedRoom``.
  case reserved = 1
  case exhausted = 2

  init(in backend: NodeBackend) {
    self = Self(rawValue: UInt8(clamping: backend.number(at: StoredSettings.versionRoomKey))) ?? .exhausted
  }
}
