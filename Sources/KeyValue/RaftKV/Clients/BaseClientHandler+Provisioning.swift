import RaftCore
import RaftServer
import RaftTransport

extension BaseClientHandler {
  /// Whether a request for data must wait for the node's provision file.
  ///
  /// Without a leader, the file can't be applied. Requests then take their usual path, which serves only stale reads, and sends
  /// other clients to another node.
  @inline(__always)
  final var awaitsProvision: Bool { access.provision.holdsData && !outage.isOn }

  /// Tells the handler whether a request may run, once the file is applied or the time for a request is over. The handler isn't
  /// called if the client has left.
  @inline(never)
  final func awaitProvision(then handler: @escaping (_ mayRun: Bool) -> Void) {
    // A node may be without a cluster for any time, and its clients should try another one at once.
    guard replica.currentStatus.clusterID != nil else { return handler(false) }
    access.provision.wait(for: nil, on: connection.loop, milliseconds: timeout) { [self] in
      if !isOver { handler(!awaitsProvision) }
    }
  }
}
