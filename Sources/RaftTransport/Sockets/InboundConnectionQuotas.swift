/// The division of a node's connections. The links of the cluster come first, and clients get the rest.
struct InboundConnectionQuotas: Hashable {
  /// The maximum number of connections that are accepted to find out whether they are peers.
  let reserve: Int
  /// The maximum number of accepted connections from peers.
  let peers: Int
  let clients: Int

  /// - Parameters:
  ///   - room: The number of connections that the process has descriptors for.
  ///   - links: The number of links that the node dials. As many come back.
  ///   - options: The limits if there is enough room.
  init(room: Int, links: Int, _ options: TransportOptions) {
    reserve = min(options.reserveConnectionsMax, max(2, room / 8))
    // A joining node needs two.
    peers = min(options.peerConnectionsMax, max(links + 2, room / 4))
    clients = min(options.clientConnectionsMax, max(1, room - reserve - peers - links))
  }
}
