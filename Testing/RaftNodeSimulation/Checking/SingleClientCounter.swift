/// A counter that only one client uses. Unlike the history, it knows the order of the requests within a pipeline.
final class SingleClientCounter {
  private var known = 0
  /// The increments with an unknown outcome that no reply has shown yet. Each may still run.
  private var doubtful = 0

  /// Takes the answer to a request that adds 0 or 1, and replies with the sum. Returns false if the sum lacks an earlier
  /// request, or includes a later or a rejected one.
  func take(_ answer: SimulatedRequestResult, adding amount: Int) -> Bool {
    if answer == .unknown { doubtful += amount }
    guard answer.isReply else { return true }
    guard let sum = answer.integer, (0...doubtful).contains(sum - amount - known) else { return false }
    (known, doubtful) = (sum, doubtful - (sum - amount - known))
    return true
  }
}
