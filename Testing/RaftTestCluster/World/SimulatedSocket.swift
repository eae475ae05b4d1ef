import RaftCore
import RaftSimulation
import RaftSystem
import RaftTransport

/// The hosts that sockets connect. Those of nodes have the first numbers, and each client has a further one.
package final class SocketNetwork {
  package let timeline: SimulationTimeline
  package let plan: NodeSimulationPlan
  /// The listening socket of each node.
  package var listeners: [SimulatedSocket?]
  package let machines: [SimulatedHostConditions]
  /// The way from each node to each other one.
  package var routes: [[SimulatedRoute]]
  /// The directions in which nothing arrives.
  package var cuts: [(from: Int, to: Int)] = []
  /// The scheduler of the tasks that use the nodes; nil if there are none.
  var scheduler: TaskScheduler?
  /// The longest lease of a lock so far.
  var longestLease = Duration.zero

  package init(_ plan: NodeSimulationPlan, on timeline: SimulationTimeline) {
    (self.plan, self.timeline) = (plan, timeline)
    let hosts = Array(0..<plan.hosts)
    listeners = hosts.map { _ in nil }
    machines = hosts.map { _ in SimulatedHostConditions(peers: hosts) }
    routes = hosts.map { _ in hosts.map { _ in SimulatedRoute(latency: plan.distance) } }
  }

  package func host(at address: String) -> Int? { machines.indices.first { Self.address(of: $0) == address } }

  /// The network of all hosts, those of clients too.
  package static var allHosts: String { "10.0.0.0/24" }

  package static func address(of host: Int) -> String { "10.0.0.\(host + 1):5000" }
}

/// One end of a TCP connection, or a listening socket.
///
/// It has its own random numbers, so the order in which a stopping node closes its sockets changes nothing.
package final class SimulatedSocket {
  private enum Segment {
    case opening
    case bytes(Bytes)
    case end
    case reset
  }

  /// The time after which a probe finds a vanished end. It is less than a real node's, so that runs stay short.
  private static let keepAlive = UInt64.milliseconds(2_000)

  package let host: Int
  package private(set) var remoteHost: Int
  /// Called when the socket may have become ready.
  package var onReady: (() -> Void)?
  package private(set) var error: Int32 = 0
  package private(set) var isConnected = false
  /// Whether a fault has broken the connection.
  package private(set) var wasReset = false
  /// The connections that wait to be accepted.
  package var backlog: [SimulatedSocket] = []

  private let network: SocketNetwork
  private var random: RandomSource
  private var peer: SimulatedSocket?
  /// The maximum number of bytes that this end has sent and the other hasn't read, and their current number.
  private let capacity: Int
  private var unread = 0
  private var unacknowledgedMax = UInt64.max
  private var travelling: [(segment: Segment, sentAt: UInt64, arrival: UInt64)] = []
  private var input: Bytes = []
  private var hasInputEnded = false
  private var isClosed = false

  package init(on host: Int, in network: SocketNetwork, capacity: Int, random: RandomSource) {
    (self.host, remoteHost, self.network) = (host, host, network)
    (self.capacity, self.random) = (capacity, random)
  }

  package var isReadable: Bool { !input.isEmpty || hasInputEnded || !backlog.isEmpty || error != 0 }
  package var isWritable: Bool { isConnected && unread < capacity || error != 0 }

  package func connect(to host: Int, unacknowledgedMax: UInt64 = .max) {
    (remoteHost, self.unacknowledgedMax) = (host, unacknowledgedMax)
    transmit(.opening)
  }

  package func send(_ bytes: UnsafeRawBufferPointer) -> SocketCallResult {
    guard error == 0 else { return .failed(error) }
    let count = min(bytes.count, capacity - unread)
    if count < bytes.count { network.timeline.count(.backPressure) }
    guard count > 0 else { return .wouldBlock }
    unread += count
    var start = 0
    while start < count {
      var end = random.oneIn(5) ? random.draw(start + 1...count) : count
      if isBetweenNodes { end = start + min(end - start, network.routes[host][remoteHost].burstBytes) }
      transmit(.bytes(Bytes(bytes[start..<end])))
      start = end
    }
    return .moved(count)
  }

  /// Removes and returns bytes that have arrived.
  package func take(atMost count: Int) -> Bytes {
    let bytes = Bytes(input.prefix(count))
    input.removeFirst(bytes.count)
    guard let peer else { return bytes }
    let wasFull = !peer.isWritable
    peer.unread -= bytes.count
    if wasFull { peer.onReady?() }
    return bytes
  }

  package func receive(into buffer: UnsafeMutableRawBufferPointer) -> SocketCallResult {
    guard error == 0 else { return .failed(error) }
    guard !input.isEmpty else { return hasInputEnded ? .ended : .wouldBlock }
    let bytes = take(atMost: buffer.count)
    bytes.withUnsafeBytes { buffer.copyMemory(from: $0) }
    return .moved(bytes.count)
  }

  package func endOutput() { transmit(.end) }

  /// Closes this end. As in TCP, unread input resets the connection.
  package func close() {
    guard !isClosed else { return }
    (isClosed, onReady) = (true, nil)
    for waiting in exchange(&backlog, with: []) { waiting.close() }
    if isConnected { transmit(input.isEmpty && error == 0 ? .end : .reset) }
  }

  /// Breaks the connection, and drops what is on its way from this end.
  ///
  /// - Parameter isSilent: Whether the other end notices only when it sends, or by a keepalive probe.
  package func reset(isSilent: Bool = false) {
    wasReset = true
    peer?.wasReset = true
    for waiting in exchange(&backlog, with: []) { waiting.reset() }
    fail(ECONNRESET)
    if !isSilent, isConnected { transmit(.reset) }
    // Counter-example to having no probes: the leader's idle link for snapshots leads to a dead memory node for good.
    if isSilent, let peer { network.timeline.after(Self.keepAlive) { peer.fail(ECONNRESET) } }
    isConnected = false
  }

  private func fail(_ number: Int32) {
    if error == 0 { error = number }
    onReady?()
  }

  // MARK: - On the way

  private var isBetweenNodes: Bool { max(host, remoteHost) < network.plan.hosts }

  private func transmit(_ segment: Segment) {
    let now = network.timeline.now
    let count = if case .bytes(let bytes) = segment { bytes.count } else { 0 }
    let arrival = isBetweenNodes ? network.routes[host][remoteHost].carry(count, at: now) : now
    travelling.append((segment, now, arrival))
    if travelling.count == 1 {
      travel(!network.plan.isUncongested && random.oneIn(100) ? 1_000...15_000 : 50...400)
    }
  }

  private func travel(_ microseconds: ClosedRange<Int>) {
    network.timeline.after(random.duration(microseconds: microseconds)) { self.arrive() }
  }

  private func arrive() {
    guard let (segment, sentAt, arrival) = travelling.first else { return }
    guard arrival <= network.timeline.now else { return network.timeline.at(arrival) { self.arrive() } }
    guard !network.cuts.contains(where: { $0 == (host, remoteHost) }) else {
      if error == 0, network.timeline.now - sentAt > unacknowledgedMax { fail(ETIMEDOUT) }
      return travel(20_000...60_000)
    }
    deliver(segment)
    travelling.removeFirst()
    if !travelling.isEmpty { travel(0...100) } else if isClosed { peer = nil }
  }

  private func deliver(_ segment: Segment) {
    if case .reset = segment { peer?.fail(ECONNRESET) }
    guard error == 0 else { return }
    switch segment {
    case .opening: open()
    case .bytes(let bytes):
      guard let peer, !peer.isClosed, peer.error == 0 else { return fail(ECONNRESET) }
      network.timeline.report.traceHash.add(network.timeline.now ^ UInt64(bytes.count) << 40)
      peer.input += bytes
      peer.onReady?()
    case .end:
      peer?.hasInputEnded = true
      peer?.onReady?()
    case .reset: break
    }
  }

  private func open() {
    guard !isClosed, let listener = network.listeners[remoteHost], !listener.isClosed, listener.error == 0
    else { return fail(ECONNREFUSED) }
    listener.backlog.append(makePeer())
    listener.onReady?()
    onReady?()
  }

  /// Returns the other end, connected to this one.
  func makePeer() -> SimulatedSocket {
    let accepted = SimulatedSocket(on: remoteHost, in: network, capacity: capacity, random: random.split())
    (accepted.remoteHost, accepted.peer, accepted.isConnected) = (host, self, true)
    (peer, isConnected) = (accepted, true)
    return accepted
  }
}
