import RaftCore
import RaftJSON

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
  private static let id = Bytes(#""id""#.utf8)
  private static let offset = Bytes(#""offset""#.utf8)

  /// Reads the fields of a request.
  package init(_ document: JSONDocument, type: Bytes) throws(RequestRefusal) {
    let (id, offset) = (document.value(of: Self.id), document.value(of: Self.offset))
    if id == nil, offset == nil {
      self = .take
      return
    }
    guard let id, document.kind(of: id) == .string, let text = document.decodedString(at: id),
      !text.isEmpty, text.count <= 16, let number = UInt64(String(decoding: text, as: UTF8.self), radix: 16)
    else {
      throw RequestRefusal(
        .badSnapshot, "an 'id' is what the node has named a snapshot, up to 16 digits in hexadecimal",
        type: type)
    }
    guard let offset, let start = UInt64(String(decoding: document.text[offset], as: UTF8.self)),
      start < 1 << 53
    else {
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
      write(raw: #"{"type":"snapshot","data":{"id":"#)
      write(String(copy.id, radix: 16))
      write(raw: #","bytes":"#)
      write(copy.bytes)
      write(raw: #","index":"#)
      write(copy.last.index.rawValue)
      write(raw: #","term":"#)
      write(copy.last.term.rawValue)
      write(raw: #","cluster":"#)
      write(copy.cluster.description)
      write(raw: "}}")
    case .success(.piece(let id, let offset, let bytes)):
      write(raw: #"{"type":"snapshot","data":{"id":"#)
      write(String(id, radix: 16))
      write(raw: #","offset":"#)
      write(offset)
      write(raw: #","bytes":"#)
      write(UInt64(bytes.count))
      write(raw: #","piece":""#)
      write(raw: bytes.base64)
      write(raw: "\"}}")
    case .success(.unknown):
      writeError(
        type: Bytes(#""snapshot""#.utf8), code: "no_snapshot",
        message: "the node holds no snapshot of this id, or not any more; take another one",
        mayBeExecuted: false)
    }
  }
}
