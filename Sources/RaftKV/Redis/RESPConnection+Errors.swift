import RaftServer

extension RESPConnection {
  static let dataFull = "OOM command not allowed when used memory > 'maxmemory'."

  /// Returns an error that programs can act on. `TRYAGAIN` guarantees that nothing was done, and `UNKNOWN`
  /// means that the outcome is unknown.
  static func text(of error: ReplicaError) -> String {
    switch error {
    case .notExecuted(.dataFull): dataFull
    // Trying again can't help.
    case .notExecuted(.tooLarge):
      "ERR not executed: the write is too large for a log entry (2 MiB by default); send it in smaller parts"
    case .notExecuted(let reason): "TRYAGAIN not executed: \(reason.explanation)"
    case .unknown(let reason): "UNKNOWN outcome unknown: \(reason.explanation)"
    }
  }
}
