import RaftCore

// What the types in the directory Versions need of the keyspace.

extension Keyspace {
  /// The moment of the running command.
  var versionMoment: VersionMoment { VersionMoment(revision: revision, time: time) }

  /// The earliest expiry that has passed, of a key that isn't removed yet.
  var overdueExpiry: UInt64? {
    guard expiries.mayHaveExpired(at: time), let earliest = nextExpiry, earliest <= time else { return nil }
    return earliest
  }

  /// Returns whether the cluster is too full for more versions of a namespace.
  func lacksVersionRoom(at slot: Int) -> Bool {
    versionRoom == .exhausted || versionRoom == .reserved && namespaces.records[slot].settings.bytesMax == nil
  }

  mutating func store(versionRoom room: VersionRoom) {
    versionRoom = room
    backend.put(number: UInt64(room.rawValue), for: StoredSettings.versionRoomKey)
  }

  mutating func count(versionBytes change: Int, at slot: Int) {
    counts.change(bytes: change)
    namespaces.count(versionBytes: change, at: slot)
  }

  /// Changes settings of namespaces, all of them or none. A namespace that stops keeping versions loses them.
  mutating func configure(_ changes: [NamespaceSettingChange], within capacity: Int? = nil)
    throws(CommandError)
  {
    let former = namespaces
    try namespaces.make(changes, within: capacity, in: &backend)
    if former.keepsVersions || namespaces.keepsVersions {
      VersionSweeper.follow(changes, after: former, &self)
    }
  }
}
