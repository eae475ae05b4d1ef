import RaftCore

/// A link that a ``StreamTransport`` dials: an ``OutboundLinkDriver`` on a stream of the network. Use it on the loop.
final class OutboundPeerStream: OutboundLinkCarrier {
  private let driver: OutboundLinkDriver
  private let network: any PeerNetwork
  private let context: TransportContext
  private var attempt: (stream: CustomNetworkConnection, task: Task<Void, Never>)?

  init(to address: String, hello: Hello, over network: any PeerNetwork, _ context: TransportContext) {
    self.network = network
    self.context = context
    var timing = context.options.linkTiming
    // Connecting includes whatever the network does first, such as resolving a name and encrypting.
    timing.connectMax += timing.handshakeMax
    driver = OutboundLinkDriver(
      to: address, hello: hello, timing: timing, seed: context.loop.draw(in: 0 ... .max), on: context.loop)
    driver.start(on: self)
  }

  var address: String { driver.address }
  var trafficClass: TrafficClass { driver.trafficClass }
  /// The node at the other end, while the link is established.
  var node: NodeID? { driver.node }

  /// Records that the node at this address has dialed this one.
  func heardFrom() { driver.heardFrom() }

  func send(_ frames: Bytes) -> Bool {
    guard node != nil, let stream = attempt?.stream,
      stream.pendingBytes + frames.count <= context.options.linkQueueBytesMax
    else { return false }
    stream.write(frames)
    return true
  }

  /// Ends the link without notifying the delegate. Returns the task that still sends its remaining frames.
  @discardableResult
  func stop(isFlushing: Bool) -> Task<Void, Never>? {
    driver.stop()
    guard isFlushing, node != nil, let (stream, task) = attempt.take() else {
      hangUp()
      return nil
    }
    stream.close(flushingFor: context.options.stopMillisecondsMax)
    return task
  }

  // MARK: - OutboundLinkCarrier

  var delegate: (any TransportDelegate)? { context.delegate }

  func dial() {
    let stream = CustomNetworkConnection(on: context.loop)
    stream.handler = { [weak driver] event in
      switch event {
      case .opened: driver?.connected()
      case .received(let bytes): driver?.received(bytes)
      case .closed(let reason): driver?.closed(reason: reason)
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
    driver.dialed()
  }

  func write(_ bytes: Bytes) { attempt?.stream.write(bytes) }

  func hangUp() {
    guard let (stream, task) = attempt.take() else { return }
    stream.close()
    task.cancel()
  }
}
