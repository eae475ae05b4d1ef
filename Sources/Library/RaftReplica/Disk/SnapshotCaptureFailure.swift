import RaftStore

/// The reason why no copy was taken.
enum SnapshotCaptureFailure: Error {
  case store(StoreError)
  /// The machine can't write its state, or the copy was cancelled. The node goes on. Otherwise, the backup would pass to the
  /// next member, which has the same state, until no majority is left.
  case machine(StoreError)

  var cause: StoreError {
    switch self {
    case .store(let error), .machine(let error): error
    }
  }
}
