import RaftServer
import RaftTransport

// A node that can't serve looks like a Redis that is loading.

extension RESPHandler {
  /// The time for which a subscriber that has come during an outage may stay, in milliseconds. Its next connection may reach a node
  /// that works.
  private static var outageStayMilliseconds: UInt64 { 10_000 }

  /// Whether `PING` and `INFO` say that the node is loading.
  var isOutOfService: Bool { replica.isOutOfService || access.provision.holdsData }

  /// Whether the client stays subscribed although the node has no leader. Otherwise, a library with one address would reconnect
  /// several times a second.
  var sitsOutOutage: Bool {
    beganInOutage && outage.isOn && !client.isWaiting
      && connection.loop.milliseconds < connectedAt + Self.outageStayMilliseconds
  }
}
