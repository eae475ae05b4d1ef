import RaftCore
import RaftTwin

/// A component that receives bytes from untrusted peers.
protocol FuzzTarget {
  /// The initial inputs of this target, in addition to the corpus.
  static var ownSeeds: [Bytes] { get }

  /// Creates the target in a fresh state, so that the result depends only on one block of inputs.
  init()

  /// Receives an input in chunks.
  ///
  /// - Throws: ``FuzzFailure`` if the input breaks a rule.
  mutating func take(_ pieces: [Bytes]) throws(FuzzFailure)
}

/// The maximum number of steps for one input. A parser that takes more is in an endless loop.
let stepsMax = 200_000
