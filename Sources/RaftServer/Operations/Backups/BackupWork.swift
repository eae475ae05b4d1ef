import Dispatch
import RaftBackup
import RaftCore
import RaftStore
import RaftTransport
import Synchronization

/// An attempt at a backup. It uploads on its own thread, and gets its data through the replica's loop.
///
/// `@unchecked Sendable`: `copy` is confined to the loop. `history` is confined to the upload's thread.
/// Everything else is constant or atomic.
final class BackupWork: @unchecked Sendable {
  let run: BackupState.Run
  let name: BackupName
  /// The number of bytes read for the upload.
  let sentBytes = Atomic<UInt64>(0)
  var copy: HeldSnapshot?
  private weak let replica: (any BackupSource)?
  let loop: EventLoop
  private let schedule: BackupState.Schedule
  private let address: String
  /// The time of day at which the run began.
  private let date: UInt64
  /// The history when the upload was confirmed.
  private var history: BackupHistory?

  /// The number of times that the node looks for a leader, at intervals of a second, before it gives up on a
  /// complete upload.
  private static var confirmationsMax: Int { 300 }

  init(
    _ replica: any BackupSource, _ run: BackupState.Run, _ schedule: BackupState.Schedule,
    _ name: BackupName,
    _ address: String
  ) {
    (self.replica, loop) = (replica, replica.loop)
    date = replica.timeOffset.date(of: run.begin)
    (self.run, self.schedule, self.name, self.address) = (run, schedule, name, address)
  }

  /// Uploads a snapshot of the state. Call this on a thread that may block.
  ///
  /// - Returns: The result to report to the cluster.
  func perform(_ copy: HeldSnapshot) -> BackupChange {
    let head = copy.head(takenAt: date)
    do throws(BackupError) {
      let store = try BackupAddress(schedule.place).open()
      var upload = BackupUpload(name, head, keep: Int(schedule.keep))
      upload.obstacleToDeleting = obstacleToDeleting
      upload.kept = { [self] in history?.spared(at: run.begin) ?? [] }
      let result = try upload.perform(
        in: store, next: { offset throws(BackupError) in try piece(of: copy, from: offset) },
        confirm: { () throws(BackupError) in try confirm() })
      if let oldest = result.oldestTime, let span = history?.span.id {
        _ = ask {
          $0.changeBackups(BackupChange(.trimmed(span: span, oldest: oldest)), within: 5_000, then: $1)
        }
      }
      return .succeed(
        run: run.index,
        .init(
          name: name.description, index: copy.last.index.rawValue, time: 0, bytes: result.bytes,
          complaint: result.complaint ?? ""))
    } catch {
      return .fail(
        run: run.index, attempt: run.attempt, .init(node: address, time: 0, reason: error.description))
    }
  }

  private func piece(of copy: HeldSnapshot, from offset: UInt64) throws(BackupError) -> Bytes {
    sentBytes.store(offset, ordering: .relaxed)
    let result = ask { $0.readSnapshot(copy.id, from: offset, then: $1) }
    guard case .success(let piece?) = result, !piece.isEmpty else {
      throw BackupError("the node does not hold the copy of its data any more")
    }
    return piece
  }

  /// Returns the reason to keep old backups. While the nodes differ, they may be the only ones with the right data.
  private func obstacleToDeleting() -> String? {
    guard case .success(let differs) = ask({ $1(.success($0.currentStatus.checks?.difference != nil)) })
    else {
      return "the node is stopping"
    }
    return differs ? "the nodes have different data; see raftnode verify" : nil
  }

  /// Confirms that no other node has taken over, so that a slow upload doesn't complete after a newer one.
  private func confirm() throws(BackupError) {
    for _ in 0..<Self.confirmationsMax {
      if case .success(let state) = ask({ $0.readBackups(then: $1) }) {
        guard state.run?.index == run.index, state.run?.attempt == run.attempt else {
          throw BackupError("another node has taken over")
        }
        history = state.history
        return
      }
      DispatchQueue.pause(seconds: 1)
    }
    throw BackupError("the cluster has no leader")
  }

  /// Sends a request to the replica on its loop, and waits for the answer.
  private func ask<Value: Sendable>(
    _ question:
      @escaping @Sendable (any BackupSource, @escaping (Result<Value, ReplicaError>) -> Void) -> Void
  ) -> Result<Value, ReplicaError> {
    let answer = BackupAnswer<Value>()
    loop.async { [weak replica] in
      guard let replica else { return answer.give(.failure(.notExecuted(.stopping))) }
      question(replica) { answer.give($0) }
    }
    return answer.wait()
  }
}

/// An answer that another thread is waiting for.
package final class BackupAnswer<Value: Sendable>: Sendable {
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

extension DispatchQueue {
  /// Blocks the current thread.
  fileprivate static func pause(seconds: Int) {
    _ = DispatchSemaphore(value: 0).wait(timeout: .now() + .seconds(seconds))
  }
}

extension HeldSnapshot {
  /// Returns the head of a file with this snapshot.
  func head(takenAt time: UInt64) -> SnapshotFile.Head {
    SnapshotFile.Head(last: last, cluster: cluster, bytes: bytes, fingerprint: id, takenAt: time)
  }
}
