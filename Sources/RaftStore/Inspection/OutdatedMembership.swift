import RaftCore

/// The cluster of a stopped node whose log hasn't reached a feature level.
package struct OutdatedMembership: Sendable {
  package let identity: NodeIdentity
  /// The addresses in the last configuration.
  package let addresses: [String]

  /// Reads a directory without changing it. Returns nil if its log has reached the level, if it has no log, or if it can't
  /// be read, which opening it then explains.
  package static func read(in path: String, below level: UInt8) -> OutdatedMembership? {
    guard let folder = try? VolumeDirectory(reading: path), let log = try? openLog(of: folder) else {
      return nil
    }
    return withExtendedLifetime(folder) { try? read(log, below: level) }
  }

  private static func openLog(of folder: VolumeDirectory) throws(StoreError) -> any OrderedView {
    try Volume.expectReadable(folder)
    let path = "\(folder.path)/consensus"
    guard folder.format == .database else {
      return try SegmentLog(in: FileSystemSegmentDirectory(path: path)) { _, _ in false }
    }
    guard VolumeDirectory.isDirectory(path) else { return MemoryBackend() }
    var options = RocksDatabase.Options(hasLog: true, cacheBytes: 1 << 20, writeBufferBytes: 16 << 20)
    options.isReadOnly = true
    return try RocksLogFileInspector.openDatabase(at: path, options)
  }

  static func read(_ log: some OrderedView, below level: UInt8) throws(StoreError)
    -> OutdatedMembership?
  {
    guard let base = try LogBaseRecord.read(in: log), let stored = try log.get(ReplicaRecordKeys.identity)
    else { return nil }
    var latest = base.baseConfiguration?.configuration
    guard latest?.level ?? 0 < level else { return nil }
    try log.scan(from: ReplicaRecordKeys.entry(.zero), to: ReplicaRecordKeys.entriesEnd) { key, record in
      let entry = try? ChecksummedValueFormat.read(key, record, "an entry") { reader throws(MalformedBytes) in
        try Entry<Bytes>(from: &reader)
      }
      if case .configuration(let next)? = entry?.content { latest = next }
      return latest?.level ?? 0 < level
    }
    guard let latest, latest.level < level else { return nil }
    let identity = try ChecksummedValueFormat.read(ReplicaRecordKeys.identity, stored, "the identity") {
      reader throws(MalformedBytes) in try NodeIdentity(from: &reader)
    }
    return OutdatedMembership(identity: identity, addresses: latest.members.map(\.address))
  }
}
