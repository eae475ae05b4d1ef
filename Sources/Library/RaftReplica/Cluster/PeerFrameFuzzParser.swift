import RaftCore
import RaftTransport

/// A parser for the frames between nodes, for code that only checks whether they are readable.
package enum PeerFrameFuzzParser {
  /// Reads the body of a frame like its recipient.
  ///
  /// - Throws: `MalformedBytes` if the body doesn't match the frame's kind.
  package static func read(_ frame: Frame) throws(MalformedBytes) {
    switch frame.header.kind {
    case .message: _ = try MessageCodec.decode(frame)
    case .batch:
      var reader = frame.bodyReader()
      var batch = try WriteBatchReader(try ForwardedBatch(from: &reader).payload)
      while try batch.next() != nil {}
    case .clock: try read(PeerClockReport.self, frame)
    case .founded: try read(BootstrapPeerMessage.self, frame)
    case .health: try read(MemberHealthMessage.self, frame)
    case .join, .leave: try read(JoinRequest.self, frame)
    case .joinReply: try read(JoinReply.self, frame)
    case .removed: try read(RemovedNotice.self, frame)
    case .stopPhase: try read(SafeStopPhase.self, frame)
    case .check:
      var reader = frame.bodyReader()
      _ = try ConsistencyCheckMessage(from: &reader)
    case .history: try read(LogHistoryHandshake.self, frame)
    case .repair: try read(RepairMessage.self, frame)
    case .rescue: try read(RescueNote.self, frame)
    case .decisionHints: try read(DecisionHints.self, frame)
    default: break
    }
  }

  private static func read<Value: ByteCodable>(_: Value.Type, _ frame: Frame) throws(MalformedBytes) {
    var reader = frame.bodyReader()
    _ = try Value(from: &reader)
    try reader.expectEnd()
  }
}
