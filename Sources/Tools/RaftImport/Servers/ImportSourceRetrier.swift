import RaftOperator
import RaftSystem

/// Repeats requests to the source while it has a problem that may pass.
final class ImportSourceRetrier {
  /// The source answers, but can't serve the request now.
  struct TransientProblem: Error, CustomStringConvertible {
    let description: String

    /// Throws if an error of Redis is about its present state, and not about the request.
    static func check(_ failure: String?, of source: RedisSourceURL) throws(TransientProblem) {
      guard let failure, codes.contains(where: failure.hasPrefix) else { return }
      throw TransientProblem(description: "the source \(source.endpoint) answers: \(failure.prefix(300))")
    }

    private static let codes = [
      "BUSY ", "LOADING", "MASTERDOWN", "NOMASTERLINK", "CLUSTERDOWN", "TRYAGAIN",
      "ERR max number of clients",
    ]
  }

  let seconds: Int
  /// Receives the reason for each wait.
  var announce: (String) -> Void

  init(seconds: Int, announce: @escaping (String) -> Void) {
    (self.seconds, self.announce) = (seconds, announce)
  }

  /// Runs `body` until it succeeds, or the timeout ends.
  ///
  /// - Parameter isKnown: Whether the source has answered before. If not, its address may be mistyped.
  func outlast<Value>(isKnown: Bool = true, _ body: () throws -> Value) throws -> Value {
    var (deadline, attempts) = (Int.max, 0)
    while true {
      let failure: NodeError
      do { return try body() } catch let transientProblem as TransientProblem {
        failure = .notInTime("\(transientProblem)")
      } catch NodeError.unreachable(let address, let obstacle) where isKnown {
        failure = .unreachable(address, obstacle)
      }
      (deadline, attempts) = (min(deadline, SystemClock.milliseconds + seconds * 1_000), attempts + 1)
      guard SystemClock.milliseconds < deadline else { throw failure }
      // One failure isn't worth a word: Redis may close a connection that was idle.
      if attempts == 2 { announce("\(failure)") }
      if attempts >= 2 { usleep(100_000) }
    }
  }
}
