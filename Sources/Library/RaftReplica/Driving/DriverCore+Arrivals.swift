import RaftCore
import RaftTransport

// On a narrow link, one frame can take longer than any timeout, and everything else waits behind it. Its bytes show the
// receiver that the sender lives, and receipts show the sender that the receiver does.

extension FrameKind {
  static let receipt = FrameKind(rawValue: 48)
}

/// The notice that a frame is arriving, for its sender.
struct PartialFrameAcknowledgement: ByteCodable, Hashable, Sendable {
  /// The term of the frame's receiver.
  var term: Term
  /// Whether the frame is on the link for snapshots and forwarded writes.
  var isBulk: Bool

  func encode(into writer: inout ByteWriter) {
    writer.write(term.rawValue)
    writer.write(isBulk)
  }
}

extension PartialFrameAcknowledgement {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(term: Term(try reader.readUInt64()), isBulk: try reader.readBool())
  }
}

extension DriverCore {
  /// The time from which a frame of the leader explains why this node's writes haven't come back yet.
  private static var slowFrameMilliseconds: UInt64 { 100 }

  mutating func note(_ arrival: PartialFrameArrivalEvent) {
    let peer = arrival.peer
    beat(from: peer)
    guard !history.shuns(peer, boot: arrival.boot) else { return }
    node.noteSignOfLife(of: peer, into: &outputs)
    if peer == node.leader, arrival.milliseconds >= Self.slowFrameMilliseconds {
      resend.postpone(at: now.ticks)
    }
    send(
      PartialFrameAcknowledgement(term: node.term, isBulk: arrival.trafficClass == .bulk), .receipt,
      .consensus,
      to: peer)
  }

  mutating func receive(_ receipt: PartialFrameAcknowledgement, from peer: NodeID) {
    guard receipt.term == node.term else { return }
    if node.isLeader {
      node.noteSignOfLife(of: peer, into: &outputs)
      if receipt.isBulk { node.noteChunkArriving(at: peer) }
    } else if receipt.isBulk, peer == node.leader {
      resend.postpone(at: now.ticks)
    }
  }
}
