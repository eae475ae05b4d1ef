import ArgumentParser
import Logging
import RaftKV
import RaftKVMachine
import RaftOperator
import RaftProcess
import RaftProvisioning
import RaftServer
import RaftStore
import RaftTransport

/// The options of a node. To add one, declare it here, name it in `optionTopics`, and describe it in `Docs/operating/options.md`.
///
/// Most options set a value of ``NodeSettings`` and take their default from it. ``NodeLaunchConfiguration`` reads the
/// others.
struct NodeCommandOptions: ParsableArguments {
  typealias Setting = RaftOperator.ParsedOptionSetter<NodeSettings>

  @Option(
    help: ArgumentHelp(
      "The address at which peers and clients reach this node. Required.", valueName: "host:port"))
  var ip: String?

  @Option(
    help: ArgumentHelp(
      "The local address to listen at, if it differs from --ip, for example behind NAT or in a container. "
        + "(default: --ip)", valueName: "host:port"))
  var listen: String?

  @Option(
    help: ArgumentHelp(
      "The address that Sentinel and Cluster clients get for this node, if they can't reach --ip. (default: --ip)",
      valueName: "host:port"))
  var clientAddress: String?

  @Option(
    help: ArgumentHelp(
      "Also accept clients at this Unix socket. They need no TLS, but log in as on any port.",
      valueName: "path"),
    completion: .file())
  var unixsocket: String?

  @Option(
    help: ArgumentHelp(
      "With --unixsocket: the permissions of the socket in octal, such as 770. (default: by the umask)",
      valueName: "mode"))
  var unixsocketperm: String?

  @Option(
    help: ArgumentHelp(
      "With a key: also accept TLS clients at this port, or host:port. With --key and --certificate, the port of --ip "
        + "then keeps the key's certificate.", valueName: "port"))
  var tlsPort: String?

  @Option(
    help: ArgumentHelp(
      "Answer as a Redis Sentinel at this port, or host:port, such as 26379. It needs no login, and gives no access to data.",
      valueName: "port"))
  var sentinelPort: String?

  @Option(
    \.sentinelPlainClients, needs: .key, default: "as --plain-clients",
    "With a key: the clients that may use --sentinel-port without encryption.")
  var sentinelPlainClients: Setting?

  @Option(
    help: ArgumentHelp(
      "The other nodes, separated by commas. To bootstrap a cluster, start every node with the same set of addresses in --ip "
        + "and --peers. To join a running cluster, name any member. Without --peers, the node is a cluster of one.",
      valueName: "host:port,..."))
  var peers: String?

  @Option(
    help: ArgumentHelp(
      "Members of a running cluster, separated by commas. The node joins it, and never bootstraps a cluster.",
      valueName: "host:port,..."))
  var join: String?

  @Option(
    help: ArgumentHelp(
      "This node's site, such as its region. One site votes. The others are standbys, whose nodes need --join. (default: main)",
      valueName: "name"))
  var site: String?

  @Option(
    help: ArgumentHelp(
      "The name of the cluster. A new node bootstraps or joins a cluster only with nodes of the same name. (default: none)",
      valueName: "name"))
  var clusterName: String?

  @Option(
    networks: \.replica.trustedNetworks,
    "The networks whose clients need no login, such as 10.0.0.0/24. Loopback needs none, and neither do the members' machines while "
      + "the cluster has no key and no users. Trusting a gateway or proxy trusts everybody behind it.")
  var trust: Setting?

  @Option(
    help: ArgumentHelp(
      "The cluster's key file, which raftnode key new creates. Use the same key on all nodes. It encrypts all "
        + "connections, and nodes authenticate each other with it.", valueName: "file"), completion: .file())
  var key: String?

  @Option(
    help: ArgumentHelp(
      "With --key: further host names and IP addresses for this node's certificate, such as that of a load balancer.",
      valueName: "host,..."))
  var certificateNames: String?

  @Option(
    help: ArgumentHelp(
      "With --key: the certificate that clients get. With --authority instead: this node's certificate, for use as "
        + "server and client. The file may also hold its private key.", valueName: "file"),
    completion: .file())
  var certificate: String?

  @Option(
    help: ArgumentHelp(
      "With --certificate: its private key, if that has its own file, such as tls.key beside tls.crt.",
      valueName: "file"), completion: .file())
  var certificateKey: String?

  @Option(
    help: ArgumentHelp(
      "With --certificate: the certificate authorities that signed the certificates of other nodes and of clients.",
      valueName: "file"), completion: .file())
  var authority: String?

  @Option(
    help: ArgumentHelp("Certificates to reject, or certificate revocation lists.", valueName: "file"),
    completion: .file())
  var revoked: String?

  @Option(
    \.plainClients, needs: .key,
    "With a key: the clients that may connect without encryption; local means those on this machine.")
  var plainClients: Setting?

  @Flag(help: "With a key: also accept nodes without one, while you add a key to a running cluster.")
  var plainPeers = false

  @Option(
    \.admission, default: "ask; open with --elastic",
    "New nodes that may join a running cluster: any node if open, or only those named by raftnode member add if ask. Without this option and without a key, a node on a member's machine joins by itself. Use the same value on all nodes."
  )
  var admission: Setting?

  @Option(
    help: ArgumentHelp(
      "Where to keep data: log, database or memory. log keeps it in memory, and syncs every write to --volume; database keeps it "
        + "on disk; memory loses it when the nodes stop. (default: log)",
      valueName: "kind"), completion: .list(StoreName.allCases.map(\.rawValue)))
  var store: String?

  @Flag(name: .customShort("d"), help: "Keep data on disk. The same as --store database.")
  var databaseFlag = false

  @Option(
    defaultAsFlag: "", parsing: .next,
    help: ArgumentHelp(
      "Keep data on disk. With --store database, you may add a name, which has no effect.",
      valueName: "name"))
  var database: String?

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "This node's data directory. An in-memory node keeps only the addresses of the members there. "
        + "(default: \(NodeSettings().volume.path), in which each node with the store log has a subdirectory)",
      valueName: "dir"), completion: .directory)
  var volume: String?

  @Flag(help: "Acknowledge writes before they reach the disk. If the machine crashes, they may be lost.")
  var noSync = false

  @Option(
    \.volume.cacheBytes, .bytes(1 << 20...1 << 40), needs: .database,
    default: "up to an eighth of the memory",
    "The memory in which the database caches what it reads.")
  var cacheBytes: Setting?

  @Option(
    \.writeBufferBytes, .bytes(1 << 20...1 << 30), needs: .durable,
    default: "a share of the memory up to 67108864",
    "The amount of data that the database buffers in memory before it writes a file, or the least log between two snapshots."
  )
  var writeBufferBytes: Setting?

  @Option(
    \.replica.snapshotEntries, .count(1...10_000_000, of: "commands"), needs: .durable,
    "The number of applied commands after which the database flushes to its files, or the store log may take a snapshot."
  )
  var flushEntries: Setting?

  @Option(
    \.replica.unreachableMilliseconds, name: .shortAndLong, .milliseconds(10...3_600_000),
    "How long a peer may be silent before it is reported as unreachable.")
  var timeout: Setting?

  @Flag(
    help: "Leave the cluster when stopped by SIGTERM or SIGINT. Use this for nodes that stop permanently.")
  var leaveOnStop = false

  @Option(
    \.replica.removeAbsentMilliseconds, .milliseconds(1_000...31_536_000_000), default: "never",
    "How long a member may be silent before the leader removes it. The leader must hear from a majority of the others."
  )
  var removeDeadAfter: Setting?

  @Option(
    \.replica.votersMin, .count(1...64, of: "voters"), needs: .removal,
    "The minimum number of voters to keep when the leader removes silent members.")
  var votersMin: Setting?

  @Flag(
    help:
      "Let an empty node with a database replace the member at its address, as the store log always does. Use it on all nodes."
  )
  var autoReplace = false

  @Flag(
    help: """
      Treat --peers as the list of permanent members. Other nodes join by themselves, vote only while they run, and may return \
      after their removal. Use it on all nodes.
      """)
  var elastic = false

  @Option(
    \.replica.automation.safeStopMilliseconds, .milliseconds(1_000...86_400_000), default: "off",
    "How long a voter keeps serving after SIGTERM or SIGINT while the cluster needs it for a majority.")
  var safeStop: Setting?

  @Option(
    \.replica.automation.bootstrapMilliseconds, .milliseconds(0...3_600_000), needs: .durable,
    default: "1.5",
    "How long an empty node waits for members of an existing cluster before it bootstraps a new one.")
  var bootstrapWait: Setting?

  @Option(
    help: ArgumentHelp(
      "Further addresses at which members may run. If one answers, an empty node joins it, and bootstraps no cluster.",
      valueName: "host:port,..."))
  var otherPeers: String?

  @Option(
    \.replica.electionMilliseconds, .milliseconds(100...60_000),
    "The minimum time without a leader before a node starts an election. The maximum is twice that. Use the same value on all nodes."
  )
  var electionTimeout: Setting?

  @Option(
    \.replica.priority, .rank, default: "0",
    "This node's priority as leader. A leader transfers leadership to a voter with a higher one, such as one near the clients."
  )
  var priority: Setting?

  @Flag(
    help:
      "When bootstrapping a cluster, enable lease reads. They need clocks that run at the same rate on all nodes."
  )
  var leaseReads = false

  @Option(
    \.replica.requestMilliseconds, .milliseconds(10...3_600_000),
    "The time limit for a request to arrive, and then to be executed, before the node returns an error. Also how long a client may leave its answers unread."
  )
  var requestTimeout: Setting?

  @Option(\.clients.keyBytesMax, .bytes(1...1 << 20), "The maximum size of a key, in UTF-8.")
  var keyBytesMax: Setting?

  @Option(\.clients.valueBytesMax, .bytes(1...64 << 20), "The maximum size of a value, as compact JSON.")
  var valueBytesMax: Setting?

  @Option(
    \.requestBytesMax, .bytes(1024...128 << 20),
    default: "four times the largest value or key, and at most 128 MiB",
    "The maximum size of a request. It must exceed the largest key and value together.")
  var requestBytesMax: Setting?

  @Option(
    \.replica.transport.clientConnectionsMax, .count(1...1_000_000, of: "connections"),
    "The maximum number of connected clients. The system's limit on open files may lower it.")
  var maxClients: Setting?

  @Option(
    \.clients.watchesMax, .count(1...1_000_000, of: "watches"),
    "The maximum number of watches of all JSON clients together.")
  var maxWatches: Setting?

  @Option(
    help: ArgumentHelp(
      "The name under which Sentinel clients ask for the leader. Use the same value on all nodes. "
        + "(default: \(NodeSettings().masterName))", valueName: "name"))
  var masterName: String?

  @Flag(
    help:
      "Send Sentinel and Cluster clients only to this node's site, even while it is a standby that has yet to split off."
  )
  var announceOwnSite = false

  @Flag(help: "Let the console show the keys of slow commands to viewers who have not logged in.")
  var browseKeys = false

  @Option(
    \.memoryLimit, .bytes(64 << 20...1 << 50), default: "that of the cgroup, of ulimit -d, or of the machine",
    "The memory that the node may use, if it can't see its limit. A lower limit that it sees still applies.")
  var memoryLimit: Setting?

  @Option(
    \.replica.logBytesMax, .bytes(8 << 20...1 << 40), default: "an eighth of the memory up to 1073741824",
    "The amount of log to keep for members that are behind. A member that needs more receives a snapshot.")
  var logBytesMax: Setting?

  @Option(
    \.replica.dataBytesMax, .bytes(1 << 20...1 << 50),
    default: "a quarter of the memory, or a share of the disks with a database",
    "The maximum size of the data. Beyond it, this node rejects writes that add data.")
  var dataBytesMax: Setting?

  @Option(\.firstSettings, .dataLimit, "the size of the data")
  var maxmemory: Setting?

  @Option(\.firstSettings, .evictionPolicy, "the keys to evict")
  var maxmemoryPolicy: Setting?

  @Option(\.firstSettings, .notices, "the changes that nodes publish")
  var notifyKeyspaceEvents: Setting?

  @Option(
    \.firstSettings, .redisMode, "the kind of Redis that clients see: standalone, sentinel, cluster or mixed")
  var redisMode: Setting?

  @Option(\.firstSettings, .outageReplies, "tryagain, or loading to let Redis clients repeat writes")
  var outageReplies: Setting?

  @Option(\.firstSettings, .databases, "the number of numbered databases")
  var databases: Setting?

  @Option(\.firstSettings, .workLimit, "the work of one command")
  var workLimit: Setting?

  @Option(\.firstSettings, .workMemoryLimit, "the memory of one command")
  var workMemoryLimit: Setting?

  @Option(\.firstSettings, .replyLimit, "the size of a reply")
  var replyLimit: Setting?

  @Option(\.firstSettings, .valueLimit, "the size of a value")
  var protoMaxBulkLen: Setting?

  @Option(
    help: ArgumentHelp(
      "A file that declares users, settings and the backup schedule. The node applies it at startup and when it changes.",
      valueName: "file"), completion: .file())
  var provision: String?

  @Option(
    help: ArgumentHelp(
      "Bootstrap a new cluster from this backup destination or snapshot file. It has no effect on an existing cluster.",
      valueName: "source"), completion: .file())
  var restoreFrom: String?

  @Option(
    help: ArgumentHelp(
      "With --restore-from: the point in time, or latest for the end of the log archive. (default: a destination's latest moment)",
      valueName: "time"))
  var restoreAt: String?

  @Option(
    help: ArgumentHelp(
      "The cluster name that backups record, and that --restore-from follows among several clusters. (default: --cluster-name)",
      valueName: "name"), transform: PredecessorClusterBackups.name)
  var backupName: String?

  @Option(
    help: ArgumentHelp(
      "Bootstrap a cluster although the destination of --provision has backups of this predecessor.",
      valueName: "cluster-id"), transform: PredecessorClusterBackups.cluster)
  var ignoreBackupsOf: String?

  @Flag(
    help:
      "Bootstrap an empty cluster although the destination of --provision can't be listed, or --volume has files of Redis."
  )
  var startEmpty = false

  @Flag(
    help:
      "Restore nothing while the destination of --provision can't be listed, because it may have newer backups."
  )
  var requireBackupListing = false

  @Option(
    \.replica.snapshotBytesPerSecond, .bytes(64 << 10...1 << 40), default: "no limit",
    "The maximum rate at which this node sends snapshots, in bytes per second.")
  var snapshotBandwidth: Setting?

  @Option(
    \.replica.heldLevel, .level, default: "no hold",
    "Keep the cluster from rising above this feature level, so that you can downgrade to the previous version. Version 0.10 has level 12."
  )
  var holdLevel: Setting?

  @Option(
    \.verification,
    "Whether the nodes compare their data, regularly and around upgrades. Use the same value on all nodes.")
  var verify: Setting?

  @Option(
    \.checks.intervalMilliseconds, .milliseconds(1_000...31_536_000_000),
    "The time from one comparison of the nodes' data to the next.")
  var verifyEvery: Setting?

  @Option(
    \.checks.bytesPerSecond, .bytes(64 << 10...1 << 40),
    "The maximum rate at which this node reads its data for a comparison, in bytes per second.")
  var verifyBandwidth: Setting?

  @Option(\.logLevel, "Minimum log level. The log goes to standard error.")
  var logLevel: Setting?

  @Option(
    help: ArgumentHelp(
      "A file of options, one NAME = VALUE on each line. Variables such as RAFTNODE_LOG_LEVEL override it, and the "
        + "command line overrides both.", valueName: "file"), completion: .file())
  var config: String?

  @Flag(help: "Check the options and key files, print each value with its origin, and exit.")
  var checkConfig = false
}

extension OptionDependency<NodeSettings> {
  static let key = Self("--key or --certificate") { $0.security != nil }
  static let database = Self("--store database") { $0.store == .database }
  static let durable = Self("--store log or database") { $0.store != .memory }
  static let removal = Self("--remove-dead-after") { $0.replica.removeAbsentMilliseconds != nil }
}
