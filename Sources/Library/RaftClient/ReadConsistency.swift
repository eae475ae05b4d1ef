/// The consistency of a read.
public enum ReadConsistency: Hashable, Sendable {
  /// The read sees every write that any node acknowledged before the read began.
  case linearizable
  /// The read sees what this node has applied, which may be out of date. It doesn't involve any other node.
  case stale
}
