import Dispatch
import RaftBackup
import RaftCore
import RaftStore
import RaftSystem
import RaftTransport

extension Replica {
  /// Returns the cluster's schedule of backups, and their results.
  public func backups() async throws(ReplicaError) -> BackupState {
    try await ask { [self] done in
      readBackups { [self] result in done(result.map { $0.dated(by: timeOffset) }) }
    }
  }

  /// Replaces the cluster's schedule of backups, and starts one at once. Nil turns backups off. For the result, watch
  /// ``backups()``. All members need ``ReplicaOptions/servesOperators``.
  ///
  /// - Throws: ``ReplicaOptionsError`` if the schedule is invalid, or ``ReplicaError``.
  public func scheduleBackups(_ schedule: BackupState.Schedule?) async throws {
    guard hasOperatorService else {
      throw ReplicaOptionsError(faults: ["scheduling backups needs the option servesOperators"])
    }
    let change = BackupChange.schedule(try schedule?.validated())
    try await ask(orElse: .unknown(.deadline)) { [self] in changeBackups(change, within: nil, then: $0) }
  }

  /// Saves the state to a new file, like `raftnode snapshot save`. The file has every command that completed before the
  /// call. The cluster keeps running.
  ///
  /// - Throws: ``ReplicaError``, or `StoreError` if the file exists or can't be written.
  public func saveSnapshot(to path: String) async throws {
    let copy: HeldSnapshot = try await ask { [self] in holdCurrentSnapshot(then: $0) }
    defer { loop.async { [self] in releaseSnapshot(copy.id) } }
    let head = copy.head(takenAt: loop.run { timeOffset.date(of: proposalTime) })
    let file = try await onFileThread {
      SendableSnapshotWriterBox(writer: try SnapshotFileWriter(path, head))
    }
    while case let offset = file.writer.bytes, offset < copy.bytes {
      let piece: Bytes? = try await ask { [self] in readSnapshot(copy.id, from: offset, then: $0) }
      guard let piece, !piece.isEmpty else { throw ReplicaError.notExecuted(.deadline) }
      try await onFileThread { try file.writer.add(piece) }
    }
    try await onFileThread { try file.writer.finish() }
  }

  /// Creates the directory of the only voter of a new cluster from a snapshot, like `raftnode snapshot restore`. Start a replica
  /// on that directory, and then others with empty directories and its address as a peer. A schedule of backups is paused until
  /// it is set again.
  ///
  /// - Parameters:
  ///   - machine: The state machine in its initial state.
  ///   - path: A saved snapshot, a backup, or a file with the chunks of ``readSnapshot(_:from:then:)``.
  ///   - folder: The directory, which must be empty or missing.
  ///   - address: The address of the new replica, as `host:port`.
  /// - Throws: `EndpointError`, or `StoreError` if the machine can't read the file, or the directory can't be made.
  public static func restore(_ machine: Machine, from path: String, into folder: String, at address: String)
    async throws
  {
    let identity = NodeIdentity(bootstrapAt: try Endpoint(address).description)
    try await onFileThread {
      let bare = SavedSnapshot(chunks: path)
      // This detects a damaged file before there is a directory.
      if bare == nil { _ = try SnapshotFile.verify(path) }
      try (bare ?? SavedSnapshot(file: path)).restore(machine, named: path, into: folder, as: identity)
    }
  }

  /// Does the same with the state at a moment, from the backups and the log that a schedule has stored.
  ///
  /// - Parameters:
  ///   - machine: The state machine in its initial state.
  ///   - place: The place of the schedule, or the directory of one cluster in it.
  ///   - point: The moment.
  ///   - folder: The directory, which must be empty or missing. A backup is downloaded next to it.
  ///   - address: The address of the new replica, as `host:port`.
  ///   - options: The options of the cluster, if it has its own limits on sessions.
  /// - Throws: `EndpointError`, or `StoreError`, which names a missing or damaged piece of the log.
  public static func restore(
    _ machine: Machine, from place: String, to point: RestorePoint, into folder: String, at address: String,
    options: ReplicaOptions = ReplicaOptions()
  ) async throws {
    let identity = NodeIdentity(bootstrapAt: try Endpoint(address).description)
    try await onFileThread {
      let log = try LogArchive(at: BackupLocation(place))
      let replay = try PointInTimeReplay(log, to: point)
      let copy = try SequentialFileWriter(draft: RestoredVolumeBuilder.downloadPath(beside: folder))
      defer { unlink(copy.path) }
      try log.store.read(replay.base.name) { bytes, _ throws(BackupError) in
        try BackupError.wrapping { () throws(StoreError) in try copy.append(bytes[...]) }
      }
      var saved = try SavedSnapshot(file: copy.path)
      (saved.replay, saved.options) = (replay, options)
      saved.splits = try SplitMarker.splits(of: replay.base.cluster, in: log.store)
      try saved.restore(machine, named: replay.base.name, into: folder, as: identity)
    }
  }

  /// Creates the directory of the only voter of a new cluster with the state that a ``CodableStateMachine`` had at a moment.
  public static func restore<State>(
    _ state: State, from place: String, to point: RestorePoint, into folder: String, at address: String,
    options: ReplicaOptions = ReplicaOptions()
  ) async throws where Machine == CodableMachine<State> {
    try await restore(
      CodableMachine(state), from: place, to: point, into: folder, at: address, options: options)
  }

  /// Creates the directory of the only voter of a new cluster from a snapshot of a ``CodableStateMachine``.
  public static func restore<State>(
    _ state: State, from path: String, into folder: String, at address: String
  ) async throws
  where Machine == CodableMachine<State> {
    try await restore(CodableMachine(state), from: path, into: folder, at: address)
  }

  private func ask<Value: Sendable>(
    orElse maybeWithEffect: ReplicaError? = nil,
    _ begin: @escaping @Sendable (@escaping LoopCall<Value, ReplicaError>.Done) -> Void
  ) async throws(ReplicaError) -> Value {
    try await LoopCall.run(
      on: loop, ifCancelled: ReplicaError.notExecuted(.deadline), orElse: maybeWithEffect
    ) { done in
      begin(done)
      return nil
    }
  }
}

extension SavedSnapshot {
  fileprivate func restore<Machine: StateMachine>(
    _ machine: Machine, named name: String, into folder: String, as identity: NodeIdentity
  ) throws {
    if let version = label?.version, version > Machine.version {
      throw StoreError.tooNew(
        "\(name) was written by version \(version) of the state machine, but "
          + "this program runs version \(Machine.version)")
    }
    _ = try restore(machine, into: folder, as: identity)
  }
}

/// `@unchecked Sendable`: one task awaits each use of the writer before the next.
private struct SendableSnapshotWriterBox: @unchecked Sendable {
  let writer: SnapshotFileWriter
}

/// Runs work on files on a thread that may block, and gives its errors a public type.
private func onFileThread<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws
  -> Value
{
  do {
    return try await withCheckedThrowingContinuation { done in
      DispatchQueue(label: "raftnode.snapshot").async { done.resume(with: Result { try work() }) }
    }
  } catch let error as BackupError {
    throw StoreError.failed("\(error)")
  } catch let refusal as StoppedNodeDirectoryError {
    throw StoreError.failed("\(refusal)")
  }
}

extension BackupState.Schedule {
  fileprivate func validated() throws(ReplicaOptionsError) -> Self {
    var (schedule, faults) = (self, [String]())
    do throws(BackupError) { schedule.place = try BackupLocation(place).description } catch {
      faults.append("\(error)")
    }
    for (name, value, allowed) in [
      ("seconds", seconds, Self.secondsAllowed), ("keep", UInt64(keep), Self.keepAllowed),
      ("logSeconds", UInt64(logSeconds), Self.logSecondsAllowed),
    ]
    where !allowed.contains(value) {
      faults.append("\(name) is \(value) and must be \(allowed.lowerBound) to \(allowed.upperBound)")
    }
    guard faults.isEmpty else { throw ReplicaOptionsError(faults: faults) }
    return schedule
  }
}
