import RaftStore
import RaftSystem

/// The most that a replica's log and buffers take by default, as shares of its memory and its disk.
///
/// Counter-example to fixed defaults: a member is down for a day, and the others keep a gigabyte of entries for it, in
/// containers of 512 MiB. Or, on a disk of 200 MiB, the log and four new files take all the space.
package struct BufferLimits {
  private let memory: Int
  private let disk: Int

  /// Takes both sizes in bytes. The disk is nil if there is none, or its size is unknown.
  package init(memory: Int, disk: UInt64?) {
    self.memory = memory
    self.disk = disk.flatMap { $0 > 0 ? max(Int(clamping: $0), 64 << 20) : nil } ?? .max
  }

  /// Returns a directory, or the nearest one above it if it doesn't exist yet.
  package static func existingDirectory(at folder: String) -> String {
    var path = folder[...]
    while access(String(path), F_OK) != 0, let slash = path.lastIndex(of: "/") { path = path[..<slash] }
    return access(String(path), F_OK) == 0 ? String(path) : folder.hasPrefix("/") ? "/" : "."
  }

  private var writeBuffer: Int { max(1 << 20, min(memory, disk) / 64) }

  /// Lowers the options that have their default.
  package func fit(_ options: inout ReplicaOptions) {
    let (usual, entries) = (ReplicaOptions(), min(memory / 16, disk / 32))
    Self.lower(&options.logBytesMax, from: usual.logBytesMax, to: UInt64(min(memory, disk) / 8))
    Self.lower(&options.retainedBytesMax, from: usual.retainedBytesMax, to: UInt64(entries))
    Self.lower(&options.snapshotBytes, from: usual.snapshotBytes, to: entries)
    Self.lower(&options.stateBytes, from: usual.stateBytes, to: writeBuffer)
    // A follower that waits for compactions keeps twice this much in its log.
    let pending = max(memory / 16, 8 << 20)
    Self.lower(
      &options.raft.unappliedBytesMax, from: usual.raft.unappliedBytesMax, to: min(pending, disk / 32))
    Self.lower(&options.raft.uncommittedBytesMax, from: usual.raft.uncommittedBytesMax, to: pending)
    Self.lower(&options.raft.inflightBytesMax, from: usual.raft.inflightBytesMax, to: pending / 4)
    Self.lower(&options.requestBytesMax, from: usual.requestBytesMax, to: pending)
    options.chainBytesMax = memory / 32
    options.replayBytesMax = memory / 3
    options.areBuffersFitted = true
  }

  package func fit(_ volume: inout VolumeOptions) {
    let usual = VolumeOptions(path: volume.path)
    Self.lower(&volume.cacheBytes, from: usual.cacheBytes, to: memory / 16)
    Self.lower(&volume.writeBufferBytes, from: usual.writeBufferBytes, to: writeBuffer)
  }

  /// Fits a starting replica into this process and its disk. Returns the store to open.
  static func fit(_ options: inout ReplicaOptions, _ store: ReplicaStore, memory: Int = MemoryLimit().bytes)
    -> ReplicaStore
  {
    guard !options.areBuffersFitted else { return store }
    guard case .durable(var volume) = store else {
      Self(memory: memory, disk: nil).fit(&options)
      return store
    }
    let limits = Self(
      memory: memory, disk: PlatformFileOperations.space(at: existingDirectory(at: volume.path))?.total)
    limits.fit(&options)
    limits.fit(&volume)
    return .durable(volume)
  }

  private static func lower<Size: Comparable>(_ size: inout Size, from usual: Size, to limit: Size) {
    if size == usual { size = min(size, limit) }
  }
}
