import Dispatch
import RaftBackup
import RaftCore
import RaftStore
import RaftTransport
import Synchronization

/// An attempt at a backup. It uploads on its own thread, and gets its data through the replica's loop.
///
/// `@unchecked Sendable`: `copy` is confined to the loop. Everything else is constant or atomic.
final class BackupAttempt: @unchecked Sendable {
  let run: BackupState.Run
  let name: BackupName
  /// The number of bytes read for the upload.
  let sentBytes = Atomic<UInt64>(0)
  var copy: HeldSnapshot?
  private weak let replica: (any BackupSource)?
  let loop: EventLoop
  let worker: BackupWorker
  private let schedule: BackupState.Schedule
  private let address: String
  private let clusterName: String?
  private let peers: [String]
  private let failovers: [Fork]
  /// The latest committed split, and the clusters whose backups have its namespaces.
  private let split: (record: Split, clusters: [ClusterID])?
  /// The time of day at which the run began.
  private let date: UInt64

  /// The number of times that the node looks for a leader, at intervals of a second, before it gives up on a
  /// complete upload.
  private static var confirmationsMax: Int { 300 }

  init(
    _ replica: any BackupSource, _ run: BackupState.Run, _ schedule: BackupState.Schedule,
    _ name: BackupName,
    _ address: String
  ) {
    (self.replica, loop, clusterName) = (replica, replica.loop, replica.backupName)
    (peers, failovers) = (replica.initialPeers, replica.forkStanding?.forks.filter { !$0.isSplit } ?? [])
    let lineage =
      failovers.map(\.parent) + [replica.currentStatus.clusterID].compactMap { $0 }
    split = replica.committedSplit.flatMap {
      $0.phase == .taken ? ($0, [$0.parent]) : $0.isCommitted ? ($0, lineage) : nil
    }
    worker = BackupWorker(label: "raftnode.backup", beside: loop, isInBackground: true)
    date = replica.timeOffset.date(of: run.begin)
    (self.run, self.schedule, self.name, self.address) = (run, schedule, name, address)
  }

  /// Uploads a snapshot of the state. Call this on the worker.
  ///
  /// - Returns: The result to report to the cluster.
  func perform(_ copy: HeldSnapshot) -> BackupChange {
    let head = copy.head(takenAt: date)
    do throws(BackupError) {
      let store = try worker.open(schedule.place)
      let stored = try BackupUpload(name, head).perform(
        in: store, next: { offset throws(BackupError) in try piece(of: copy, from: offset) },
        confirm: { () throws(BackupError) in try markArchive(of: try confirm(), before: head, in: store) })
      let complaints = [
        recordName(in: store), recordFailovers(in: store), recordRestore(of: head, in: store), tidy(store),
      ]
      return .succeed(
        run: run.index,
        .init(
          name: name.description, index: stored.index, time: 0, bytes: stored.bytes,
          complaint: complaints.filter { !$0.isEmpty }.joined(separator: "; ")))
    } catch {
      return .fail(
        run: run.index, attempt: run.attempt, .init(node: address, time: 0, reason: error.description))
    }
  }

  private func piece(of copy: HeldSnapshot, from offset: UInt64) throws(BackupError) -> Bytes {
    sentBytes.store(offset, ordering: .relaxed)
    let result = ask { $0.readSnapshot(copy.id, from: offset, then: $1) }
    guard case .success(let piece?) = result, !piece.isEmpty else {
      throw BackupError("the node has released its snapshot of the data; try again")
    }
    return piece
  }

  /// Gives a log archive without segments its end marker. Counter-example to leaving that to the first segment: the
  /// cluster is lost right after this backup, and a restore can't tell that from the loss of all segments.
  private func markArchive(of state: BackupState, before head: SnapshotFile.Head, in store: any BackupStore)
    throws(BackupError)
  {
    guard let span = state.storedSpan else { return }
    let isBegun = span.cluster == head.cluster.rawValue
    guard !isBegun || span.stored == span.start else { return }
    do throws(BackupError) {
      let index = min(isBegun ? span.start : .max, head.last.index.rawValue)
      try LogArchive.markBeginning(after: index, in: name.cluster, of: store)
    } catch {
      // A destination that refuses the log may still take backups. The leader reports that refusal.
      if error.isPassing { throw error }
    }
  }

  /// Records the cluster's name, the clusters that it has replaced, and its split. If that fails, it returns the reason.
  private func recordName(in store: any BackupStore) -> String {
    do throws(BackupError) {
      try ReplacedClusterMarker.record(failovers.map(\.parent), for: name, in: store)
      if let clusterName { try ClusterNameMarker.record(clusterName, peers: peers, for: name, in: store) }
      if let split { try SplitMarker.record(split.record, for: split.clusters, in: store) }
      return ""
    } catch {
      return "the cluster's name\(split == nil ? "" : " or its split") was not recorded: \(error)"
    }
  }

  /// Records the times of failovers in the former clusters' directories, which may refuse that. It then returns the reason.
  private func recordFailovers(in store: any BackupStore) -> String {
    do throws(BackupError) {
      for fork in failovers.reversed() { try FailoverMarker.record(fork, at: fork.time, in: store) }
      return ""
    } catch {
      return "the time of a failover was not recorded: \(error)"
    }
  }

  /// Marks the clusters whose place a restored one would take in the next restore, as a failover does. One that still runs then
  /// makes a backup, even if it is idle, which shows that this one is only a drill. If that fails, it returns the reason.
  private func recordRestore(of head: SnapshotFile.Head, in store: any BackupStore) -> String {
    guard clusterName != nil, failovers.isEmpty, head.cluster.isSuccessor(in: head.last.term) else {
      return ""
    }
    do throws(BackupError) {
      guard try confirm().success?.name.hasPrefix("\(name.cluster)/") != true else { return "" }
      let clusters = BackedUpCluster.listed(in: try store.names(below: ""))
      guard let own = clusters.first(where: { $0.id == name.cluster }) else { return "" }
      let others = clusters.filter(own.mayContinue)
      // Backups are dated in seconds, and theirs must be later than this one.
      if !others.isEmpty { worker.pause(milliseconds: 1_000) }
      for other in others {
        try FailoverMarker(former: other.id, successor: own.id, time: run.begin).put(in: store)
      }
      return ""
    } catch {
      return "the time of the restore was not recorded: \(error)"
    }
  }

  /// Deletes what is no longer needed. If that fails, it returns the reason, and the new backup is still valid.
  private func tidy(_ store: any BackupStore) -> String {
    var complaint = "old backups were not deleted"
    do throws(BackupError) {
      let rotation = try BackupRetention(in: store, after: name)
      let state = try confirm()
      let surplus = try rotation.surplus(under: promise(of: state))
      if !surplus.names.isEmpty { try checkDeleting() }
      // Counter-example to reporting afterwards: the node dies in between, and deleted moments pass for restorable.
      if let oldest = surplus.oldestTime, let span = state.history?.span.id {
        let change = BackupChange(.trimmed(span: span, oldest: oldest))
        guard case .success = ask({ $0.changeBackups(change, within: 5_000, then: $1) }) else {
          throw BackupError("the cluster has no leader")
        }
      }
      for name in surplus.names {
        try checkDeleting()
        try store.delete(name)
      }
      complaint = "the parts of interrupted uploads were not removed"
      try rotation.removeRemains()
      return ""
    } catch {
      return "\(complaint): \(error)"
    }
  }

  private func promise(of state: BackupState) -> BackupRetention.KeptObjects {
    var promise = BackupRetention.KeptObjects(keeping: Int(schedule.keep), every: schedule.seconds)
    promise.restorableFrom = state.storedSpan.map { max($0.from, state.history?.audit?.check?.from ?? 0) }
    promise.spared = state.history?.spared(at: run.begin) ?? []
    return promise
  }

  /// Throws the reason to keep old backups, which may be the only ones with the right data.
  ///
  /// A new schedule ends the run. Counter-example to asking once: after an accident, the operator raises `keep` while a
  /// slow rotation goes on.
  private func checkDeleting() throws(BackupError) {
    if try confirm().history?.audit?.check?.needsBackup == true {
      throw BackupError("the newer backups could not be verified")
    }
    guard case .success(false) = ask({ $1(.success($0.currentStatus.checks?.difference != nil)) }) else {
      throw BackupError("the nodes have different data; see raftnode verify")
    }
  }

  /// Confirms that no other node has taken over, so that a slow upload doesn't complete after a newer one.
  private func confirm() throws(BackupError) -> BackupState {
    for _ in 0..<Self.confirmationsMax {
      let result = ask { $0.readBackups(then: $1) }
      if case .failure(.notExecuted(.stopping)) = result { throw BackupError("the node is stopping") }
      if case .success(let state) = result {
        guard state.run?.index == run.index, state.run?.attempt == run.attempt else {
          throw BackupError("the schedule has changed, or another node has taken over")
        }
        return state
      }
      worker.pause(milliseconds: 1_000)
    }
    throw BackupError("the cluster has no leader")
  }

  /// Sends a request to the replica on its loop, and waits for the answer.
  private func ask<Value: Sendable>(
    _ question:
      @escaping @Sendable (any BackupSource, @escaping (Result<Value, ReplicaError>) -> Void) -> Void
  ) -> Result<Value, ReplicaError> {
    worker.ask { [weak replica] done in
      guard let replica else { return done(.failure(.notExecuted(.stopping))) }
      question(replica, done)
    }
  }
}

/// An answer that another thread is waiting for.
package final class BlockingReplyFuture<Value: Sendable>: Sendable {
  private let result = Mutex<Result<Value, ReplicaError>?>(nil)
  private let isGiven = DispatchSemaphore(value: 0)

  package init() {}

  package func give(_ value: Result<Value, ReplicaError>) {
    result.withLock { $0 = value }
    isGiven.signal()
  }

  package func wait() -> Result<Value, ReplicaError> {
    isGiven.wait()
    return result.withLock { $0 } ?? .failure(.notExecuted(.stopping))
  }
}

extension HeldSnapshot {
  /// Returns the head of a file with this snapshot.
  func head(takenAt time: UInt64) -> SnapshotFile.Head {
    SnapshotFile.Head(last: last, cluster: cluster, bytes: bytes, fingerprint: id, takenAt: time)
  }
}
