import RaftCore

/// The size of the data for which the disks of the members have room.
///
/// The majority decides. Counter-example to going by the smallest disk: another program fills one member's disk, and the
/// whole cluster evicts its cache. That member stops instead, which loses nothing.
struct DiskDataCapacity {
  /// A room in bytes.
  struct RejectAndEvictLimits: Equatable {
    /// The size beyond which writes are rejected.
    var current: Int
    /// The size beyond which keys are evicted. It ignores files that have only just filled the disk.
    var lasting: Int
  }

  /// The latest figure of each member. It outlasts a member's absence. Counter-example to counting only those that
  /// answer: a large member restarts, and for a few seconds the smallest one decides.
  private var rooms: [(id: NodeID, size: RejectAndEvictLimits)] = []
  /// The room that a majority of the voters has; nil if they have no disks, or haven't told.
  private(set) var limit: RejectAndEvictLimits?
  /// The voters for which `limit` was computed.
  private var voters: [NodeID] = []
  /// The room of this node; nil without a disk.
  private(set) var own: RejectAndEvictLimits?
  private var confirmedAt: UInt64 = 0

  /// Returns the size of the data that fits into a node's directory.
  ///
  /// Files may be half as large again as the data before their space is returned. A compaction writes up to 2 GiB
  /// before it removes anything. On a small disk, clients can also replace all data while a check keeps the former state.
  ///
  /// - Parameter capacity: The size of the directory and the free space together.
  static func dataBytes(fitting capacity: Int, _ options: ReplicaOptions) -> Int {
    let log = min(Int(clamping: options.logBytesMax), capacity) + 2 * min(options.snapshotBytes, capacity)
    // A buffer grows by itself only where it is a tiny share of the disk. Counter-example to setting more aside for it: a
    // node restarts with more memory or a newer version, and its full cache evicts keys.
    let buffer = min(options.stateBytes, options.flushes.earlyBytes, capacity)
    let usable = capacity - min(log + 12 * buffer, capacity / 3)
    // The store `log` has two snapshots, a longer log between them, and the copy for a backup.
    if options.isLogStore { return usable / 5 }
    return max(usable / 3, (usable - 2 << 30) / 3 * 2)
  }

  /// Records a measurement of this node's disk.
  ///
  /// A room that is much smaller counts only after a quarter of an hour. Counter-example to following
  /// at once: an export keeps two temporary copies of the data on the same disk, and the cache evicts most of its keys.
  /// If the disk is almost full, the smaller room stops writes meanwhile.
  ///
  /// - Parameters:
  ///   - directoryBytes: The size of the node's directory.
  ///   - now: The time in milliseconds.
  mutating func measure(
    _ space: VolumeSpace?, directoryBytes: UInt64, _ options: ReplicaOptions, at now: UInt64
  ) {
    // Some network file systems report no size.
    guard let space, space.bytes > 0 else { return }
    let bytes = Self.dataBytes(
      fitting: Int(min(space.freeBytes, 1 << 56) + min(directoryBytes, 1 << 56)), options)
    var lasting = max(own?.lasting ?? 0, bytes)
    // A cache rather evicts a few keys than rejects writes.
    if space.isLow && bytes >= lasting / 16 * 15 || now >= confirmedAt + 15 * 60_000 { lasting = bytes }
    own = RejectAndEvictLimits(current: space.isLow ? bytes : lasting, lasting: lasting)
    // A figure that is nearly reached stays confirmed. Otherwise, its time could end in the middle of an export.
    if bytes >= lasting / 16 * 15 { confirmedAt = now }
  }

  private subscript(id: NodeID) -> RejectAndEvictLimits? { rooms.first { $0.id == id }?.size }

  /// Records a member's room; nil if it has no disk.
  mutating func note(_ size: RejectAndEvictLimits?, of id: NodeID, in configuration: Configuration) {
    // Every beat comes here, and hardly any has news.
    guard size != self[id] || voters != configuration.voters else { return }
    voters = configuration.voters
    rooms.removeAll { $0.id == id || configuration.member($0.id) == nil }
    if let size { rooms.append((id, size)) }
    func ofMajority(_ bytes: (RejectAndEvictLimits) -> Int) -> Int {
      let sizes = voters.map { self[$0].map(bytes) ?? .max }.sorted(by: >)
      return sizes.isEmpty ? .max : sizes[sizes.count / 2]
    }
    let common = RejectAndEvictLimits(current: ofMajority { $0.current }, lasting: ofMajority { $0.lasting })
    limit = common.current == .max ? nil : common
  }
}

extension DiskDataCapacity.RejectAndEvictLimits {
  /// Reads the room in a beat; nil if it has none.
  init?(from reader: inout ByteReader) {
    // The text of an error would cost more than the rest of the beat.
    func next() -> UInt64? { reader.remaining < 8 ? nil : try? reader.readUInt64() }
    guard let current = next() else { return nil }
    let lasting = max(next() ?? 0, current)
    self.init(current: Int(clamping: current), lasting: Int(clamping: lasting))
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(UInt64(current))
    if lasting > current { writer.write(UInt64(lasting)) }
  }
}
