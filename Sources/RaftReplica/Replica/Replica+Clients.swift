import RaftTransport

extension Replica {
  /// The clients that this node has dropped since it started. Use this on ``loop``.
  package var droppedClients: DroppedClients { host.transport.droppedClients }

  /// Sets the time after which an idle client is dropped; 0 for never. Call this on ``loop``.
  package func dropIdleClients(afterSeconds seconds: Int) { host.transport.idleSecondsMax = seconds }
}
