import RaftCore

/// A link that a ``StreamTransport`` dials, made of an ``OutboundLink``, its stream and its timer. Use it on the loop.
final class OutboundLinkDriver {
  let address: String
  let trafficClass: TrafficClass
  private let network: any PeerNetwork
  private let context: TransportContext
  private var link: OutboundLink
  private var attempt: (stream: CustomNetworkConnection, task: Task<Void, Never>)?
  private var timer: LoopTimer?

  init(to address: String, hello: Hello, over network: any PeerNetwork, _ context: TransportContext) {
    self.address = address
    self.network = network
    self.context = context
    trafficClass = hello.trafficClass
    var timing = context.options.linkTiming
    // Connecting includes whatever the network does first, such as resolving a name and encrypting.
    timing.connectMax += timing.handshakeMax
    link = OutboundLink(
      hello: hello, timing: timing, seed: context.loop.draw(in: 0 ... .max), now: context.loop.milliseconds)
    advance()
  }

  /// The node at the other end, while the link is established.
  var node: NodeID? { link.welcome?.identity.node }

  /// Records that the node at this address has dialed this one.
  func heardFrom() { perform { link, now, _ in link.heardFrom(at: now) } }

  func send(_ frames: Bytes) -> Bool {
    guard link.isEstablished, let stream = attempt?.stream,
      stream.pendingBytes + frames.count <= context.options.linkQueueBytesMax
    else { return false }
    stream.write(frames)
    return true
  }

  /// Ends the link without notifying the delegate. Returns the task that still sends its remaining frames.
  @discardableResult
  func stop(isFlushing: Bool) -> Task<Void, Never>? {
    timer?.cancel()
    guard let (stream, task) = attempt.take() else { return nil }
    guard isFlushing, link.isEstablished else {
      stream.close()
      task.cancel()
      return nil
    }
    stream.close(flushingFor: context.options.stopMillisecondsMax)
    return task
  }

  private func advance() { perform { $0.advance(to: $1, into: &$2) } }

  private func perform(_ input: (inout OutboundLink, UInt64, inout [OutboundLink.Effect]) -> Void) {
    let previous = node
    var effects: [OutboundLink.Effect] = []
    input(&link, context.loop.milliseconds, &effects)
    for effect in effects { perform(effect, previous: previous) }
    timer?.cancel()
    timer = link.nextDeadline.map { context.loop.schedule(at: $0) { [weak self] in self?.advance() } }
  }

  private func perform(_ effect: OutboundLink.Effect, previous: NodeID?) {
    let delegate = context.delegate
    switch effect {
    case .connect: dial()
    case .send(let bytes): attempt?.stream.write(bytes)
    case .established(let welcome):
      let peer = RemotePeer(
        address: address, identity: welcome.identity, version: welcome.chosenVersion,
        features: welcome.chosenFeatures)
      delegate.linkUp(peer, class: trafficClass)
    case .lost(let reason):
      delegate.linkDown(address: address, node: previous, class: trafficClass, reason: reason)
    case .failed(let reason): delegate.unreachable(address: address, class: trafficClass, reason: reason)
    case .refused(let refusal): delegate.refused(byAddress: address, refusal)
    case .close: stop(isFlushing: false)
    }
  }

  private func dial() {
    let stream = CustomNetworkConnection(on: context.loop)
    stream.handler = { [weak self] event in
      switch event {
      case .opened: self?.perform { $0.connected(at: $1, into: &$2) }
      case .received(let bytes): self?.perform { $0.received(bytes, at: $1, into: &$2) }
      case .closed(let reason): self?.perform { $0.closed(reason, at: $1, into: &$2) }
      }
    }
    let task = Task { [network, address] in
      var reason = "the network returned without running the link"
      do {
        try await network.connect(to: Endpoint(address), running: LinkRunner { stream })
      } catch {
        reason = "\(error)"
      }
      await stream.report(.closed(reason: reason))
    }
    attempt = (stream, task)
    link.dialed(at: context.loop.milliseconds)
  }
}
