/// The reason why a ``TestCluster`` has ended a test.
public struct TestClusterError: Error, CustomStringConvertible {
  /// The seed, what has happened, and what to do.
  public let description: String
  /// The seed of the run.
  public let seed: UInt64
  /// The random faults of a search, in order, each with its simulated time.
  public let faults: [String]
  /// The error that your code has thrown in a search; nil if the cluster itself has found the problem.
  public let underlyingError: (any Error)?
}
