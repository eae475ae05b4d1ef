import RaftCore
import RaftReplica
import RaftTransport

/// A replicated key-value store with `Codable` values, expiry, watches, locks and leader election.
///
/// ``start(at:listeningAt:peers:store:security:servingClients:options:)`` runs a node in this process, and
/// ``connect(to:security:user:password:options:)`` uses a cluster that runs elsewhere. Everything else is the
/// same for both.
///
/// Calls are linearizable, and no write is applied twice. If a node fails, the store repeats the call on the
/// next one. A call ends when its timeout passes or its task is cancelled, with a ``KeyValueError`` that says
/// whether the write may have been applied. Share one store among all tasks. Their requests travel together.
public struct KeyValueStore: Sendable {
  /// The timeouts of a store, the form of its values, and the settings of an embedded node.
  public struct Options: Sendable {
    /// The timeout of a call that names none. Default 10 seconds.
    public var timeout = Duration.seconds(10)
    /// The time for which a node may leave a request unanswered before the store turns to the next one. While
    /// all nodes are slow, the store waits up to 16 times as long. Default 1 second.
    public var failoverTimeout = Duration.seconds(1)
    /// Whether a client learns the members of the cluster, and turns to them when all given nodes fail. It ignores the
    /// members of a node that it reaches through another port than the node's own, as behind a proxy. It logs in at a member's
    /// address only after the node there has confirmed its cluster. After a switch of sites, it turns to the new
    /// one. Default false.
    public var learnsMembers = false
    /// Whether `Date` is stored as an ISO 8601 string, `Decimal` as a number, `Data` as base64 and `URL` as a string.
    /// Values that were stored without this option stay readable, but only a store with it reads the new ones.
    /// Default false.
    public var usesConventionalJSON = false
    /// The options of an embedded node. Unlike those of a bare replica, they turn on `checks`, so the nodes compare
    /// their data every hour and around upgrades. To turn that off, set `replica.checks` to nil.
    public var replica = ReplicaOptions()
    /// The limits of an embedded node for keys, values and clients. They apply to the store's own calls too.
    public var limits = JSONProtocolOptions()

    /// Creates the default options.
    public init() { replica.checks = StateCheckOptions() }

    package func validate() throws(KeyValueError) {
      for (name, value) in [("timeout", timeout), ("failoverTimeout", failoverTimeout)] where value <= .zero {
        throw KeyValueError(.invalidArgument, "\(name) is \(value) and must be more than zero")
      }
    }
  }

  /// Closes the connections of a client when the last copy of its store is gone.
  private final class ConnectionOwner: Sendable {
    let client: StoreClient

    init(_ client: StoreClient) { self.client = client }

    deinit { client.abandon() }
  }

  package static let loopLabel = "raftnode.store"

  private let lifetime: ConnectionOwner
  /// The timeout of a call that names none.
  public let timeout: Duration
  /// The namespace of the keys and locks. Redis clients know the default one as database 0.
  public private(set) var namespace = "default"
  /// The locks that each write requires.
  var fences: [FencingToken] = []
  let usesConventionalJSON: Bool

  var client: StoreClient { lifetime.client }

  /// The node that runs in this process, for its status, events and membership; nil for a client.
  public var replica: KeyValueReplica? { client.backend.replica }

  private init(_ client: StoreClient, options: Options) {
    (lifetime, timeout, usesConventionalJSON) = (
      ConnectionOwner(client), options.timeout, options.usesConventionalJSON
    )
  }

  package init(embedding node: any EmbeddedNode, options: Options, on loop: EventLoop) {
    let client = StoreClient(
      EmbeddedNodeBackend(node: node), on: loop, patience: options.failoverTimeout,
      window: min(StoreClient.windowMax, options.replica.sessionOutcomesMax))
    self.init(client, options: options)
  }

  /// Connects to a running cluster.
  ///
  /// - Parameters:
  ///   - addresses: The nodes, as `host:port`. The store uses the first one that works, and others only with
  ///     ``Options/learnsMembers``.
  ///   - security: The means to encrypt connections, for a cluster with a key or certificates.
  ///   - user: The user to log in as. A client certificate or the cluster's key needs none.
  ///   - password: The user's password.
  ///   - options: Timeouts, and the form of values.
  /// - Returns: A store, once a node has accepted the connection and the login.
  public static func connect(
    to addresses: [String], security: Security? = nil, user: String? = nil, password: String = "",
    options: Options = Options()
  ) async throws(KeyValueError) -> KeyValueStore {
    try await connect(
      to: addresses, security: security, user: user, password: password, options: options,
      on: EventLoop(label: loopLabel))
  }

  package static func connect(
    to addresses: [String], security: Security?, user: String?, password: String, options: Options,
    on loop: EventLoop
  ) async throws(KeyValueError) -> KeyValueStore {
    try options.validate()
    var endpoints: [Endpoint] = []
    for address in addresses {
      do { endpoints.append(try Endpoint(address)) } catch {
        throw KeyValueError(.invalidArgument, "\(error)")
      }
    }
    guard !endpoints.isEmpty else {
      throw KeyValueError(.invalidArgument, "no address is given; name a node")
    }
    guard user != nil || password.isEmpty else {
      throw KeyValueError(.invalidArgument, "a password is given, but no user; name one, such as \"default\"")
    }
    let ping = EncodedClientRequest("ping", on: .local)
    let nodes = RemoteClusterBackend(
      endpoints: endpoints, security: security, login: user.map { ($0, password) })
    let store = KeyValueStore(
      StoreClient(nodes, on: loop, patience: options.failoverTimeout), options: options)
    _ = try await store.perform(ping, until: store.deadline(nil))
    if options.learnsMembers { store.client.followMembers() }
    return store
  }

  /// Waits until the cluster has a leader and a majority, however long that takes.
  public func ready() async throws(KeyValueError) { _ = try await perform(.probe(on: .read), until: .never) }

  /// Ends all calls and watches with ``KeyValueError/Code/closed``, and stops an embedded node after it has
  /// transferred leadership. This applies to all namespaces and copies of the store. After a recent blocking pop, the node
  /// first serves its other clients for up to two seconds.
  public func close() async {
    await client.close()
    await client.backend.stop()
  }

  /// Returns the same store with another namespace, which has its own keys and locks.
  public func inNamespace(_ name: String) -> KeyValueStore {
    var store = self
    store.namespace = name
    return store
  }

  func deadline(_ timeout: Duration?) -> Deadline {
    Deadline(after: timeout ?? self.timeout, on: client.loop)
  }

  /// Waits for a time, or until the task is cancelled.
  func sleep(for duration: Duration) async {
    await client.loop.sleep(milliseconds: duration.millisecondsRoundedUp)
  }

  func perform(
    _ request: EncodedClientRequest, about key: String? = nil, until deadline: Deadline
  ) async throws(KeyValueError) -> NodeResponseMessage {
    do { return try await perform(RetriedClientCall(request, until: deadline)) } catch {
      throw error.about(key)
    }
  }

  func perform(_ call: RetriedClientCall) async throws(KeyValueError) -> NodeResponseMessage {
    // This may be the last use of the store, and its end would close the connections under the call.
    defer { withExtendedLifetime(lifetime) {} }
    return try await client.perform(call)
  }
}
