import RaftCore
import RaftJSON
import RaftText

/// A request about snapshots of all data.
package enum SnapshotRequest: Hashable, Sendable {
  /// Takes a snapshot and holds it. A stale one has what the node has applied, and needs no majority.
  case take(isStale: Bool)
  /// Reads a chunk of the snapshot with this id.
  case read(id: UInt64, offset: UInt64)
  /// Ends the use of the snapshot with this id, which makes room for another.
  case release(id: UInt64)
}

/// The reply to a request about snapshots.
package enum SnapshotReply: Hashable, Sendable {
  /// The snapshot that was taken.
  case taken(HeldSnapshot)
  /// The chunk at an offset; empty at the end of the snapshot.
  case piece(id: UInt64, offset: UInt64, Bytes)
  /// The client no longer holds the snapshot.
  case released
  /// There is no snapshot with this id, or it has expired.
  case unknown
  /// No majority has confirmed that the node's data is current.
  case unconfirmed(ReplicaError.Reason)
}

extension SnapshotRequest {
  /// Reads the fields of a request.
  package init(_ request: some JSONRequestFields) throws(RequestRefusal) {
    let (id, offset, type) = (request.document["id"], request.document["offset"], request.type)
    let isRelease = offset == nil && request.document["release"]?.bool == true
    if id == nil, offset == nil, !isRelease {
      self = .take(isStale: try request.isStale())
      return
    }
    guard let text = id?.string, text.utf8.count <= 16, let number = UInt64(text, radix: 16) else {
      throw RequestRefusal(
        .badSnapshot, "an 'id' must be a snapshot id from this node, of up to 16 hexadecimal digits",
        type: type)
    }
    if isRelease {
      self = .release(id: number)
      return
    }
    guard let start = offset?.integer(), start < 1 << 53 else {
      throw RequestRefusal(
        .badSnapshot, "an 'offset' must be a whole number from 0 to 9007199254740991", type: type)
    }
    self = .read(id: number, offset: start)
  }

  /// Runs the request. Call this on the replica's loop, which also runs the completion handler. A snapshot
  /// includes everything committed before the request, unless it is stale.
  package func carryOut(
    on replica: any OperatorReplicaAccess,
    then handler: @escaping (Result<SnapshotReply, ReplicaError>) -> Void
  ) {
    switch self {
    case .take(isStale: true):
      replica.holdStaleSnapshot { handler($0.map { .taken($0) }) }
    case .take(isStale: false):
      let isWithdrawn = replica.isWithdrawn
      replica.holdCurrentSnapshot { result in
        if case .failure(let error) = result, isWithdrawn || [.noLeader, .deadline].contains(error.reason) {
          return handler(.success(.unconfirmed(error.reason)))
        }
        handler(result.map { .taken($0) })
      }
    case .read(let id, let offset):
      replica.readSnapshot(id, from: offset) { result in
        handler(result.map { $0.map { .piece(id: id, offset: offset, $0) } ?? .unknown })
      }
    case .release(let id):
      replica.releaseSnapshot(id)
      handler(.success(.released))
    }
  }
}

extension JSONWriter {
  /// Writes the reply to a request about snapshots.
  package mutating func write(_ reply: Result<SnapshotReply, ReplicaError>) {
    switch reply {
    case .failure(let error): write(error, type: "snapshot")
    case .success(.taken(let copy)):
      writeSnapshot(copy.id) {
        $0.field("bytes", copy.bytes)
        $0.field("index", copy.last.index.rawValue)
        $0.field("term", copy.last.term.rawValue)
        $0.field("cluster", copy.cluster.description)
      }
    case .success(.piece(let id, let offset, let bytes)):
      writeSnapshot(id) {
        $0.field("offset", offset)
        $0.field("bytes", UInt64(bytes.count))
        $0.field("piece", plain: bytes.base64)
      }
    case .success(.released): writeDone(type: "snapshot")
    case .success(.unconfirmed(let reason)):
      writeError(
        type: Bytes(#""snapshot""#.utf8), code: reason.rawValue,
        message: "no majority confirms that this node's data is current; to save it as it is, use "
          + "raftnode snapshot save --stale, or the consistency 'stale'",
        mayBeExecuted: false)
    case .success(.unknown):
      writeError(
        type: Bytes(#""snapshot""#.utf8), code: "no_snapshot",
        message: "the snapshot with this id is unknown or has expired; take another one",
        mayBeExecuted: false)
    }
  }

  private mutating func writeSnapshot(_ id: UInt64, _ fields: (inout JSONWriter) -> Void) {
    object(type: "snapshot") {
      $0.object("data") {
        $0.field("id", String(id, radix: 16))
        fields(&$0)
      }
    }
  }
}
