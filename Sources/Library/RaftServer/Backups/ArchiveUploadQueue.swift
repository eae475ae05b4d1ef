import RaftBackup
import RaftCore
import RaftTransport

/// The uploads of the log to one place. Each place has its own, so that one which hangs doesn't hold up the next.
///
/// `@unchecked Sendable`: `store` is confined to the worker, and the other variables to the loop.
final class ArchiveUploadQueue: @unchecked Sendable {
  let place: String
  /// The start of the running upload; nil if there is none.
  private(set) var uploadingSince: UInt64?
  private let loop: EventLoop
  private let worker: BackupWorker
  private var store: (any BackupStore)?
  private var handler: ((Result<LogArchiveStateChange, BackupError>) -> Void)?
  /// The last segment that was tried.
  private var last: (span: UInt64, after: LogIndex, through: LogIndex, isStored: Bool)?

  init(place: String, beside loop: EventLoop) {
    (self.place, self.loop) = (place, loop)
    worker = BackupWorker(label: "raftnode.backup.log", beside: loop)
  }

  /// Returns the last entry of a span that is stored, even if the cluster doesn't know that yet.
  func stored(of span: ArchiveAndRetentionState.ArchivedLogRange) -> LogIndex {
    guard let last, last.span == span.id else { return LogIndex(span.stored) }
    return max(LogIndex(span.stored), last.isStored ? last.through : last.after)
  }

  /// Stores the segment after an entry, and passes on the report for the cluster. No other upload may be running.
  ///
  /// A repeated segment keeps its end, and so its name. Counter-example to adding the newer entries: only the step after
  /// the upload fails, and each attempt leaves a longer copy.
  func upload(
    after: LogIndex, of span: ArchiveAndRetentionState.ArchivedLogRange, from replica: any BackupSource,
    then handler: @escaping (Result<LogArchiveStateChange, BackupError>) -> Void
  ) {
    let repeated = last?.span == span.id && last?.after == after ? last?.through : nil
    let through = repeated ?? replica.appliedLog.endOfSegment(after: after).last
    (last, uploadingSince, self.handler) = ((span.id, after, through, false), loop.milliseconds, handler)
    replica.appliedLog.readEntries(after: after, through: through) { [self] entries in
      worker.async { [self] in
        let result = put(entries, of: span)
        loop.async { [self] in
          if case .success = result { last?.isStored = true }
          uploadingSince = nil
          self.handler.take()?(result)
        }
      }
    }
  }

  private func put(_ entries: [Entry<Bytes>], of span: ArchiveAndRetentionState.ArchivedLogRange)
    -> Result<LogArchiveStateChange, BackupError>
  {
    guard let end = entries.last?.id.index else {
      return .failure(BackupError("the node no longer has the entries"))
    }
    do throws(BackupError) {
      // After a failure, the settings are read again.
      let store = if let open = self.store.take() { open } else { try worker.open(place) }
      try ArchiveSegment.put(entries, of: ClusterID(span.cluster), in: store)
      self.store = store
    } catch {
      return .failure(error)
    }
    let time = entries.last { $0.batchTime != nil }?.batchTime
    return .success(.stored(span: span.id, through: end.rawValue, time: time ?? 0))
  }
}
