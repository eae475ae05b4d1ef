import RaftCore
import RaftStore
import RaftTransport

/// The inputs that the parts of a ``ReplicaHost`` may give it.
protocol HostComponentDelegate: AnyObject {
  func withDriver<Value>(_ input: (inout Driver) -> Value) -> Value?
  func withCluster<Value>(_ input: (inout ClusterMembership) -> Value) -> Value
  func scheduleFlush()
  var isMachineBusy: Bool { get }
  func whenMachineIsFree(_ handler: @escaping () -> Void)
  func whenEnded(_ ticket: UInt64, then handler: @escaping (Result<Void, ReplicaError>) -> Void)
  func fail(_ error: StoreError)
  func stop(isFailing: Bool)
  var isJoining: Bool { get }
  var status: NodeStatus { get }
  func take(_ standing: ForkStanding)
}

/// What the parts of a ``ReplicaHost`` share: who the node is, its current driver, and the way to its peers. It doesn't
/// retain the host. Requests don't pass through it, because each of its inputs loads a weak reference.
final class HostComponentContext {
  let loop: EventLoop
  let options: ReplicaOptions
  let address: String
  let transport: DispatchTransport
  let report: @Sendable (ReplicaEvent) -> Void
  private let shutdown: ReplicaShutdown
  private(set) weak var inputs: (any HostComponentDelegate)?
  /// The driver; nil while the node isn't in a cluster, and after it has stopped.
  private(set) var running: DriverBox?
  private(set) var identity: LocalIdentity
  private(set) var linkedPeers: [RemotePeer] = []

  init(
    loop: EventLoop, options: ReplicaOptions, address: String, identity: LocalIdentity,
    transport: DispatchTransport, shutdown: ReplicaShutdown,
    report: @escaping @Sendable (ReplicaEvent) -> Void
  ) {
    self.loop = loop
    self.options = options
    self.address = address
    self.identity = identity
    self.transport = transport
    self.shutdown = shutdown
    self.report = report
  }

  var isStopped: Bool { shutdown.isStopped }

  // MARK: - Updates from the host

  func attach(to host: any HostComponentDelegate) { inputs = host }

  func driverDidChange(to running: DriverBox?) { self.running = running }

  func clusterDidChange(identity: LocalIdentity, linkedPeers: [RemotePeer]) {
    self.identity = identity
    self.linkedPeers = linkedPeers
  }

  // MARK: - Inputs

  /// Runs an input of the driver at the current time, and schedules a flush. Returns nil if there is no driver.
  func withDriver<Value>(_ input: (inout Driver) -> Value) -> Value? { inputs?.withDriver(input) }

  /// Runs an input of the cluster, and carries out its actions. Returns nil if the host is gone.
  @discardableResult
  func withCluster<Value>(_ input: (inout ClusterMembership) -> Value) -> Value? {
    inputs?.withCluster(input)
  }

  func scheduleFlush() { inputs?.scheduleFlush() }

  // MARK: - Frames

  /// Sends a frame to a peer with the next flush.
  func send(_ kind: FrameKind, to peer: NodeID, _ body: (inout ByteWriter) -> Void) {
    let header = FrameHeader(
      kind: kind, trafficClass: .consensus, target: peer, sender: identity.node, boot: identity.boot)
    running?.driver.effects.write(to: peer, .consensus) { $0.writeFrame(header) { body(&$0) } }
  }

  /// Sends a frame to all connected nodes of the cluster with the next flush.
  func broadcast(_ kind: FrameKind, _ body: (inout ByteWriter) -> Void) {
    for peer in linkedPeers where peer.cluster == identity.cluster { send(kind, to: peer.node, body) }
  }

  /// Reports a malformed frame.
  func report(_ error: MalformedBytes, from peer: NodeID) {
    report(.violation(from: "\(peer)", reason: error.description))
  }
}
