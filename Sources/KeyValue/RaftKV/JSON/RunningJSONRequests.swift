/// The requests of a JSON connection that have started and have no answer yet. They decide whether the next one may start.
struct RunningJSONRequests: Sendable {
  /// The way of a request through the node.
  enum ExecutionPath: Sendable {
    /// A write of data, or a change of a session. The log keeps their order.
    case write
    /// A read that takes its place among the writes in the log.
    case loggedRead
    /// Such a read that has failed, and waits for its turn to run outside the log.
    case retry
    /// A read outside the log. It could miss a running write, or see a later one.
    case read
    /// A change of users, settings, members or backups.
    case administration
    /// A request whose answer depends on no key.
    case aside
  }

  /// The maximum number of concurrent reads that may each return a value of the maximum size.
  private static let longReadsMax = 16

  private var writes = 0
  private(set) var loggedReads = 0
  private var retries = 0
  private(set) var reads = 0
  private var administrations = 0
  private var asides = 0

  var hasWrites: Bool { writes > 0 }
  /// Whether anything is on its way through the log.
  var usesLog: Bool { writes + loggedReads + administrations > 0 }
  /// Whether a further read must have a short answer.
  var hasManyReads: Bool { reads >= Self.longReadsMax }

  /// Returns whether a request would keep its order if it started now.
  func admits(_ lane: ExecutionPath) -> Bool {
    switch lane {
    case .write: reads + retries == 0
    case .loggedRead: reads + retries + administrations == 0
    case .read: !usesLog && retries == 0
    case .retry: !usesLog
    case .administration: reads + retries + loggedReads + asides == 0
    case .aside: administrations == 0
    }
  }

  mutating func count(_ lane: ExecutionPath, by change: Int) {
    switch lane {
    case .write: writes += change
    case .loggedRead: loggedReads += change
    case .retry: retries += change
    case .read: reads += change
    case .administration: administrations += change
    case .aside: asides += change
    }
  }
}

extension [KeyValueCall] {
  /// Whether the calls of a JSON or HTTP client are commands on keys, or a ``VersionOperation``.
  var isAboutKeys: Bool { last?.info != nil || VersionOperation(self) != nil }
}

extension ClientOperation {
  /// The lane in which the operation runs by itself.
  var lane: RunningJSONRequests.ExecutionPath {
    switch self {
    case .write(.run(let calls, _)) where calls.isAboutKeys,
      .writeOnce(.run(let calls, _), _) where calls.isAboutKeys:
      .write
    // The other calls that a JSON client writes are changes of settings and namespaces, and it reads figures only for the settings in them.
    case .write(.run), .writeOnce(.run, _), .administer, .users, .backup, .verify: .administration
    case .read(.figures), .status, .ping, .unwatch, .leases, .logIn, .usage: .aside
    case .write, .writeOnce, .session: .write
    case .read, .readStale, .watch, .snapshot: .read
    case .authenticated(_, let operation): operation.lane
    }
  }

  /// Whether the operation is a read that needs no leader. Later writes must not make it depend on one.
  var isStale: Bool {
    switch self {
    case .readStale: true
    case .authenticated(_, let operation): operation.isStale
    default: false
    }
  }

  /// The query that the operation asks; nil if it has none.
  var query: KeyValueQuery? {
    switch self {
    case .read(let query), .readStale(let query): query
    case .watch: .position
    case .authenticated(_, let operation): operation.query
    default: nil
    }
  }
}
