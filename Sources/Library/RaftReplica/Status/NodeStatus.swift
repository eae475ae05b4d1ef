import RaftCore
import RaftJSON

/// A node's view of itself and its cluster at one point in time.
///
/// This is also the response to `{"type":"status"}`. The node writes the value as JSON, and `raftnode status`
/// reads it back.
public struct NodeStatus: Hashable, Sendable {
  /// The ID of this incarnation of the node.
  public var id = NodeID(0)
  /// The address at which peers and clients reach the node, as `host:port`.
  public var address = ""
  /// The node's role.
  public var role = ReplicaRole.learner
  /// The current term; 0 until the cluster is bootstrapped.
  public var term = Term.zero
  /// The address of the known leader, which may be this node.
  public var leaderAddress: String?
  /// The highest index that the node knows to be committed.
  public var commitIndex = LogIndex.zero
  /// The highest index that the node's state machine reflects.
  public var appliedIndex = LogIndex.zero
  /// The index of the last entry in the node's log, durable or not.
  public var lastIndex = LogIndex.zero
  /// The kind of store that holds the log.
  public var store = StoreKind.memory
  /// Whether that is the store `log`.
  package var isLogStore = false
  /// The size of the data, as reported by ``StateMachine/dataBytes``.
  public var dataBytes = 0
  /// The size beyond which clients can't make the data grow, as set by ``ReplicaOptions/dataBytesMax``, by the disks,
  /// or by the key-value store's `maxmemory`.
  public var dataBytesMax: Int?
  /// True if old data is removed at that limit, and nil otherwise.
  package var evicts: Bool?
  /// Whether clients can't add data.
  package var isDataFull: Bool { dataBytes > dataBytesMax ?? .max && evicts != true }
  /// The program's version, as set by ``ReplicaOptions/version``.
  public var version = ""
  /// The ID of the cluster; nil until it is bootstrapped.
  public var clusterID: ClusterID?
  /// The time since the node last heard from its leader, or as leader from a majority of the voters, in
  /// milliseconds; nil if it knows no leader.
  public var silenceMilliseconds: UInt64?
  /// The age of the oldest unfinished write, in milliseconds; nil if there is none.
  public var writeMilliseconds: UInt64?
  /// The space on the file system of the node's directory; nil with the memory store, and until it is first
  /// measured.
  public var space: VolumeSpace?
  /// The index of the membership change in progress; nil if there is none.
  public var changeIndex: LogIndex?
  /// The number of snapshot bytes received so far; nil unless the node is receiving a snapshot.
  public var receivedSnapshotBytes: UInt64?
  /// The client requests of the last second; nil until there has been one.
  public var traffic: ClientTraffic?
  /// The cluster's ``FeatureLevel``.
  public var level = FeatureLevel.lowest
  /// The addresses of the members that keep the cluster from a level that this node supports. They run an
  /// older version, hold the level, or aren't connected.
  public var levelHeldBackBy: [String] = []
  /// The level at which this node holds its cluster, as set by ``ReplicaOptions/heldLevel``.
  public var heldLevel: UInt8?
  /// The cluster's ``StateMachine/version``.
  public var machineVersion = 1
  /// The number of commands that wait in the state machine's ``Timers``; nil if it has none.
  public var timers: Int?
  /// The backlog of each ``Outbox`` of the state machine.
  public var outboxes: [OutboxBacklog] = []
  /// Whether the log may lack entries that the node has acknowledged. Until it has caught up, its vote
  /// doesn't count on its own.
  public var isRegaining = false
  /// The checks that compare the members' states; nil if they are off.
  public var checks: StateCheckStatus?
  /// The commands before which members wait, and then the latest 16 skipped ones that nobody has dismissed.
  public var crashedCommands: [CrashedCommand] = []
  /// The reason why a cluster didn't let the node join or vote when it last asked; nil if it isn't asking.
  public var joinObstacle: String?
  /// The addresses of the nodes that must appear before the cluster can be bootstrapped.
  public var awaited: [String] = []
  /// The addresses that the node was started with, including its own, while it isn't in a cluster.
  public var founders: [String] = []
  /// Whether the node syncs entries before it acknowledges them; nil with the memory store.
  package var isSynced: Bool?
  /// Whether the node has a key or a certificate.
  package var isEncrypted: Bool?
  /// Whether clients must log in; nil if the node knows no users.
  package var needsLogin: Bool?
  /// The networks that the node trusts, and the other addresses that it has lately refused to serve without a login.
  package var trustedNetworks: [String] = []
  package var refusedAddresses: [String] = []
  /// True if the node was started without peers, and has other members now; nil otherwise.
  package var lacksPeers: Bool?
  /// The options on which all nodes should agree, each as `name=value`; empty for an embedded replica.
  package var sharedOptions: [String] = []
  /// The memory with which the node has planned at its start, in bytes; nil for an embedded replica.
  package var memoryLimit: Int?
  /// The origin of that limit, as the raw value of a `MemoryLimit.Source`.
  package var memoryLimitSource: String?
  /// The problems that the node has found, and that no other field shows.
  package var problems: [Problem] = []
  /// What an operator should know about the node, although it is healthy.
  package var notes: [String] = []
  /// The site of the voters. During a switch, it is the site that takes over. See ``sites``.
  public var activeSite = Member.defaultSite
  /// The standby that may fail over, and the time by which it may lag before the cluster stops serving.
  package var failoverSite: String?
  package var lagMillisecondsMax: UInt64?
  /// The standby that was chosen for a failover, even if it may not or cannot fail over now.
  package var designatedSite: String?
  /// True if the standby that may fail over hasn't been seen up to date since it got that right, and nil otherwise.
  package var isFailoverUnconfirmed: Bool?
  /// The latest fork; nil if the node knows of none.
  package var fork: ForkStatus?
  /// The latest split, as far as it is committed.
  package var split: SplitStatus?
  /// All members sorted by ID, including this node; empty until the cluster is bootstrapped.
  public var members: [MemberStatus] = []

  /// Creates the status of a node that knows nothing yet.
  public init() {}
}

extension NodeStatus: JSONRecord {
  /// Reads or writes the status, with one line for each property. Clients rely on these names, which
  /// `Docs/reference/json-administration.md` explains.
  package mutating func pass(_ fields: inout JSONFields) {
    var type = "status"
    fields.pass("type", &type)
    fields.pass("id", &id)
    fields.pass("addr", &address)
    fields.pass("role", &role)
    fields.pass("term", &term.rawValue)
    fields.pass("leader", &leaderAddress)
    fields.pass("commit", &commitIndex)
    fields.pass("applied", &appliedIndex)
    fields.pass("last", &lastIndex)
    fields.pass("store", &storeName)
    fields.pass("data_bytes", &dataBytes)
    fields.pass("data_bytes_max", &dataBytesMax)
    fields.pass("evicts", ifAny: &evicts)
    fields.pass("version", &version)
    fields.pass("cluster", &clusterID)
    fields.pass("silent_ms", &silenceMilliseconds)
    fields.pass("write_ms", &writeMilliseconds)
    fields.pass("disk", &space)
    fields.pass("change", &changeIndex)
    fields.pass("snapshot_received", &receivedSnapshotBytes)
    fields.pass("traffic", &traffic)
    fields.pass("level", &level)
    fields.pass("level_held_back_by", &levelHeldBackBy)
    fields.pass("held_level", &heldLevel)
    fields.pass("machine_version", &machineVersion)
    fields.pass("timers", ifAny: &timers)
    fields.pass("outboxes", ifAny: &outboxes)
    fields.pass("regaining", &isRegaining)
    fields.pass("checks", ifAny: &checks)
    fields.pass("crashed_commands", ifAny: &crashedCommands)
    fields.pass("join_obstacle", &joinObstacle)
    fields.pass("awaited", &awaited)
    fields.pass("founders", &founders)
    fields.pass("synced", ifAny: &isSynced)
    fields.pass("encrypted", ifAny: &isEncrypted)
    fields.pass("needs_login", ifAny: &needsLogin)
    fields.pass("trusted", ifAny: &trustedNetworks)
    fields.pass("refused", ifAny: &refusedAddresses)
    fields.pass("lacks_peers", ifAny: &lacksPeers)
    fields.pass("shared_options", ifAny: &sharedOptions)
    fields.pass("memory_limit", ifAny: &memoryLimit)
    fields.pass("memory_limit_source", ifAny: &memoryLimitSource)
    fields.pass("problems", ifAny: &problems)
    fields.pass("notes", ifAny: &notes)
    fields.pass("active_site", site: &activeSite)
    fields.pass("failover_site", ifAny: &failoverSite)
    fields.pass("failover_unconfirmed", ifAny: &isFailoverUnconfirmed)
    fields.pass("designated_site", ifAny: &designatedSite)
    fields.pass("max_lag_ms", ifAny: &lagMillisecondsMax)
    fields.pass("fork", ifAny: &fork)
    fields.pass("split", ifAny: &split)
    fields.pass("members", &members)
    // They follow from the members, so they are only written.
    var sites = hasSites ? sites : []
    fields.pass("sites", ifAny: &sites)
  }
}

// MARK: - Members

extension NodeStatus {
  /// Returns the member with an address. While one replaces another, that is the voter.
  package func member(at address: String) -> MemberStatus? {
    let candidates = members.filter { $0.address == address }
    return candidates.first(where: \.isVoter) ?? candidates.first
  }

  /// A member of the cluster, as this node knows it.
  public struct MemberStatus: Hashable, Sendable {
    /// The ID of the member's incarnation.
    public var id = NodeID(0)
    /// The member's address, as `host:port`.
    public var address = ""
    /// The address that the member announces for clients; nil if it has none, or this node hasn't met it since its start.
    package var clientAddress: String?
    /// The same for its TLS port, and for its sentinel port.
    package var tlsAddress: String?
    package var sentinelAddress: String?
    /// The name of the member's site.
    public var site = Member.defaultSite
    /// Whether the member votes.
    public var isVoter = false
    /// Whether the member is connected and was heard from within ``ReplicaOptions/unreachableTimeout``.
    /// Always true for the node itself.
    public var isReachable = false
    /// The kind of store that holds the member's log.
    public var store = StoreKind.memory
    /// Whether that is the store `log`. A node assumes its own store for a member that it hasn't met since its start.
    package var isLogStore = false
    /// The member's priority as leader; nil if it is 0.
    package var priority: UInt8?
    /// The highest index known to be durable on the member. Only the leader knows this, the silence and the
    /// snapshot, and only for the other members.
    public var matchIndex: LogIndex?
    /// Whether the member wouldn't delay commits if it voted, according to the leader.
    public var isCaughtUp: Bool?
    /// The time since the member was last heard from, in milliseconds.
    public var silenceMilliseconds: UInt64?
    /// The snapshot that the member needs; nil if it needs none.
    public var snapshot: SnapshotTransfer?
    /// The number of committed entries that the member lacks, according to the leader; nil for the leader
    /// itself.
    public var lag: UInt64?
    /// The time since the member was last known to have all committed entries, in milliseconds; nil if that is unknown,
    /// or the member belongs to no standby.
    public var lagMilliseconds: UInt64?
    /// The lag as the leader has measured it, or the time without such news; nil unless the member belongs to a standby.
    package var overdueMilliseconds: UInt64?
    /// The addresses of the members of its own site that a standby's member doesn't reach.
    package var unreached: [String] = []
    /// The round-trip time to the member, in microseconds; nil if unknown.
    public var roundTripMicroseconds: UInt64?
    /// The member's client requests in the last second; nil if it hasn't reported them recently, and for the
    /// node itself.
    public var traffic: ClientTraffic?
    /// The space on the member's disk; nil if it hasn't reported it recently, and for the node itself.
    public var space: VolumeSpace?
    /// The offset of the member's clock from this node's, in milliseconds, positive if it is ahead; nil if
    /// unknown, and for the node itself.
    public var clockMilliseconds: Int64?
    /// Whether the member serves no clients, because it is outvoted or being repaired; nil if it is silent or
    /// takes no part in checks.
    public var isWithdrawn: Bool?
    /// The member's last message before it stopped, unless it has been heard from since.
    public var lastWords: LastWords?
    /// The problems that the member has just reported; nil if there are none, and for the node itself.
    package var problems: [Problem]?

    /// Creates a member about which nothing is known yet.
    public init() {}
  }

  /// The progress of a snapshot transfer to a member.
  public struct SnapshotTransfer: Hashable, Sendable {
    /// The number of bytes that the member has acknowledged.
    public var sentBytes: UInt64 = 0
    /// The size of the snapshot; nil while it is being created.
    public var bytes: UInt64?

    /// Creates the progress of a snapshot that is still being created.
    public init() {}
  }

  /// The reason why a member stopped.
  public struct LastWords: Hashable, Sendable {
    /// Whether the member's store failed. Otherwise the member was shut down cleanly.
    public var isFailure = false
    /// The reason in words.
    public var reason = ""
    /// The time since the message arrived, in milliseconds.
    public var ageMilliseconds: UInt64 = 0

    /// Creates a clean shutdown that happened just now.
    public init() {}
  }
}

extension NodeStatus.MemberStatus: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    var role = isVoter ? "voter" : "learner"
    fields.pass("id", &id)
    fields.pass("addr", &address)
    fields.pass("role", &role)
    fields.pass("reachable", &isReachable)
    fields.pass("store", &storeName)
    fields.pass("site", site: &site)
    fields.pass("client_addr", ifAny: &clientAddress)
    fields.pass("tls_addr", ifAny: &tlsAddress)
    fields.pass("sentinel_addr", ifAny: &sentinelAddress)
    fields.pass("priority", ifAny: &priority)
    fields.pass("match", ifAny: &matchIndex)
    fields.pass("caught_up", ifAny: &isCaughtUp)
    fields.pass("silent_ms", ifAny: &silenceMilliseconds)
    fields.pass("snapshot", ifAny: &snapshot)
    fields.pass("lag", ifAny: &lag)
    fields.pass("lag_ms", ifAny: &lagMilliseconds)
    fields.pass("overdue_ms", ifAny: &overdueMilliseconds)
    fields.pass("unreached", ifAny: &unreached)
    fields.pass("round_trip_us", ifAny: &roundTripMicroseconds)
    fields.pass("traffic", ifAny: &traffic)
    fields.pass("disk", ifAny: &space)
    fields.pass("clock_ms", ifAny: &clockMilliseconds)
    fields.pass("withdrawn", ifAny: &isWithdrawn)
    fields.pass("stopped", ifAny: &lastWords)
    fields.pass("problems", ifAny: &problems)
    isVoter = role == "voter"
  }
}

extension NodeStatus.SnapshotTransfer: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("sent", &sentBytes)
    fields.pass("bytes", &bytes)
  }
}

extension NodeStatus.LastWords: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("failed", &isFailure)
    fields.pass("reason", &reason)
    fields.pass("ago_ms", &ageMilliseconds)
  }
}

extension VolumeSpace: JSONRecord {
  package init() { self.init(freeBytes: 0, bytes: 0) }

  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("free", &freeBytes)
    fields.pass("bytes", &bytes)
  }
}

extension ClientTraffic: JSONRecord {
  package init() { self.init(writes: 0, reads: 0, writeMicroseconds: nil, readMicroseconds: nil) }

  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("writes", &writes)
    fields.pass("reads", &reads)
    fields.pass("write_us", &writeMicroseconds)
    fields.pass("read_us", &readMicroseconds)
  }
}

// MARK: - Values of the core

extension ReplicaRole: JSONConvertible {}

extension LogIndex: JSONConvertible {
  package var json: JSONValue { rawValue.json }
  package init?(json: JSONValue) {
    guard let number = UInt64(json: json) else { return nil }
    self.init(number)
  }
}

extension NodeID: JSONConvertible {
  package var json: JSONValue { .string(description) }
  package init?(json: JSONValue) {
    guard let id = json.string.flatMap(Self.init(_:)) else { return nil }
    self = id
  }
}

extension ClusterID: JSONConvertible {
  package var json: JSONValue { .string(description) }
  package init?(json: JSONValue) {
    guard let id = json.string.flatMap(Self.init(_:)) else { return nil }
    self = id
  }
}
