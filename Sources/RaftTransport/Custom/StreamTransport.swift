import RaftCore

/// A replica's transport over the byte streams of your ``PeerNetwork``. It does the handshakes, the framing and the
/// reconnecting, within the limits of the replica's ``TransportOptions``.
///
/// Its bytes are those of ``DispatchTransport``, so over plain TCP, a cluster can mix both. Each replica needs its own instance.
///
/// `@unchecked Sendable` because it is confined to the replica's loop.
public final class StreamTransport: ReplicaTransport, @unchecked Sendable {
  private struct RunningState {
    let context: TransportContext
    let accepted: InboundPeerStreamLinks
    let listening: Task<Void, Never>
  }

  private let network: any PeerNetwork
  /// The replica's loop. It is set once, before anything else uses the transport.
  private var loop: EventLoop?
  /// Nil before the start and after the stop.
  private var running: RunningState?
  private var identity: LocalIdentity?
  private var addresses: [String] = []
  private var dialed: [OutboundPeerStream] = []

  /// Creates a transport that neither listens nor dials yet.
  public init(_ network: some PeerNetwork) { self.network = network }

  /// Listens on the network.
  ///
  /// - Precondition: No replica has started the transport before.
  public func start(in context: TransportContext) async throws {
    precondition(loop == nil, "each replica needs a new StreamTransport")
    let listening = try await listen(on: network, context)
    loop = context.loop
    context.loop.async { [self] in
      let accepted = InboundPeerStreamLinks(context) { [weak self] address in
        for link in self?.dialed ?? [] where link.address == address { link.heardFrom() }
      }
      running = RunningState(context: context, accepted: accepted, listening: listening)
    }
  }

  private func listen<Network: PeerNetwork>(
    on network: Network, _ context: TransportContext
  ) async throws -> Task<Void, Never> {
    let first = try await network.listen(at: context.address)
    let link = LinkRunner { [self] in
      let stream = CustomNetworkConnection(on: context.loop)
      context.loop.async { [self] in
        guard let running, let identity else { return stream.close() }
        running.accepted.add(stream, as: identity)
      }
      return stream
    }
    return Task {
      var open: Network.Listener? = first
      repeat {
        var reason = "it has stopped"
        do {
          let listener =
            if let open = open.take() { open } else { try await network.listen(at: context.address) }
          try await network.accept(on: listener, running: link)
        } catch {
          reason = "\(error)"
        }
        if Task.isCancelled { return }
        context.delegate.violation(
          from: "\(context.address)", reason: "reopening the listener: \(reason)")
        await context.loop.sleep(milliseconds: context.options.reconnectMillisecondsMax)
      } while !Task.isCancelled
    }
  }

  /// Sets this node's identity. Every link is dropped, and dialed again.
  public func setIdentity(_ identity: LocalIdentity) {
    loop?.preconditionOnLoop()
    guard identity != self.identity else { return }
    self.identity = identity
    for link in dialed { link.stop(isFlushing: false) }
    dialed = []
    running?.accepted.dropAll()
    dialMissing()
  }

  /// Maintains links of both classes to each of these addresses, and to no others.
  public func setPeers(_ addresses: [String]) {
    loop?.preconditionOnLoop()
    self.addresses = addresses
    for link in dialed where !addresses.contains(link.address) { link.stop(isFlushing: true) }
    dialed.removeAll { !addresses.contains($0.address) }
    dialMissing()
  }

  /// Queues frames for a node. Returns false if there is no link, or ``TransportOptions/linkQueueBytesMax`` would be exceeded.
  public func send(_ frames: Bytes, to node: NodeID, class trafficClass: TrafficClass) -> Bool {
    loop?.preconditionOnLoop()
    return dialed.contains { $0.trafficClass == trafficClass && $0.node == node && $0.send(frames) }
  }

  /// Closes the listener and all links. Queued frames get ``TransportOptions/stopMillisecondsMax`` to leave.
  public func stop() async {
    guard let loop else { return }
    let tasks: [Task<Void, Never>] = await withCheckedContinuation { done in
      loop.async { [self] in
        guard let ended = running.take() else { return done.resume(returning: []) }
        ended.accepted.dropAll()
        ended.listening.cancel()
        let flushing = exchange(&dialed, with: []).compactMap { $0.stop(isFlushing: true) }
        done.resume(returning: flushing + [ended.listening])
      }
    }
    for task in tasks { await task.value }
  }

  private func dialMissing() {
    guard let identity, let context = running?.context else { return }
    for address in addresses where !dialed.contains(where: { $0.address == address }) {
      dialed += TrafficClass.allCases.map {
        OutboundPeerStream(
          to: address, hello: Hello(identity: identity, trafficClass: $0), over: network, context)
      }
    }
  }
}
