import RaftCore
import RaftStore

/// A snapshot in a file, from which a new cluster can start.
package struct SavedSnapshot {
  private typealias Chunks = () throws -> Bytes?
  /// Sees a machine after a replayed command, and returns whether to go on.
  package typealias Observer<Machine: StateMachine> = (
    Machine, AppliedCommand<Machine.Command, Machine.Outcome>
  ) -> Bool
  /// Sees a machine before a replayed command, with the lowest revision that the command can have.
  package typealias Preview<Machine: StateMachine> = (Machine, UInt64) throws -> Void

  /// The entries to apply after the snapshot.
  package var replay: PointInTimeReplay?
  /// The splits that the destination records. A restore closes their namespaces.
  package var splits: [Split] = []
  /// Whether a restore of the key-value machine lets its backups go on, instead of pausing them.
  package var continuesBackups = false
  /// The backup, if it stands for the latest moment of a destination that has no log archive.
  package var latestWithoutArchive: (address: String, cluster: ClusterID)?
  /// The options of the cluster, whose limits on sessions decide what an entry does.
  var options = ReplicaOptions()
  /// The label; nil for the key-value machine, and for a state that a program or a repair has copied as it is.
  package let label: SnapshotMachineHeader?
  private let last: EntryID
  private let bytes: UInt64
  /// Starts to read the snapshot from its beginning.
  private let open: () throws -> Chunks

  /// Opens a `SnapshotFile`.
  package init(file path: String) throws(StoppedNodeDirectoryError) {
    let file = try SnapshotFileReader(path)
    var start = ByteReader(try file.next() ?? [])
    (label, last, bytes) = (try? SnapshotMachineHeader(from: &start), file.head.last, file.head.bytes)
    open = {
      let file = try SnapshotFileReader(path)
      return {
        let chunk = try file.next()
        // This verifies the checksum at the end.
        if file.offset == file.head.bytes { _ = try file.next() }
        return chunk
      }
    }
  }

  /// Opens a file with nothing but the chunks of a ``HeldSnapshot``. Returns nil if it doesn't begin like one.
  init?(chunks path: String) {
    guard let file = try? ReadOnlyOpenFile(path, in: path.hasPrefix("/") ? "" : "."),
      let size = try? file.size(),
      let start = try? file.read(from: 0, 17), !start.starts(with: "RAFTSNAP".utf8),
      let last = try? EntryID(decoding: Bytes(start.dropFirst()))
    else { return nil }
    (label, self.last, bytes) = (nil, last, size)
    open = {
      var offset: UInt64 = 0
      return {
        let count = min(size - offset, 1 << 20)
        defer { offset += count }
        return count == 0 ? nil : try file.read(from: offset, Int(count))
      }
    }
  }

  /// Checks that a machine can start from the snapshot.
  ///
  /// - Parameter machine: A machine that should discard the data, because a snapshot may be larger than memory.
  package func check(with machine: some StateMachine) throws(StoreError) { _ = try load(machine, in: nil) }

  /// Returns a machine that has the state in its memory.
  package func loadInMemory<Machine: StateMachine>(_ machine: Machine, observe: Observer<Machine>?)
    throws(StoreError) -> Machine
  {
    try load(machine, in: nil, observe: observe).machine
  }

  /// Creates the directory of the only voter of a new cluster.
  ///
  /// - Returns: The schedule of backups, which is paused in that directory.
  package func restore<Machine: StateMachine>(
    _ machine: Machine, into folder: String, as identity: NodeIdentity
  ) throws(StoppedNodeDirectoryError) -> BackupState.Schedule? {
    let version =
      label?.version ?? (Machine.version > 1 && hasMachineVersions ? UInt32(clamping: Machine.version) : 1)
    var paused: BackupState.Schedule?
    func save<Other: StateMachine>(_ machine: Other, isPacked: Bool) throws(StoppedNodeDirectoryError) {
      var applier: Applier<Other>
      do throws(StoreError) { applier = try load(machine, in: nil) } catch { throw .unfit("\(error)") }
      paused = applier.backups.pause(in: nil)
      try RestoredVolumeBuilder.make(
        at: folder, last: applier.last, identity, level: applier.level,
        version: max(version, applier.version), isPacked: isPacked
      ) {
        draft, configuration throws(StoreError) in try applier.write(to: draft, configuration, reading: nil)
      }
    }
    // Tables may exceed memory, so they go into a database. A start with another store converts that.
    let isOnDisk = Volume.isSupported && machine.hosted.hasTables
    guard Machine.traits.isStored || isOnDisk else {
      try save(machine, isPacked: label?.keepsState == true)
      return paused
    }
    // Only the machine itself can replay entries.
    guard !Machine.traits.isOfProgram || replay != nil || isOnDisk else {
      // Counter-example to filling the state directly: the machine fails and rolls back, and the directory starts as a new,
      // empty node.
      try save(SnapshotPassthroughMachine(), isPacked: true)
      do throws(StoreError) {
        _ = try ReplicaStore.openVolume(
          VolumeOptions(path: folder), for: Applier(machine, options: ReplicaOptions()))
      } catch { throw .unfit("\(error)") }
      return paused
    }
    var end = (last: last, version: UInt32(1))
    try RestoredVolumeBuilder.make(
      at: folder, last: end.last, identity, version: end.version,
      open: { options throws(StoreError) in
        var options = options
        options.keepsTablesOnDisk = isOnDisk
        return try ReplicaStore.openVolume(options, for: Applier(machine, options: ReplicaOptions()))
      },
      { state throws(StoreError) in
        var applier = try load(machine, in: state)
        for split in [nil] + splits { applier.follow(split) }
        Machine.knownBackups?.edit(state) { backups in
          if continuesBackups { backups.startOver() } else { paused = backups.pause() }
        }
        if paused == nil { paused = applier.backups.pause(in: state) }
        applier.commit()
        applier.prepareFlush()
        if let failure = applier.failure { throw failure }
        end = (applier.last, max(version, applier.version))
        return applier.level
      })
    return paused
  }

  /// Loads a machine that stores its state into a temporary directory, and lends it to `body`.
  package func examine<Machine: StateMachine>(
    _ machine: Machine, in folder: String, observe: Observer<Machine>?, preview: Preview<Machine>? = nil,
    _ body: (Machine) throws -> Void
  ) throws {
    var store = try ReplicaStore.openVolume(
      VolumeOptions(path: folder), for: Applier(machine, options: ReplicaOptions()))
    defer { withExtendedLifetime(store) {} }
    guard try store.recover() == nil, let state = try store.newState() else { throw StoreError.notEmpty }
    try body(try load(machine, in: state, observe: observe, preview: preview).machine)
    if let failure = state.failure { throw failure }
  }

  /// Whether the feature level, with which a snapshot without a label begins, knows versions of machines.
  private var hasMachineVersions: Bool {
    ((try? open()()?.first) ?? 0) & 0x3F >= FeatureLevel.ofMachineVersions
  }

  private func load<Machine>(
    _ machine: Machine, in state: MachineState?, observe: Observer<Machine>? = nil,
    preview: Preview<Machine>? = nil
  )
    throws(StoreError) -> Applier<Machine>
  {
    var options = options
    options.machineVersion = UInt32(clamping: Machine.version)
    var applier = Applier(machine, options: options)
    applier.version = label?.version ?? 1
    if let state { try applier.keep(in: state) }
    let source = try source(spilling: state)
    var reader = SnapshotReader(source)
    do throws(MalformedBytes) {
      if label != nil { _ = try reader.read(SnapshotMachineHeader.self) }
      try applier.restore(from: &reader, last: last)
    } catch {
      throw source.failure ?? applier.failure ?? .corrupt("the snapshot cannot be read: \(error)")
    }
    if let failure = source.failure { throw failure }
    // Below that level, no end marker precedes the first backup, so only a reported segment proves a loss.
    if let backup = latestWithoutArchive,
      let span =
        (Machine.knownBackups.map { $0.state(applier.machine.read($0.query)) } ?? applier.backups.current)?
        .storedSpan,
      applier.level >= FeatureLevel.ofEarlyEndMarkers
        || span.cluster == backup.cluster.rawValue && span.stored > span.start
    {
      throw .corrupt(
        "the backup's schedule archives the log, but the destination has no log segments, so later writes may be lost. "
          + "To do without the log archive, name the backup: \(backup.address)")
    }
    guard let replay else { return applier }
    applier.commit()
    try replay.run(on: &applier, observe: observe, preview: preview)
    return applier
  }

  private func source(spilling state: MachineState?) throws(StoreError) -> SnapshotChunkReader {
    let next: Chunks
    do { next = try open() } catch { throw .failed("\(error)") }
    var pending: Bytes = []
    return SnapshotChunkReader(bytes: bytes) { _, count throws(StoreError) in
      // The chunks can be written early because nothing uses them before the progress record exists, which is
      // written last.
      state?.spillIfFull()
      do {
        while pending.count < count, let chunk = try next() { pending += chunk }
      } catch {
        throw .corrupt("\(error)")
      }
      guard pending.count >= count else { return nil }
      defer { pending.removeFirst(count) }
      return Bytes(pending[..<count])
    }
  }
}

extension NodeIdentity {
  /// Creates the identity of the first node of a new cluster.
  package init(bootstrapAt address: String) {
    self.init(
      node: NodeID(.random(in: 1 ... .max)), cluster: ClusterID(.random(in: 1 ... .max)), address: address)
  }
}
