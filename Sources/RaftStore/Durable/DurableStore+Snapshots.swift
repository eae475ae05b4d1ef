import RaftCore

// Snapshots in the data store, in chunks.

extension DurableStore: SnapshotStore {
  /// True, because after a restart the state machine is built from the log and either a snapshot or its own
  /// state.
  public var keepsLogBehindSnapshot: Bool { true }

  /// Begins a snapshot in a new generation. If it doesn't fit on the disk, the draft removes it and throws, and the store goes on.
  public mutating func beginSnapshot() -> SnapshotDraft {
    lastGeneration += 1
    let generation = lastGeneration
    var area = data
    let (chunkBytesMax, failure, room) = (chunkBytesMax, failure, SnapshotRoom(in: neededFiles?.volume))
    let draft = SnapshotDraft(generation: generation) { offset, bytes throws(StoreError) in
      if let error = failure.error { throw error }
      do throws(StoreError) {
        try Self.put(bytes, generation: generation, offset: offset, chunkBytesMax, room, into: &area)
      } catch {
        // This can't wait until the machine has passed all of its state, because the log needs the space.
        if let dropped = error.asDroppedSnapshot, (try? area.apply(Self.removal(of: generation))) != nil {
          throw dropped
        }
        failure.note(error)
        throw error
      }
    }
    draft.discard = { () throws(StoreError) in try area.apply(Self.removal(of: generation)) }
    return draft
  }

  /// Makes a snapshot take effect.
  ///
  /// - Throws: ``StoreError``.
  public mutating func save(_ snapshot: Snapshot, _ draft: SnapshotDraft) throws(StoreError) {
    try expectNoFailure()
    if states != nil {
      kept.append((draft.generation, snapshot))
      return
    }
    // While this snapshot was being taken, the log was replaced or a newer snapshot was installed. This one
    // is obsolete.
    guard snapshot.last.index >= base.base.index, snapshot.last.index > base.snapshot?.last.index ?? .zero
    else { return try remove(generation: draft.generation) }
    try change { stores throws(StoreError) in try stores.data.flush() }
    makeCurrent(snapshot, generation: draft.generation)
    putBase()
    try commitBatch()
  }

  /// Returns the state of the state machine.
  ///
  /// - Throws: ``StoreError``.
  public mutating func openState() throws(StoreError) -> MachineState? {
    guard let states else { return nil }
    try tellStatesOfCluster()
    let generation = max(base.state, 1)
    base.state = generation
    lastState = generation
    try states.removeAll(but: generation)
    return MachineState(try states.open(generation), generation: generation)
  }

  /// Returns an empty state.
  ///
  /// - Throws: ``StoreError``.
  public mutating func newState() throws(StoreError) -> MachineState? {
    guard let states else { return nil }
    lastState += 1
    return MachineState(try states.open(lastState), generation: lastState)
  }

  /// Stores a chunk of a snapshot sent by another node.
  ///
  /// - Throws: ``StoreError``.
  public mutating func receive(_ piece: InstallSnapshot, bytes: Bytes) throws(StoreError) -> Bool {
    if piece.offset == 0 {
      try dropReception()
      let isOfFiles = DirectorySnapshotReceiver.isMeant(by: bytes)
      // Without a state, nothing could open the files of a database. The leader will find that out too.
      guard !isOfFiles || states != nil else { return false }
      reception = try beginReception(piece, isOfFiles)
    }
    guard let receiving = reception, receiving.progress.continues(with: piece, bytes) else {
      try dropReception()
      return false
    }
    var isSound = true
    try expectNoFailure()
    do throws(StoreError) {
      if let files = receiving.files {
        try receiving.room.expectSpace()
        isSound = try files.add(bytes)
      } else {
        try Self.put(
          bytes, generation: receiving.generation, offset: piece.offset, chunkBytesMax, receiving.room,
          into: &data)
      }
    } catch {
      if let dropped = error.asDroppedSnapshot {
        try dropReception()
        throw dropped
      }
      failure.note(error)
      throw error
    }
    reception?.progress.add(bytes)
    if isSound, reception?.progress.isComplete == true { isSound = try finishReception() }
    if !isSound { try dropReception() }
    return isSound
  }

  private mutating func beginReception(
    _ piece: InstallSnapshot, _ isOfFiles: Bool
  ) throws(StoreError) -> SnapshotReceiveState {
    let (progress, room) = (SnapshotReceiveProgress(piece), SnapshotRoom(in: neededFiles?.volume))
    if isOfFiles, let home = states as? any CheckpointableStateStorage {
      return SnapshotReceiveState(progress: progress, room: room, files: try home.receive(bytes: piece.bytes))
    }
    lastGeneration += 1
    return SnapshotReceiveState(progress: progress, room: room, generation: lastGeneration)
  }

  /// Finishes a complete snapshot. Returns whether it matches the announcement.
  private mutating func finishReception() throws(StoreError) -> Bool {
    guard let receiving = reception, receiving.progress.isSound else { return false }
    guard let files = receiving.files else { return true }
    try change { stores throws(StoreError) in
      stores.reception?.folder = try files.finish(fingerprint: receiving.progress.fingerprint)
    }
    return reception?.folder != nil
  }

  /// Keeps a snapshot that consists of the files of a state.
  ///
  /// - Throws: ``StoreError``.
  public mutating func keep(_ snapshot: Snapshot, _ files: SnapshotFolder) throws(StoreError) {
    try expectNoFailure()
    folders.append((files, snapshot))
  }

  /// Returns a state with the received snapshot, if that consists of the files of a state.
  ///
  /// - Throws: ``StoreError``.
  public mutating func receivedState(_ snapshot: Snapshot) throws(StoreError) -> MachineState? {
    guard let home = states as? any CheckpointableStateStorage, let folder = reception?.folder,
      reception?.progress.fingerprint == snapshot.fingerprint
    else { return nil }
    lastState += 1
    return MachineState(try home.open(lastState, sharing: folder), generation: lastState)
  }

  /// Discards the received part of a snapshot.
  ///
  /// - Throws: ``StoreError``.
  public mutating func discardReceived(fingerprint: UInt64) throws(StoreError) {
    if reception?.progress.fingerprint == fingerprint { try dropReception() }
  }

  /// Returns the bytes `[offset, offset + count)` of a snapshot, or nil if there is no such snapshot or it is
  /// shorter.
  ///
  /// - Throws: ``StoreError/corrupt(_:)`` if they are damaged.
  public func read(fingerprint: UInt64, offset: UInt64, count: Int) throws(StoreError) -> Bytes? {
    if let folder = folder(of: fingerprint) {
      return offset + UInt64(count) <= folder.bytes ? try folder.read(at: offset, count) : nil
    }
    guard let generation = generation(of: fingerprint) else { return nil }
    // Earlier versions wrote chunks of up to a mebibyte.
    if let content = try read(count, at: offset, of: generation, inChunksUpTo: chunkBytesMax) {
      return content
    }
    return try read(count, at: offset, of: generation, inChunksUpTo: 1 << 20)
  }

  private func read(_ count: Int, at offset: UInt64, of generation: UInt64, inChunksUpTo length: Int)
    throws(StoreError) -> Bytes?
  {
    var content: Bytes = []
    let end = offset + UInt64(count)
    // The range can begin in the middle of a chunk, less than the maximum chunk length after its start.
    let before = UInt64(length - 1)
    let first = offset > before ? offset - before : 0
    try scanChunks(of: generation, from: first) { start, piece in
      guard start < end else { return false }
      let stop = start + UInt64(piece.count)
      if stop > offset, start <= offset + UInt64(content.count) {
        content += piece[Int(max(offset, start) - start)..<Int(min(end, stop) - start)]
      }
      return stop < end
    }
    return content.count == count ? content : nil
  }

  /// Discards every snapshot except the node's own and those with one of these fingerprints.
  ///
  /// - Throws: ``StoreError``.
  public mutating func retain(fingerprints: [UInt64]) throws(StoreError) {
    for former in kept where !fingerprints.contains(former.snapshot.fingerprint) {
      try remove(generation: former.generation)
    }
    kept.removeAll { !fingerprints.contains($0.snapshot.fingerprint) }
    folders.removeAll { !fingerprints.contains($0.snapshot.fingerprint) }
  }

  /// Discards a snapshot that will no longer be sent to other nodes.
  ///
  /// - Throws: ``StoreError``.
  public mutating func withdraw(fingerprint: UInt64) throws(StoreError) {
    folders.removeAll { $0.snapshot.fingerprint == fingerprint }
    for former in kept where former.snapshot.fingerprint == fingerprint {
      try remove(generation: former.generation)
    }
    kept.removeAll { $0.snapshot.fingerprint == fingerprint }
  }

  /// Holds a snapshot for reading until it is released.
  ///
  /// - Throws: ``StoreError``.
  public mutating func hold(_ snapshot: Snapshot, _ draft: SnapshotDraft) throws(StoreError) {
    try expectNoFailure()
    held.append((draft.generation, snapshot))
  }

  /// Releases one held snapshot with this fingerprint.
  ///
  /// - Throws: ``StoreError``.
  public mutating func release(fingerprint: UInt64) throws(StoreError) {
    guard let place = held.firstIndex(where: { $0.snapshot.fingerprint == fingerprint }) else { return }
    try remove(generation: held.remove(at: place).generation)
  }

  /// Replaces snapshot and log with the received snapshot, as part of the current batch.
  mutating func install(_ snapshot: Snapshot) throws(StoreError) {
    guard let received = reception, received.progress.fingerprint == snapshot.fingerprint,
      received.progress.isComplete
    else { throw .failed("the snapshot to be installed was not received completely") }
    try change { stores throws(StoreError) in try stores.data.flush() }
    reception = nil
    if states == nil {
      makeCurrent(snapshot, generation: received.generation)
    } else {
      if let folder = received.folder {
        folders.append((folder, snapshot))
      } else {
        kept.append((received.generation, snapshot))
      }
      base.state = lastState
    }
    base.base = snapshot.last
    base.baseConfiguration = snapshot.configuration
    configurations = []
    lastIndex = snapshot.last.index
    commitIndex = max(commitIndex, snapshot.last.index)
    batch.deleteRange(from: ReplicaRecordKeys.entry(.zero), to: ReplicaRecordKeys.entriesEnd)
    putBase()
  }

  /// Checks that a snapshot is complete and undamaged.
  func verify(_ snapshot: Snapshot) throws(StoreError) {
    var fingerprint = SnapshotFingerprint()
    var count: UInt64 = 0
    var isWhole = true
    try scanChunks(of: base.generation, from: 0) { offset, piece in
      isWhole = isWhole && offset == count
      count += UInt64(piece.count)
      fingerprint.add(piece)
      return isWhole
    }
    guard isWhole, count == snapshot.bytes, fingerprint.value == snapshot.fingerprint else {
      throw .corrupt("the snapshot that ends at entry \(snapshot.last) is damaged or incomplete")
    }
  }

  /// Removes chunks that belong to no snapshot, because a crash interrupted receiving or saving it.
  mutating func removeStrayChunks() throws(StoreError) {
    lastGeneration = base.generation
    if base.generation > 0 {
      batch.deleteRange(
        from: ReplicaRecordKeys.piece(generation: 0, offset: 0),
        to: ReplicaRecordKeys.piece(generation: base.generation, offset: 0))
    }
    batch.deleteRange(
      from: ReplicaRecordKeys.piece(generation: base.generation + 1, offset: 0),
      to: ReplicaRecordKeys.chunksEnd)
    try change { stores throws(StoreError) in try stores.data.apply(stores.batch) }
    batch.removeAll()
  }

  // MARK: - Chunks

  private mutating func makeCurrent(_ snapshot: Snapshot, generation: UInt64) {
    if let former = base.snapshot { kept.append((base.generation, former)) }
    base.snapshot = snapshot
    base.generation = generation
  }

  private func generation(of fingerprint: UInt64) -> UInt64? {
    if base.snapshot?.fingerprint == fingerprint { return base.generation }
    if let former = (kept + held).first(where: { $0.snapshot.fingerprint == fingerprint }) {
      return former.generation
    }
    guard let reception, reception.files == nil else { return nil }
    return reception.progress.fingerprint == fingerprint ? reception.generation : nil
  }

  private func folder(of fingerprint: UInt64) -> SnapshotFolder? {
    if let former = folders.first(where: { $0.snapshot.fingerprint == fingerprint }) { return former.folder }
    return reception?.progress.fingerprint == fingerprint ? reception?.folder : nil
  }

  /// Stores bytes of a snapshot, split into chunks of limited length.
  private static func put(
    _ bytes: Bytes, generation: UInt64, offset: UInt64, _ chunkBytesMax: Int, _ room: SnapshotRoom,
    into data: inout Backend
  ) throws(StoreError) {
    for start in stride(from: 0, to: bytes.count, by: chunkBytesMax) {
      try room.expectSpace()
      let key = ReplicaRecordKeys.piece(generation: generation, offset: offset + UInt64(start))
      let content = bytes[start..<min(bytes.count, start + chunkBytesMax)]
      var piece = WriteBatch()
      piece.put(ChecksummedValueFormat.write(key) { $0.writeRaw(content) }, for: key)
      try data.apply(piece)
    }
  }

  private mutating func dropReception() throws(StoreError) {
    guard let dropped = reception else { return }
    reception = nil
    if dropped.files == nil { try remove(generation: dropped.generation) }
  }

  private mutating func remove(generation: UInt64) throws(StoreError) {
    try change { stores throws(StoreError) in try stores.data.apply(Self.removal(of: generation)) }
  }

  private static func removal(of generation: UInt64) -> WriteBatch {
    var removal = WriteBatch()
    removal.deleteRange(
      from: ReplicaRecordKeys.piece(generation: generation, offset: 0),
      to: ReplicaRecordKeys.piece(generation: generation + 1, offset: 0))
    return removal
  }

  private func scanChunks(
    of generation: UInt64, from offset: UInt64, _ visit: (UInt64, Bytes) -> Bool
  ) throws(StoreError) {
    var fault: StoreError?
    try data.scan(
      from: ReplicaRecordKeys.piece(generation: generation, offset: offset),
      to: ReplicaRecordKeys.piece(generation: generation + 1, offset: 0)
    ) { key, record in
      do throws(StoreError) {
        let place = ReplicaRecordKeys.place(of: key)?.offset ?? 0
        let piece = try ChecksummedValueFormat.read(
          key, record, "the chunk at offset \(place) of snapshot \(generation)"
        ) {
          reader throws(MalformedBytes) in try reader.readRaw(reader.remaining)
        }
        return visit(place, piece)
      } catch {
        fault = error
        return false
      }
    }
    if let fault { throw fault }
  }
}
