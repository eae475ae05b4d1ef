import RaftBackup
import RaftCore
import RaftTransport

/// The entries that were not stored yet when the storing ended. Storing them needs no leader, and isn't reported.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class FinalArchiveUploader: @unchecked Sendable {
  /// The time for which a stop, or the reply to an operator, waits.
  static var waitMilliseconds: UInt64 { 5_000 }
  /// The time after which a node that keeps running gives up.
  private static var lifeMilliseconds: UInt64 { 60_000 }
  private static var retryMilliseconds: UInt64 { 1_000 }

  private let lane: ArchiveUploadQueue
  private let span: ArchiveAndRetentionState.ArchivedLogRange
  private let end: LogIndex
  private let since: UInt64
  /// The time of the next upload; nil while this node leaves the entries to others.
  private var nextTry: UInt64?
  private(set) var failure: String?

  /// Returns nil if only housekeeping follows the stored entries, and those reach the last backup.
  init?(of state: BackupState, on lane: ArchiveUploadQueue, _ replica: any BackupSource) {
    guard let span = state.storedSpan, span.cluster == replica.currentStatus.clusterID?.rawValue,
      let range = replica.appliedLog.readableRange, case let stored = lane.stored(of: span),
      range.contains(stored),
      replica.appliedLog.timeOfChange(after: stored) != nil || state.run != nil
        || state.hasBackup(beyond: stored)
    else { return nil }
    (self.lane, self.span, end, since) = (lane, span, range.upperBound, replica.loop.milliseconds)
  }

  var stored: LogIndex { lane.stored(of: span) }
  var isPending: Bool { nextTry != nil && stored < end }

  /// The line for the node's log if it gives up now.
  var complaint: String {
    "log archiving: this node could not upload the entries \(stored.next) to \(end) to \(lane.place): "
      + (failure ?? "the destination is too slow")
  }

  func isOver(at now: UInt64) -> Bool {
    stored >= end || now >= since + (nextTry == nil ? Self.waitMilliseconds : Self.lifeMilliseconds)
  }

  func begin(at time: UInt64) { nextTry = nextTry ?? time }

  /// Uploads the next segment, if one is due.
  func advance(_ replica: any BackupSource) {
    guard isPending, replica.loop.milliseconds >= nextTry ?? .max, lane.uploadingSince == nil else { return }
    lane.upload(after: stored, of: span, from: replica) { [self, loop = replica.loop] result in
      guard case .failure(let error) = result else {
        failure = nil
        return
      }
      (failure, nextTry) = (error.description, loop.milliseconds + Self.retryMilliseconds)
    }
  }
}

extension BackupState {
  /// Returns whether no entry after the last backup is stored. Readers can't tell that from the loss of the log.
  func hasBackup(beyond stored: LogIndex) -> Bool {
    history?.span.from ?? 0 > 0 && stored.rawValue <= success?.index ?? 0
  }
}
