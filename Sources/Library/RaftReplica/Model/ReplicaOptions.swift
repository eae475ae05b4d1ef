import RaftCore
import RaftTransport

/// The options of a replica. ``validated()`` reports all errors at once.
///
/// With little memory or a small disk, a replica lowers those sizes of its log and buffers that have their default; see
/// <doc:RunningForMonths>.
public struct ReplicaOptions: Hashable, Sendable {
  /// The options of the Raft protocol, in ticks.
  public var raft = RaftOptions()
  /// The options for sockets, links, and connection limits.
  public var transport = TransportOptions()
  /// The length of a tick in milliseconds, 1 to 1,000. Default 10. With the default options, a node notices a
  /// missing leader after 300 to 600 milliseconds.
  public var tickMilliseconds = 10
  /// The value of ``requestTimeout``.
  package var requestMilliseconds: UInt64 = 10_000
  /// The maximum size in bytes of a command that travels in one entry, 1 or more. Default 2 MiB.
  public var commandBytesMax = Self.usualCommandBytesMax
  /// The maximum size in bytes of a larger command, which travels in parts; less than 4 GiB. Such commands need
  /// ``FeatureLevel`` 6. Twice this size may wait at a node, apart from ``requestBytesMax``.
  ///
  /// The default is 129 MiB. If ``commandBytesMax`` is below its own default, it stays the limit for all commands
  /// until this option is set.
  public var largeCommandBytesMax: Int {
    get { chosenLargeBytesMax ?? (commandBytesMax < Self.usualCommandBytesMax ? commandBytesMax : 129 << 20) }
    set { chosenLargeBytesMax = newValue }
  }
  private var chosenLargeBytesMax: Int?
  private static var usualCommandBytesMax: Int { 2 << 20 }
  /// The maximum number of requests that this node handles at once. It rejects further ones as busy. Default
  /// 65,536.
  public var requestsMax = 65_536
  /// The maximum size in bytes of the writes waiting for a leader or its response. The node rejects further
  /// ones. Default 64 MiB.
  public var requestBytesMax = 64 << 20
  /// The maximum number of payload bytes to apply before other work gets its turn. Default 4 MiB.
  public var applyBytesMax = 4 << 20
  /// The number of applied entries to keep even if every member holds them. Default 4,096.
  public var retainedEntries = 4_096
  /// The maximum payload bytes of applied entries to keep even if every member holds them. Default 64 MiB.
  public var retainedBytesMax: UInt64 = 64 << 20
  /// The maximum payload bytes of applied entries to keep for members that lag, 1 or more. A member that lags
  /// further receives a snapshot. Default 1 GiB.
  public var logBytesMax: UInt64 = 1 << 30
  /// The maximum number of applied entries to keep for members that lag, 1 or more. A member that lags
  /// further receives a snapshot. Default 1,000,000.
  public var logEntriesMax = 1_000_000
  /// The number of applied entries after which a node with a durable store takes a snapshot, 1 or more.
  /// With more than a mebibyte of state, it also waits until the log has grown by about that size. Default 100,000.
  public var snapshotEntries = 100_000
  /// The payload bytes of applied entries after which such a node takes a snapshot, 1 or more. Default 64
  /// MiB.
  public var snapshotBytes = 64 << 20
  /// The approximate memory in bytes that unwritten state changes may take before a node that keeps its state
  /// on disk writes them, 1 or more. The hard limit is six times as much, without the parts of large
  /// commands. Default 16 MiB.
  public var stateBytes = 16 << 20
  /// The size of all nodes' incomplete large commands beyond which they take turns, in bytes.
  package var chainBytesMax = Int.max
  /// The speed that the shares of tenants assume for the state machine. A simulation lowers it.
  package var workUnitsPerMillisecond = TenantCharge.unitsPerMillisecond
  /// The default timeout of a request.
  var timeoutMilliseconds: Int { Int(requestMilliseconds.asTimeout) }
  /// The time after its arrival at which a long read stops waiting for a view, or for memory.
  var longReadMilliseconds: Int { timeoutMilliseconds + 60_000 }
  /// Whether the sizes are final. An operator may have chosen one that equals its default.
  var areBuffersFitted = false
  /// The rules for writing changes before they reach ``stateBytes``.
  package var flushes = FlushPacing()
  /// Whether a durable node keeps its data in memory, although its state machine could store it. The shell sets it.
  package var isLogStore = false
  /// The size of the log after the newest snapshot at which the next one is due, in bytes.
  package var replayBytesMax = Int.max
  /// The file of an in-memory node that has run at this address. It leads an empty durable node to that node's cluster.
  package var formerMemberFile: String?
  /// The data size in bytes beyond which clients of this node can't make the data grow, 1 or more. The
  /// default, nil, means as much as the disks of a majority have room for, and no limit in memory. See ``Replica/isDataFull``.
  public var dataBytesMax: Int?
  /// The maximum number of snapshot bytes that this node sends per second, to all other nodes together; at
  /// least 65,536. The default, nil, means no limit.
  public var snapshotBytesPerSecond: UInt64?
  /// The value of ``unreachableTimeout``.
  package var unreachableMilliseconds: UInt64 = 1_000
  /// The value of ``transferTimeout``.
  package var handoverMilliseconds: UInt64 = 2_000
  /// The value of ``leaveTimeout``.
  package var leaveMilliseconds: UInt64 = 10_000
  /// The name of the cluster: 1 to 64 ASCII letters, digits, dots, hyphens or underscores. A new replica bootstraps or joins
  /// a cluster only with replicas of the same name. The default, nil, matches only replicas without a name. See
  /// <doc:RunningForMonths#Name-the-cluster>.
  public var clusterName: String?
  /// The replica's site, which is a group of replicas such as those of one region. One site votes, and the others are standbys.
  /// A member can't change its site. Default `main`. See <doc:KeepingAStandby>.
  public var site = Member.defaultSite
  /// The addresses of members of a running cluster, as `host:port`. If there are any, an empty replica joins through them or
  /// its peers, and never bootstraps a cluster. The replicas of a standby need this.
  public var joinAddresses: [String] = []
  /// The member that this node was until it moved its data aside, and that it replaces when it joins.
  package var predecessor: NodeID?
  /// The name that backups record instead of ``clusterName``.
  package var backupName: String?
  /// The address that the node announces for clients; nil if they use the same one as its peers.
  package var clientAddress: String?
  /// Whether the node waits where it would bootstrap an empty cluster, so that the program can restore one instead.
  package var defersBootstrap = false
  /// Whether an empty node takes part in no bootstrap, because there is data beside it. The program reports that.
  package var refusesBootstrap = false
  /// The cluster in which this node serves nobody, because another one has claimed it.
  package var withdrawnCluster: ClusterID?
  /// The program's reasons why the node isn't ready after its start. It ends each with `Replica.releaseReadiness`.
  package var readinessHolds: [String] = []
  /// The options that `raftnode status` compares between the nodes, each as `name=value`.
  package var sharedOptions: [String] = []
  /// The memory limit and its origin, for the status.
  package var memoryLimit: Int?
  package var memoryLimitSource: String?
  package var joinAdmission = JoinAdmission.ask
  /// The time for which a joining node must have kept up with the log before it gets a vote, in milliseconds;
  /// 0 means no wait. A node that replaces a member doesn't wait, and neither do the first three voters.
  /// Default 10,000.
  public var settleMilliseconds: UInt64 = 10_000
  /// The value of ``removeAbsentTimeout``. See `DeadMemberRemovalPolicy`.
  package var removeAbsentMilliseconds: UInt64?
  /// The minimum number of voters that must remain when a leader removes a silent one, 1 or more. Default 3.
  public var votersMin = 3
  package var automation = AutomaticMembershipPolicy()
  /// The maximum number of client sessions. Opening one more closes the least recently used. Must be the same
  /// on all nodes. Default 10,000.
  public var sessionsMax = 10_000
  /// The maximum number of unacknowledged commands per session. Must be the same on all nodes. Default 1,024.
  public var sessionOutcomesMax = 1_024
  /// The time for which the cluster remembers an idempotency key after its command has run: always the lower bound, which
  /// must be positive, and up to the upper bound while there is room. Default 10 minutes to 24 hours.
  ///
  /// This option and ``idempotencyKeyBytesMax`` travel with each command, and apply to all keys. Replicas with different
  /// values stay equal, but the lowest values take effect.
  public var idempotencyKeyRetention: ClosedRange<Duration> = .seconds(600) ... .seconds(86_400)
  /// The memory for idempotency keys in bytes, 1 or more. A key counts as 64 bytes.
  /// Their encoded outcomes may take as much again. Default 256 MiB.
  public var idempotencyKeyBytesMax = 256 << 20
  /// The highest ``FeatureLevel`` that this replica reads and proposes. Any value other than the default
  /// makes it behave like another version, which is meant for upgrade tests.
  public var featureLevel = FeatureLevel.highest
  /// The ``FeatureLevel`` above which this node keeps its cluster from rising, 12 or more. While the level stays, the
  /// nodes can go back to the release that had it as its highest. The default, nil, holds nothing.
  ///
  /// The node only announces less; it still reads its own highest level. Counter-example to a hold in the log: the
  /// level rises moments after the last node was upgraded, before anyone could ask for the hold.
  public var heldLevel: UInt8?
  /// The ``StateMachine/version`` above which this node keeps its cluster from rising, 1 or more, like
  /// ``heldLevel``. The default, nil, holds nothing.
  public var heldMachineVersion: Int?
  /// The ``StateMachine/version`` of the node's code. The shell sets it.
  package var machineVersion: UInt32 = 1
  /// The names in the node's state machine; nil unless it is `Codable`. The shell sets them.
  var machineOutline: MachineSchema?
  var isCodableMachine = false
  /// Whether the replica runs in a simulation, which compares the shortcuts of its machine with the slow way.
  package var isSimulated = false
  /// The names in its commands, in the same way.
  var commandSchema: Bytes?
  /// The ``MachineBuildFingerprint``; nil unless the replica repairs itself. The shell sets it.
  var build: UInt32?
  /// The seed of hash tables whose keys clients choose. The shell sets it.
  var hashSeed: UInt64 = 0
  /// The options of the checks by which replicas prove that their states are equal. Set them on all replicas or
  /// on none. With the default, nil, only ``checksCodableMachine`` and ``checksDurableMachine`` cause checks.
  public var checks: StateCheckOptions?
  /// Whether a ``CodableStateMachine`` is checked every hour although ``checks`` is nil. An outvoted replica then
  /// repairs itself; see ``StateCheckOptions/repairsOutvotedReplica``. Default true.
  public var checksCodableMachine = true
  /// The same for a ``DurableStateMachine``. Turn it off if equal data can have different chunks. Default true.
  public var checksDurableMachine = true
  /// Whether replicas of a ``CodableStateMachine`` reject a command that sets a field which some member lacks. Default true.
  public var checksCommandFields = true
  /// Whether a replica with a directory records the outcomes of commands, and stops if another build of the program replays them
  /// differently after a crash. Default true. See <doc:RunningForMonths#When-a-replay-differs>.
  public var checksReplay = true
  /// The code from the error of a replica that has stopped for such a replay. That replica then accepts the new outcomes, and
  /// becomes the only voter of a new cluster. The code has no effect on other replicas, or a second time.
  public var acceptedReplay: String?
  /// Whether the state machine is a program's own. Its `apply` may change between two builds, so the node prefers snapshots to
  /// a replay of the log. The shell sets it.
  var isCustomMachine = false
  /// The `Member.priority` that this node asks its leader for, 0 to 255; nil leaves it to the program.
  package var priority: Int?
  /// The program version to show in the status.
  public var version = ""
  /// Whether a cluster that this node bootstraps starts with lease reads. The leader then answers reads
  /// without asking the other members, as long as none of them can have been elected. This relies on clocks
  /// that run at about the same rate; see `RaftOptions.leaseClockDriftPercentMax`. If several nodes bootstrap
  /// a cluster together, the setting of the one with the lowest address applies. To change it later, use
  /// `ConfigurationChange.useLeaseReads`. Default false.
  public var foundsWithLeaseReads = false
  /// The server for operators, which RaftServer's `servesOperators` sets.
  package var operatorService: OperatorServiceHook?
  /// Whether the replica's address serves a ``ReplicaClient``, which needs a ``TypedStateMachine``. Without `security`, it
  /// serves only loopback, the members' machines and ``trustedNetworks``. Default false. See <doc:RemoteClients>.
  public var servesClients = false
  /// With `security`, the names of the client certificates that may propose and read, as in `raftnode key client NAME`.
  /// Other client certificates, such as that of a monitor, may not. Default none.
  public var clientNames: [String] = []
  /// The networks whose clients are served without a login or a key, such as `10.0.0.0/24`, `fd00::/64` or a single address.
  /// Loopback always is, and so are the members' machines while the cluster has neither a key nor users. Trusting a gateway or
  /// proxy trusts everybody behind it. Default none.
  public var trustedNetworks: [String] = []
  /// The seed that, with the replica's address, decides its random timeouts; nil takes one from the system. A replica's ID is
  /// always random. To repeat a whole run, use `TestCluster` of RaftTesting.
  public var seed: UInt64?

  public init() {}

  /// The level that the node tells its peers.
  package var announcedLevel: UInt8 { min(featureLevel, heldLevel ?? .max) }
  /// The version of the state machine that the node tells its peers.
  package var announcedVersion: UInt32 { min(machineVersion, UInt32(clamping: heldMachineVersion ?? .max)) }

  /// The minimum time without a leader after which the node campaigns, in milliseconds. The maximum is twice
  /// as long. Setting this also adjusts the options that depend on it: heartbeats and connection timeouts.
  public var electionMilliseconds: Int {
    get { raft.electionTimeoutTicksMin * tickMilliseconds }
    set {
      let ticks = newValue / tickMilliseconds
      (raft.electionTimeoutTicksMin, raft.electionTimeoutTicksMax) = (ticks, 2 * ticks)
      raft.heartbeatTicks = max(1, ticks / 6)
      // Both must be many times the longest round trip, like the election timeout.
      transport.connectMillisecondsMax = max(transport.connectMillisecondsMax, UInt64(clamping: newValue))
      transport.consensusUnacknowledgedMillisecondsMax = max(
        transport.consensusUnacknowledgedMillisecondsMax, 2 * UInt64(clamping: newValue))
    }
  }

  /// Raises any limits that are too low for commands of this size.
  public mutating func makeRoom(forCommandsOf bytes: Int) {
    commandBytesMax = max(commandBytesMax, bytes)
    // A frame holds either one such command or a message of smaller ones.
    transport.frameBytesMax = max(transport.frameBytesMax, 2 * (commandBytesMax + raft.messageBytesMax))
    transport.linkQueueBytesMax = max(transport.linkQueueBytesMax, 2 * transport.frameBytesMax)
  }

  /// Returns the options if they are valid.
  ///
  /// - Throws: ``ReplicaOptionsError`` with every error found.
  public func validated() throws(ReplicaOptionsError) -> ReplicaOptions {
    var faults: [String] = []
    if !(1...1000).contains(tickMilliseconds) {
      faults.append("tickMilliseconds is \(tickMilliseconds) and must be 1 to 1000")
    }
    for (name, value) in [
      ("commandBytesMax", commandBytesMax),
      ("requestsMax", requestsMax), ("requestBytesMax", requestBytesMax), ("applyBytesMax", applyBytesMax),
      ("logBytesMax", Int(clamping: logBytesMax)), ("logEntriesMax", logEntriesMax),
      ("snapshotEntries", snapshotEntries), ("snapshotBytes", snapshotBytes), ("stateBytes", stateBytes),
      ("sessionsMax", sessionsMax), ("votersMin", votersMin),
      ("sessionOutcomesMax", sessionOutcomesMax),
      ("heldMachineVersion", heldMachineVersion ?? 1), ("idempotencyKeyBytesMax", idempotencyKeyBytesMax),
    ] where value < 1 {
      faults.append("\(name) is \(value) and must be at least 1")
    }
    for (name, value) in [
      ("requestTimeout", requestMilliseconds), ("unreachableTimeout", unreachableMilliseconds),
      ("transferTimeout", handoverMilliseconds), ("leaveTimeout", leaveMilliseconds),
    ] where value == 0 {
      faults.append("\(name) must be longer than zero")
    }
    if let removeAbsentMilliseconds, removeAbsentMilliseconds < 1_000 {
      faults.append("removeAbsentTimeout is \(removeAbsentMilliseconds) ms and must be at least 1 second")
    }
    if let snapshotBytesPerSecond, snapshotBytesPerSecond < 65_536 {
      faults.append("snapshotBytesPerSecond is \(snapshotBytesPerSecond) and must be at least 65536")
    }
    if let dataBytesMax, dataBytesMax < 1 {
      faults.append("dataBytesMax is \(dataBytesMax) and must be at least 1")
    }
    if let bytes = chosenLargeBytesMax, UInt32(exactly: bytes) == nil {
      faults.append("largeCommandBytesMax is \(bytes) and must be 0 to \(UInt32.max)")
    }
    if idempotencyKeyRetention.lowerBound <= .zero {
      faults.append("idempotencyKeyRetention is \(idempotencyKeyRetention) and must begin above zero")
    }
    if retainedEntries < 0 { faults.append("retainedEntries is \(retainedEntries) and must not be negative") }
    // A message with one large command, or with many small ones, must fit into a frame. Otherwise no follower
    // can ever receive it.
    let payload = max(
      commandBytesMax.addingReportingOverflow(WriteBatchFormat.headerBytes + WriteBatchFormat.operationBytes)
        .partialValue, raft.messageBytesMax)
    let (needed, isHuge) = payload.addingReportingOverflow(5 * max(0, raft.messageEntriesMax) + 1_024)
    if isHuge || needed > transport.frameBytesMax {
      faults.append(
        "transport.frameBytesMax is \(transport.frameBytesMax) and must hold the largest message: commandBytesMax or "
          + "raft.messageBytesMax, and 5 bytes for each of raft.messageEntriesMax")
    }
    if let clusterName, !ClusterName.isValid(clusterName) {
      faults.append("clusterName is '\(clusterName)' and must be \(ClusterName.rule)")
    }
    faults += faultsOfLevels + faultsOfSite + faultsOfTrust + (checks?.faults ?? [])
    do { _ = try raft.validated() } catch { faults += error.faults }
    do { _ = try transport.validated() } catch { faults += error.faults }
    guard faults.isEmpty else { throw ReplicaOptionsError(faults: faults) }
    return self
  }

  private var faultsOfTrust: [String] {
    trustedNetworks.compactMap { network in
      do { _ = try IPNetwork(network) } catch { return "trustedNetworks: \(error)" }
      return nil
    }
  }

  private var faultsOfSite: [String] {
    var faults: [String] = []
    if !SiteName.isValid(site) { faults.append("site is '\(site)' and must be \(SiteName.rule)") }
    if joinAddresses.count > Configuration.memberLimit {
      faults.append("joinAddresses has more than \(Configuration.memberLimit) addresses")
    }
    for address in joinAddresses {
      do { _ = try Endpoint(address) } catch { faults.append("joinAddresses: \(error)") }
    }
    return faults
  }
}
