import RaftCore
import RaftTransport

/// A state machine whose servers tell each other something outside the log, such as the subscribers of channels.
///
/// The replica asks the machine's type, and not its options. A node must answer those frames even if it has no clients, or the
/// clients of its peers would wait for it.
package protocol PeerFrameHookProvider {
  static func makeFrameHook(_ links: PeerFrameLinks) -> any PeerFrameHook
}

/// The receiver of the frames for which ``FrameKind/isForHook`` holds, and of the events of their links. The replica calls it on its loop.
package protocol PeerFrameHook: AnyObject {
  func receive(_ frame: Frame, from peer: NodeID) throws(MalformedBytes)
  /// This node can now send to another node of its cluster.
  func linkUp(to peer: RemotePeer)
  /// This node has lost its last link to some peer.
  func linkDown()
  /// The link over which a peer sends has closed, or a new one replaces it.
  func inboundDidChange(from peer: NodeID)
  /// Names the peers that are neither in the active site nor in this node's own. That includes nodes that are joining, or have just
  /// been removed.
  func note(distantPeers: [NodeID])
  /// Runs periodic work at a time in milliseconds.
  func beat(at now: UInt64)
  /// The replica has answered the clients of the commands that it has applied so far.
  func didApply()
  /// The node has stopped, or left its cluster.
  func driverDidEnd()
}

extension FrameKind {
  var isForHook: Bool { (52...55).contains(rawValue) || rawValue == 58 }
}

/// The way from a ``PeerFrameHook`` to the other nodes. It doesn't retain the replica.
package struct PeerFrameLinks {
  let context: HostComponentContext

  package var loop: EventLoop { context.loop }

  /// Returns whether frames can be sent to a peer.
  package func hasLink(to peer: NodeID) -> Bool { context.transport.hasLink(to: peer, class: .consensus) }

  /// Returns whether a peer was heard from recently, at a time in milliseconds.
  package func isReachable(_ peer: NodeID, at now: UInt64) -> Bool {
    context.running?.driver.isReachable(peer, now: Ticks(now / UInt64(context.options.tickMilliseconds)))
      ?? false
  }

  /// Sends a frame at the end of the turn.
  package func send(_ kind: FrameKind, _ body: some ByteCodable, to peer: NodeID) {
    context.send(kind, to: peer) { body.encode(into: &$0) }
    context.scheduleFlush()
  }

  /// Sends a frame to all connected nodes of the cluster at the end of the turn.
  package func broadcast(_ kind: FrameKind, _ body: (inout ByteWriter) -> Void) {
    context.broadcast(kind, body)
    context.scheduleFlush()
  }

  /// Has ``PeerFrameHook/didApply()`` called soon, even if nothing is applied.
  package func scheduleFlush() { context.scheduleFlush() }
}
