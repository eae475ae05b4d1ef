import RaftCore
import RaftServer
import RaftSystem

/// The facts about a node that it reports to clients.
package struct NodeInfoFields: Sendable {
  /// The client's address.
  package var clientAddress = "127.0.0.1:0"
  /// The time since the client connected, and since it last sent anything, in seconds.
  var clientSeconds: UInt64 = 0
  var idleSeconds: UInt64 = 0
  /// Whether the node knows that it can't serve data.
  var isLoading = false
  /// The maximum number of connected clients.
  package var clientsMax = 0
  /// The size of the data at which clients can't make it grow any further; nil for no limit.
  package var dataBytesMax: Int?
  /// The namespace that the client has selected, and its own settings.
  var namespace = NumberedDatabases.first
  var own = NamespaceSettings()
  /// The node's uptime in seconds.
  package var uptimeSeconds: UInt64 = 0
  /// The node's clock, in microseconds since 1970.
  package var wallMicroseconds: UInt64 = 0
  /// Whether the node stores data on disk.
  package var isDurable = false
  /// Whether it syncs that data before it acknowledges a write.
  var isSynced = true
  /// Whether the client uses TLS.
  var isEncrypted = false
  /// Whether the client uses the Unix socket.
  var isOnUnixSocket = false
  /// The cluster's feature level.
  var level = FeatureLevel.highest
  /// The number of clients that are waiting for an element.
  package var waitingClients = 0
  /// Returns the descriptions of the node's other clients that use this protocol.
  var others: @Sendable () -> [ClientDescription] = { [] }
  /// Closes the connection of another client, or ends its wait if `isWaiting` is true. Returns false if there
  /// is nothing to end.
  var end: @Sendable (_ id: UInt64, _ isWaiting: Bool, _ isError: Bool) -> Bool = { _, _, _ in false }
  /// Returns the user of another client; nil if it isn't connected.
  var userOfClient: @Sendable (UInt64) -> Bytes? = { _ in nil }
  /// The numbers of clients with a cache, and of their keys and prefixes.
  var tracked = (clients: 0, keys: 0, prefixes: 0)
  /// Returns the users that the node knows.
  var users: @Sendable () -> UserTable = { UserTable() }
  var standing: @Sendable () -> Standing = { Standing() }
  /// Returns the members as Sentinel and Cluster clients see them.
  var topology: @Sendable () -> RedisClusterTopology = { RedisClusterTopology() }
  /// The subscriptions of the node's clients.
  var channels: PubSubRegistry?
  /// The server that the client sees instead of the node; nil unless its user is an owner.
  var owned: OwnedServer?
  /// Returns the numbers of that server's clients.
  var ownClientCounts: @Sendable () -> (connected: Int, blocked: Int, tracking: Int) = { (1, 0, 0) }
  /// Returns the facts that only `INFO` needs.
  package var usage: @Sendable () -> NodeUsage = { NodeUsage() }
  var details: @Sendable () -> Details = { Details() }
  /// Returns the average remaining lifetime in each numbered database, given the number of keys that have one.
  var lifetimes: @Sendable (Int) -> [UInt64] = { _ in [] }

  /// The facts that need the node's status, which takes longer to assemble than most commands take.
  struct Standing {
    var address = ""
    var id = ""
    /// Whether the node belongs to a cluster that serves.
    var isMember = true
    var isLeader = false
    var leaderAddress: String?
    var leaderSilenceSeconds: UInt64?
    /// The number of voters besides this node.
    var otherVoters = 0
    var members = 1
    var dataBytes = 0
    var term: UInt64 = 0
    /// The index of the last applied log entry.
    var applied: UInt64 = 0

    var lines: Lines {
      [
        ("raft_role", isLeader ? "leader" : "follower"), ("raft_leader", leaderAddress ?? ""),
        ("raft_term", "\(term)"), ("raft_applied", "\(applied)"), ("raft_members", "\(members)"),
      ]
    }
  }

  /// The facts for `INFO` that aren't part of ``NodeUsage``.
  struct Details {
    var peakDataBytes = 0
    /// The memory that all clients hold.
    var clientBytes = 0
    /// Returns the memory by component, and the most that one command may take; 0 if only the settings limit that.
    var memory: @Sendable () -> (usage: MemoryUsage, commandBytesMax: Int)? = { nil }
    /// The number of dropped clients for each reason.
    var droppedClients: [(String, UInt64)] = []
    var waits: [AdmissionWaitTotals] = []
    /// The number of keys that clients wait for.
    var awaitedKeys = 0
    var sentSnapshots: UInt64 = 0
    var bytesToPeers: UInt64 = 0
    /// The end of the last backup in seconds since 1970. Without one, it's the node's start, as in Redis.
    var savedAt: UInt64 = 0
    /// The age of the backup in progress.
    var savingSeconds: UInt64?
    var isSaveFailing = false
  }

  /// The address that the client has reached.
  var localAddress: String { isOnUnixSocket ? clientAddress : standing().address }

  /// Creates facts with default values.
  package init() {}
}

// MARK: - INFO

extension NodeInfoFields {
  typealias Lines = [(String, String)]

  /// Returns the reply to `INFO`. It includes the facts that the node knows, and the ones that client
  /// libraries look for at startup.
  func information(_ sections: [String], _ statistics: ClientStatistics) -> Bytes {
    let wantsAll = sections.contains { $0 == "all" || $0 == "everything" }
    let wantsUsual = sections.isEmpty || sections.contains("default")
    func wants(_ name: String) -> Bool {
      wantsAll || sections.contains(name) || wantsUsual && name != "commandstats" && name != "latencystats"
    }
    let all = owned.map { self.sections(of: $0) } ?? self.sections(statistics, wants)
    return Self.text(of: all.filter { wants($0.0.lowercased()) })
  }

  static func text(of sections: [(String, Lines)]) -> Bytes {
    var text = ByteBuffer()
    func add(_ part: String, then end: StaticString) {
      var part = part
      part.withUTF8 { bytes in
        text.append(upTo: bytes.count + end.utf8CodeUnitCount) {
          $0.append(raw: UnsafeRawBufferPointer(bytes))
          $0.append(text: end)
        }
      }
    }
    for (name, lines) in sections {
      add("", then: text.isEmpty ? "# " : "\r\n# ")
      add(name, then: "\r\n")
      for (field, value) in lines {
        add(field, then: ":")
        add(value, then: "\r\n")
      }
    }
    return text.take()
  }

  private func sections(_ statistics: ClientStatistics, _ wants: (String) -> Bool) -> [(String, Lines)] {
    let (usage, topology, details, standing) = (usage(), topology(), details(), standing())
    return [
      ("Server", server(usage, standing, mode: topology.mode.serverMode)),
      ("Clients", clients(statistics, details)),
      ("Memory", wants("memory") ? memory(usage, details, dataBytes: standing.dataBytes) : []),
      ("Persistence", persistence(details, changes: usage.figures?.changes ?? 0)),
      (
        "Stats",
        counts(statistics, usage) + subscriptions + Self.traffic(statistics, details)
          + Self.refusals(statistics)
      ),
      (
        "Replication",
        ReplicationRole(topology: topology, silenceSeconds: standing.leaderSilenceSeconds).lines
      ),
      ("CPU", Self.processor(usage)),
      ("Modules", Self.modules),
      ("Commandstats", wants("commandstats") ? Self.calls(statistics.byCommand) : []),
      ("Errorstats", Self.errors(statistics.byCommand)),
      ("Latencystats", wants("latencystats") ? Self.latencies(statistics.byCommand) : []),
      ("Cluster", [("cluster_enabled", topology.mode == .cluster ? "1" : "0")]),
      ("Raft", standing.lines + Self.overload(details)),
      ("Keyspace", wants("keyspace") ? databases(usage) : []),
    ]
  }

  static var modules: Lines {
    let (name, version) = CommandTable.documentModule
    return [("module", "name=\(name),ver=\(version),api=1,filters=0,usedby=[],using=[],options=[]")]
  }

  private static func overload(_ details: Details) -> Lines {
    let drops: Lines = details.droppedClients.map { ("raft_dropped_clients_\($0.0)", "\($0.1)") }
    let waits: Lines = details.waits.map {
      (
        "raft_waiting_\($0.reason.rawValue)",
        "requests=\($0.waiting),msec=\($0.milliseconds),rejected=\($0.rejected)"
      )
    }
    return drops + waits
  }

  func server(_ usage: NodeUsage, _ standing: Standing, mode: String) -> Lines {
    let port = standing.address.split(separator: ":").last.map(String.init) ?? "0"
    return [
      ("redis_version", CommandTable.redisVersion(atLevel: level)), ("redis_mode", mode),
      ("os", "Linux"),
      ("arch_bits", "64"),
    ] + (usage.process.map { [("process_id", "\($0.id)")] } ?? []) + [
      ("run_id", standing.id), ("tcp_port", port), ("server_time_usec", "\(wallMicroseconds)"),
      ("uptime_in_seconds", "\(uptimeSeconds)"), ("uptime_in_days", "\(uptimeSeconds / 86_400)"),
      ("server_name", "raftnode"),
    ]
  }

  private func clients(_ statistics: ClientStatistics, _ details: Details) -> Lines {
    [
      ("connected_clients", "\(statistics.connected)"), ("maxclients", "\(clientsMax)"),
      ("blocked_clients", "\(waitingClients)"), ("tracking_clients", "\(tracked.clients)"),
      ("pubsub_clients", "\(channels?.clientCount ?? 0)"), ("total_blocking_keys", "\(details.awaitedKeys)"),
    ]
  }

  /// Returns the memory section. `used_memory` is the value that `maxmemory` limits. Both are those of the selected namespace if it
  /// has its own limit, because libraries compare them.
  private func memory(_ usage: NodeUsage, _ details: Details, dataBytes: Int) -> Lines {
    let size = Self.size
    let (resident, peak) = (usage.process?.residentBytes, max(details.peakDataBytes, dataBytes))
    let ownBytes = own.isEmpty ? nil : usage.figures?.record(of: namespace)?.usage.bytes
    let usedBytes = (own.bytesMax == nil ? nil : ownBytes) ?? dataBytes
    var lines =
      size("used_memory", usedBytes) + size("used_memory_rss", resident) + size("used_memory_peak", peak)
    lines.append(("used_memory_peak_perc", Self.ratio(100 * dataBytes, peak) + "%"))
    lines.append(("used_memory_dataset", "\(usedBytes)"))
    lines +=
      size("total_system_memory", MemoryLimit.machineBytes)
      + size("maxmemory", own.bytesMax ?? dataBytesMax ?? 0)
    lines.append(("maxmemory_policy", (own.policy ?? usage.figures?.settings.policy ?? .noEviction).name))
    if let ownBytes {
      lines += [
        ("raft_namespace_used_memory", "\(ownBytes)"), ("raft_cluster_used_memory", "\(dataBytes)"),
        ("raft_cluster_maxmemory", "\(dataBytesMax ?? 0)"),
      ]
    }
    if let resident {
      lines.append(("mem_fragmentation_ratio", Self.ratio(resident, dataBytes)))
      lines.append(("mem_fragmentation_bytes", "\(resident - dataBytes)"))
    }
    lines += [("mem_clients_normal", "\(details.clientBytes)"), ("active_defrag_running", "0")]
    guard let (parts, commandBytesMax) = details.memory() else { return lines }
    lines += [
      ("raft_memory_limit", "\(parts.limit ?? 0)"), ("raft_command_memory_limit", "\(commandBytesMax)"),
    ]
    return lines + parts.components.map { ("raft_mem_\($0.0)", "\($0.1)") }
  }

  /// Returns the section in which a scheduled backup is a save, and the log is the append-only file. A node never rewrites
  /// its log, and stops if it can't write it.
  func persistence(_ details: Details, changes: UInt64) -> Lines {
    // Libraries ask again after this time.
    let loading = isLoading ? [("loading", "1"), ("loading_eta_seconds", "1")] : [("loading", "0")]
    return loading + [
      ("async_loading", "0"),
      ("rdb_changes_since_last_save", "\(changes)"),
      ("rdb_bgsave_in_progress", details.savingSeconds == nil ? "0" : "1"),
      ("rdb_last_save_time", "\(details.savedAt)"),
      ("rdb_last_bgsave_status", details.isSaveFailing ? "err" : "ok"),
      ("rdb_current_bgsave_time_sec", details.savingSeconds?.description ?? "-1"),
      ("aof_enabled", isDurable ? "1" : "0"), ("aof_rewrite_in_progress", "0"),
      ("aof_rewrite_scheduled", "0"),
      ("aof_last_rewrite_time_sec", "-1"), ("aof_current_rewrite_time_sec", "-1"),
      ("aof_last_bgrewrite_status", "ok"), ("aof_last_write_status", "ok"),
    ]
  }

  private static func traffic(_ statistics: ClientStatistics, _ details: Details) -> Lines {
    [
      ("instantaneous_input_kbps", ratio(Int(clamping: statistics.bytesPerSecond.received), 1_024)),
      ("instantaneous_output_kbps", ratio(Int(clamping: statistics.bytesPerSecond.sent), 1_024)),
      ("total_net_repl_output_bytes", "\(details.bytesToPeers)"), ("sync_full", "\(details.sentSnapshots)"),
    ]
  }

  private static func refusals(_ statistics: ClientStatistics) -> Lines {
    let reasons = [("auth", "auth"), ("cmd", "command"), ("key", "key"), ("channel", "channel")]
    return [("evicted_clients", "\(statistics.evictedClients)")]
      + reasons.map { ("acl_access_denied_\($0.0)", "\(statistics.denials.totals[$0.1] ?? 0)") }
  }

  static func size(_ name: String, _ bytes: Int?) -> Lines {
    bytes.map { [(name, "\($0)"), ("\(name)_human", text(bytes: $0))] } ?? []
  }

  /// Returns a quotient with two decimals; 0 if there is none.
  private static func ratio(_ part: Int, _ whole: Int) -> String {
    let hundredths = whole > 0 ? Int((Double(part) * 100 / Double(whole)).rounded()) : 0
    return "\(hundredths / 100).\("\(100 + hundredths % 100)".dropFirst())"
  }

  /// Returns a size such as `512B` or `1.50M`.
  static func text(bytes: Int) -> String {
    guard let power = (1...5).last(where: { bytes >> (10 * $0) > 0 }) else { return "\(bytes)B" }
    return "\(ratio(bytes, 1 << (10 * power)))\(Array("KMGTP")[power - 1])"
  }

  private func counts(_ statistics: ClientStatistics, _ usage: NodeUsage) -> Lines {
    var lines = [
      ("total_connections_received", "\(statistics.connections)"),
      ("total_commands_processed", "\(statistics.commands)"),
      ("instantaneous_ops_per_sec", "\(usage.commandsPerSecond)"),
      ("total_net_input_bytes", "\(statistics.byCommand.receivedBytes)"),
      ("total_net_output_bytes", "\(statistics.byCommand.sentBytes)"),
      ("rejected_connections", "\(statistics.rejectedConnections)"),
      ("total_error_replies", "\(statistics.byCommand.errorCount)"),
    ]
    if let expired = usage.figures?.expired {
      // After receiving a snapshot, a node counts from zero again.
      lines.append(("expired_keys", "\(expired - min(expired, statistics.expiredBefore))"))
    }
    let evictsApart = own.bytesMax != nil || own.policy != nil
    let evicted = evictsApart ? usage.figures?.activity[namespace].evicted : usage.figures?.evicted
    return lines + [
      ("evicted_keys", "\(evicted ?? 0)"), ("keyspace_hits", "\(statistics.hits)"),
      ("keyspace_misses", "\(statistics.misses)"), ("latest_fork_usec", "0"), ("total_forks", "0"),
    ]
  }

  private var subscriptions: Lines {
    guard let channels else { return [] }
    return Self.subscriptions(channels) + [
      ("tracking_total_keys", "\(tracked.keys)"), ("tracking_total_prefixes", "\(tracked.prefixes)"),
    ]
  }

  static func subscriptions(_ channels: PubSubRegistry) -> Lines {
    [
      ("pubsub_channels", "\(channels.nameCount(.plain))"), ("pubsub_patterns", "\(channels.patternCount)"),
      ("pubsubshard_channels", "\(channels.nameCount(.shard))"),
    ]
  }

  static func calls(_ counts: CommandCounts) -> Lines {
    counts.commands.map { command in
      let nanoseconds = command.durations.nanoseconds
      let hundredths = nanoseconds / max(command.calls, 1) / 10
      let each = "\(hundredths / 100).\("\(100 + hundredths % 100)".dropFirst())"
      return (
        "cmdstat_\(command.name)",
        "calls=\(command.calls),usec=\(nanoseconds / 1_000),usec_per_call=\(each),"
          + "rejected_calls=\(command.rejected),failed_calls=\(command.failed)"
      )
    }
  }

  static func latencies(_ counts: CommandCounts) -> Lines {
    let parts = [("p50", 0.5), ("p99", 0.99), ("p99.9", 0.999)]
    return counts.commands.filter { $0.durations.count > 0 }.map { command in
      let values = parts.map { "\($0.0)=\(command.durations.quantile($0.1) ?? 0).000" }
      return ("latency_percentiles_usec_\(command.name)", values.joined(separator: ","))
    }
  }

  static func errors(_ counts: CommandCounts) -> Lines {
    counts.errors.sorted { $0.key < $1.key }.map { ("errorstat_\($0.key)", "count=\($0.value)") }
  }

  private static func processor(_ usage: NodeUsage) -> Lines {
    guard let process = usage.process else { return [] }
    func seconds(_ microseconds: UInt64) -> String {
      "\(microseconds / 1_000_000).\("\(1_000_000 + microseconds % 1_000_000)".dropFirst())"
    }
    return [
      ("used_cpu_sys", seconds(process.systemMicroseconds)),
      ("used_cpu_user", seconds(process.userMicroseconds)),
      // A node starts no processes.
      ("used_cpu_sys_children", seconds(0)), ("used_cpu_user_children", seconds(0)),
    ]
  }

  private func databases(_ usage: NodeUsage) -> Lines {
    let databases = usage.figures?.databases ?? []
    let expiring = databases.reduce(0) { $0 + $1.expiring }
    let averages = expiring > 0 ? lifetimes(expiring) : []
    return databases.map { database in
      let left = database.expiring > 0 && database.number < averages.count ? averages[database.number] : 0
      return ("db\(database.number)", "keys=\(database.keys),expires=\(database.expiring),avg_ttl=\(left)")
    }
  }
}
