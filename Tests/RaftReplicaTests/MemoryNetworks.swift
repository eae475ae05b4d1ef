import RaftCore
import RaftTransport
import Synchronization

/// Byte streams inside the process. They deliver each write in two parts.
final class MemoryNetwork: PeerNetwork {
  struct Unreachable: Error {}

  struct End: Sendable {
    let input: AsyncStream<Bytes>
    let output: AsyncStream<Bytes>.Continuation

    func run(_ link: LinkRunner) async {
      await link.run(reading: input) { bytes in
        output.yield(Bytes(bytes[..<(bytes.count / 2)]))
        output.yield(Bytes(bytes[(bytes.count / 2)...]))
      }
      output.finish()
    }
  }

  private let listeners = Mutex<[Endpoint: AsyncStream<End>.Continuation]>([:])
  private let dialedEnds = Mutex<[End]>([])

  var listenerCount: Int { listeners.withLock { $0.count } }

  /// Breaks every connection.
  func cut() { for end in dialedEnds.withLock({ exchange(&$0, with: []) }) { end.output.finish() } }

  func listen(at address: Endpoint) throws -> (Endpoint, AsyncStream<End>) {
    let (arrivals, continuation) = AsyncStream.makeStream(of: End.self)
    try listeners.withLock {
      guard $0[address] == nil else { throw TransportError.addressInUse("\(address)") }
      $0[address] = continuation
    }
    return (address, arrivals)
  }

  func accept(on listener: (Endpoint, AsyncStream<End>), running link: LinkRunner) async {
    await withDiscardingTaskGroup { group in
      for await end in listener.1 { group.addTask { await end.run(link) } }
    }
    listeners.withLock { $0[listener.0] = nil }
  }

  func connect(to address: Endpoint, running link: LinkRunner) async throws {
    let (there, back) = (AsyncStream.makeStream(of: Bytes.self), AsyncStream.makeStream(of: Bytes.self))
    let accepted = End(input: there.stream, output: back.continuation)
    guard case .enqueued? = listeners.withLock({ $0[address] })?.yield(accepted) else { throw Unreachable() }
    let own = End(input: back.stream, output: there.continuation)
    dialedEnds.withLock { $0.append(own) }
    await own.run(link)
  }
}

/// Transports without streams, written from the article's contract. They call their delegates at once, from any thread.
final class Switchboard: Sendable {
  private struct Node {
    let delegate: any TransportDelegate & Sendable
    var identity: LocalIdentity?
    var peers: [String] = []
  }

  private struct Link: Hashable {
    let from: LocalIdentity
    let to: LocalIdentity
  }

  private let state = Mutex<(nodes: [String: Node], links: Set<Link>)>(([:], []))

  /// Changes a node, and reports the links that this breaks or makes.
  private func change(_ address: String, _ body: (inout Node?) -> Void) {
    state.withLock { state in
      body(&state.nodes[address])
      let nodes = state.nodes
      var links: Set<Link> = []
      for node in nodes.values {
        guard let from = node.identity else { continue }
        for to in node.peers.compactMap({ nodes[$0]?.identity }) {
          if case .welcome = to.judge(Hello(identity: from, trafficClass: .bulk)) {
            links.insert(Link(from: from, to: to))
          }
        }
      }
      func peer(_ identity: LocalIdentity) -> RemotePeer {
        RemotePeer(address: identity.address, identity: identity, version: WireVersion.highest, features: 0)
      }
      for kind in TrafficClass.allCases {
        for link in state.links.subtracting(links) {
          nodes[link.from.address]?.delegate.linkDown(
            address: link.to.address, node: link.to.node, class: kind, reason: "gone")
          nodes[link.to.address]?.delegate.inboundDown(node: link.from.node, class: kind, reason: "gone")
        }
        for link in links.subtracting(state.links) {
          nodes[link.to.address]?.delegate.inboundUp(peer(link.from), class: kind)
          nodes[link.from.address]?.delegate.linkUp(peer(link.to), class: kind)
        }
      }
      state.links = links
    }
  }

  final class Line: ReplicaTransport {
    private let board: Switchboard
    private let address: String

    init(_ board: Switchboard, at address: String) {
      self.board = board
      self.address = address
    }

    func start(in context: TransportContext) {
      board.change(address) { $0 = Node(delegate: context.delegate) }
    }
    func stop() { board.change(address) { $0 = nil } }
    func setIdentity(_ identity: LocalIdentity) { board.change(address) { $0?.identity = identity } }
    func setPeers(_ addresses: [String]) { board.change(address) { $0?.peers = addresses } }

    func send(_ frames: Bytes, to node: NodeID, class trafficClass: TrafficClass) -> Bool {
      board.state.withLock { state in
        guard let link = state.links.first(where: { $0.from.address == address && $0.to.node == node }) else {
          return false
        }
        var decoder = FrameDecoder(frameBytesMax: TransportOptions().frameBytesMax)
        decoder.append(frames)
        while let frame = try? decoder.next() {
          state.nodes[link.to.address]?.delegate.received(frame, from: link.from.node)
        }
        return true
      }
    }
  }
}
