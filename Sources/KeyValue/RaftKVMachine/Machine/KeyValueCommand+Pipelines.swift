import RaftCore

extension KeyValueCommand {
  private static let stoppingMark = InternalOperationCall.marks(.resumable).call

  /// Returns the command for the pipelined calls of connections, which propose the unanswered calls again.
  ///
  /// The command stops once its replies are long. Otherwise, 200 short requests could produce more replies at once than the
  /// node may hold, and their client would lose the replies to committed writes. It also stops once its entry has created
  /// much data.
  @inline(__always)
  package static func pipeline(_ calls: consuming [KeyValueCall]) -> Self {
    if calls.count > 1 { markIfNeeded(&calls) }
    return .run(calls)
  }

  /// Leaves out the mark where it can have no effect, because every replica has to decode it.
  private static func markIfNeeded(_ calls: inout [KeyValueCall]) {
    let last = calls.count - 1
    let lastPart = calls[0].transactionCount == last ? 0 : last
    guard (0..<calls.count).contains(where: { calls[$0].needsMark(isFollowed: $0 < lastPart) }) else {
      return
    }
    if let marks = calls[0].marks {
      calls[0] = InternalOperationCall.marks(marks.union(.resumable)).call
    } else {
      calls.insert(stoppingMark, at: 0)
    }
  }
}

extension KeyValueCall {
  /// Returns whether it may create much data, or have a long reply before which later calls could stop.
  fileprivate func needsMark(isFollowed: Bool) -> Bool {
    guard let info else { return isFollowed && transactionCount == nil }
    guard isFollowed, !info.mayAmplify else { return info.mayAmplify }
    return switch info.replyLength {
    case .short: false
    case .shortWithoutGet:
      arguments.count > 3 && (3..<arguments.count).contains { arguments.has("GET", at: $0) }
    case .unbounded: true
    }
  }
}
