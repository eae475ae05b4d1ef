import RaftCore

/// A carrier of frames between nodes. A transport only maintains connections, and the layer above makes all
/// decisions. For a replica, conform to ``ReplicaTransport``.
public protocol Transport: AnyObject {
  /// Sets this node's identity. Links established under another identity are dropped and established again.
  func setIdentity(_ identity: LocalIdentity)

  /// Maintains links of both classes to each of these addresses, and to no others.
  func setPeers(_ addresses: [String])

  /// Sends complete frames to a node.
  ///
  /// - Returns: False if the frames were dropped, because there is no established link to the node or too
  ///   much data is already waiting. True only means that the frames have been queued.
  func send(_ frames: Bytes, to node: NodeID, class trafficClass: TrafficClass) -> Bool
}

/// The receiver of a transport's events. All methods are called on the transport's loop.
public protocol TransportDelegate: AnyObject {
  /// Called when a link that this node dialed is established, so that frames can be sent. `peer.address` is
  /// the dialed address.
  func linkUp(_ peer: RemotePeer, class trafficClass: TrafficClass)
  /// Called when an established link that this node dialed is lost. The transport will dial it again.
  func linkDown(address: String, node: NodeID?, class trafficClass: TrafficClass, reason: String)
  /// Called when an attempt to dial failed before the link was established. The transport will try again.
  /// Does nothing by default.
  func unreachable(address: String, class trafficClass: TrafficClass, reason: String)
  /// Called when a node has dialed this one and completed the handshake. Does nothing by default.
  func inboundUp(_ peer: RemotePeer, class trafficClass: TrafficClass)
  /// Called when the link over which a node sends to this one is lost. This is often the first sign that the
  /// node has crashed.
  func inboundDown(node: NodeID, class trafficClass: TrafficClass, reason: String)
  /// Called when a frame for this node arrives. `node` is the one that completed the handshake on the
  /// connection.
  func received(_ frame: Frame, from node: NodeID)
  /// Called when the node at `address` rejected this one, or this node must not communicate with it. Repeated
  /// for every attempt.
  func refused(byAddress address: String, _ refusal: Refusal)
  /// Called when this node rejected the one at `address`.
  func refusedInbound(address: String, _ refusal: Refusal)
  /// Called when `remote` sent data that no node sends, or a frame for another node id. `reason` says whether
  /// the frame was dropped or the connection closed.
  func violation(from remote: String, reason: String)
  /// Whether a node is a member of this node's cluster. If so, its connections are not closed to make room
  /// for others. False by default.
  func isMember(_ node: NodeID) -> Bool
  /// Called when a client has sent its first bytes.
  ///
  /// - Parameters:
  ///   - connection: The client's connection.
  ///   - firstBytes: The first bytes, which reveal the client's protocol. The returned handler then receives
  ///     them through ``StreamHandler/received(_:on:)``. If there is no room for the client,
  ///     ``StreamHandler/giveWay(on:)`` is called instead.
  /// - Returns: The handler that serves the client. Return nil to close the connection if no protocol begins
  ///   like this.
  func acceptedClient(_ connection: StreamConnection, firstBytes: Bytes) -> (any StreamHandler)?
}

extension TransportDelegate {
  /// False.
  public func isMember(_ node: NodeID) -> Bool { false }
  public func unreachable(address: String, class trafficClass: TrafficClass, reason: String) {}
  public func inboundUp(_ peer: RemotePeer, class trafficClass: TrafficClass) {}
}
