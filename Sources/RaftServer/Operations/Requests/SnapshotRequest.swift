import RaftCore
import RaftJSON
import RaftText

/// A request about snapshots of all data.
package enum SnapshotRequest: Hashable, Sendable {
  /// Takes a snapshot and holds it.
  case take
  /// Reads a chunk of the snapshot with this id.
  case read(id: UInt64, offset: UInt64)
}

/// The reply to a request about snapshots.
package enum SnapshotReply: Hashable, Sendable {
  /// The snapshot that was taken.
  case taken(HeldSnapshot)
  /// The chunk at an offset; empty at the end of the snapshot.
  case piece(id: UInt64, offset: UInt64, Bytes)
  /// There is no snapshot with this id, or it has expired.
  case unknown
}

extension SnapshotRequest {
  /// Reads the fields of a request.
  package init(_ document: JSONDocument, type: Bytes) throws(RequestRefusal) {
    let (id, offset) = (document["id"], document["offset"])
    if id == nil, offset == nil {
      self = .take
      return
    }
    guard let text = id?.string, text.utf8.count <= 16, let number = UInt64(text, radix: 16) else {
      throw RequestRefusal(
        .badSnapshot, "an 'id' is what the node has named a snapshot, up to 16 digits in hexadecimal",
        type: type)
    }
    guard let start = offset?.integer(), start < 1 << 53 else {
      throw RequestRefusal(
        .badSnapshot, "an 'offset' is a whole number from 0 to 9007199254740991", type: type)
    }
    self = .read(id: number, offset: start)
  }

  /// Runs the request. Call this on the replica's loop, which also runs the completion handler. A snapshot
  /// includes everything committed before the request.
  package func carryOut(
    on replica: any OperatedReplica, then handler: @escaping (Result<SnapshotReply, ReplicaError>) -> Void
  ) {
    switch self {
    case .take:
      replica.holdCurrentSnapshot { handler($0.map { .taken($0) }) }
    case .read(let id, let offset):
      replica.readSnapshot(id, from: offset) { result in
        handler(result.map { $0.map { .piece(id: id, offset: offset, $0) } ?? .unknown })
      }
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
    case .success(.unknown):
      writeError(
        type: Bytes(#""snapshot""#.utf8), code: "no_snapshot",
        message: "the node holds no snapshot of this id, or not any more; take another one",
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
