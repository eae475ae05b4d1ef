import RaftCore
import RaftServer
import RaftTransport

/// What key-value nodes tell each other outside the log.
final class KeyValueFrameHook: PeerFrameHook, NamespaceLoadSharing {
  let pubSub: PubSubExchange
  let loads: NamespaceLoadExchange

  init(_ links: PeerFrameLinks) { (pubSub, loads) = (PubSubExchange(links), NamespaceLoadExchange(links)) }

  func receive(_ frame: Frame, from peer: NodeID) throws(MalformedBytes) {
    guard frame.header.kind == .namespaceLoads else { return try pubSub.receive(frame, from: peer) }
    try loads.receive(frame, from: peer)
  }

  func linkUp(to peer: RemotePeer) { pubSub.linkUp(to: peer) }
  func linkDown() { pubSub.linkDown() }
  func inboundDidChange(from peer: NodeID) { pubSub.inboundDidChange(from: peer) }
  func note(distantPeers: [NodeID]) { pubSub.note(distantPeers: distantPeers) }
  func beat(at now: UInt64) { pubSub.beat(at: now) }
  func didApply() { pubSub.didApply() }
  func driverDidEnd() { pubSub.driverDidEnd() }
}

extension KeyValueMachine: PeerFrameHookProvider {
  package static func makeFrameHook(_ links: PeerFrameLinks) -> any PeerFrameHook { KeyValueFrameHook(links) }
}

extension Replica<KeyValueMachine> {
  var pubSub: PubSubExchange {
    guard let hook = frameHook as? KeyValueFrameHook else {
      preconditionFailure("a replica of KeyValueMachine has started without its PeerFrameHook")
    }
    return hook.pubSub
  }
}
