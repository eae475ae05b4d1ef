import RaftCore
import RaftStore
import RaftTransport

extension Replica {
  /// Takes a copy of the state as this replica has applied it, and holds it for
  /// ``readSnapshot(_:from:then:)`` until it hasn't been read for a minute. A replica holds at most two
  /// copies at a time. Call this on ``loop``, which also runs the handler.
  public func holdSnapshot(then handler: @escaping (Result<HeldSnapshot, ReplicaError>) -> Void) {
    host.snapshots.hold(then: handler)
  }

  /// Releases a copy early. Call this on ``loop``, once for each ``holdSnapshot(then:)``.
  public func releaseSnapshot(_ id: UInt64) { host.snapshots.release(id) }

  /// Reads a chunk of at most 512 KiB from a held copy. The chunk is empty past the end of the copy, and nil
  /// if there is no such copy. Call this on ``loop``, which also runs the handler.
  public func readSnapshot(
    _ id: UInt64, from offset: UInt64, then handler: @escaping (Result<Bytes?, ReplicaError>) -> Void
  ) {
    host.snapshots.read(id, from: offset, then: handler)
  }
}
