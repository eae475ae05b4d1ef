import RaftCore

/// Metrics in the text format of Prometheus.
///
/// Labels have a bounded number of values, whatever clients do. They never contain keys, users, or client addresses.
package struct PrometheusText: Sendable {
  package enum Kind: String, Sendable {
    case counter
    case gauge
  }

  /// One line with a value.
  package struct Sample: Sendable {
    package let name: String
    package let kind: Kind
    package let labels: [(String, String)]
    package let value: String
  }

  private(set) var text = ""
  /// The values in the text, for other receivers than Prometheus.
  package private(set) var samples: [Sample] = []

  mutating func begin(_ name: String, _ kind: String, _ help: String) {
    text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind)\n"
  }

  mutating func add(_ name: String, _ kind: Kind, _ labels: [(String, String)], _ value: some Numeric) {
    let sample = Sample(name: name, kind: kind, labels: labels, value: "\(value)")
    let list = labels.map { "\($0)=\"\(Self.escaped($1))\"" }.joined(separator: ",")
    text += "\(name)\(labels.isEmpty ? "" : "{\(list)}") \(sample.value)\n"
    samples.append(sample)
  }

  private static func escaped(_ value: String) -> String {
    guard value.utf8.contains(where: { $0 == 0x5C || $0 == 0x22 || $0 == 0x0A }) else { return value }
    return value.unicodeScalars.map { $0 == "\n" ? "\\n" : $0 == "\\" || $0 == "\"" ? "\\\($0)" : String($0) }
      .joined()
  }

  package mutating func write(_ name: String, _ kind: Kind, _ help: String, _ value: (some Numeric)?) {
    guard let value else { return }
    begin(name, kind.rawValue, help)
    add(name, kind, [], value)
  }

  package mutating func write(
    _ name: String, _ kind: Kind, _ help: String, by label: String, _ values: [(String, some Numeric)]
  ) {
    guard !values.isEmpty else { return }
    begin(name, kind.rawValue, help)
    for (word, value) in values { add(name, kind, [(label, word)], value) }
  }

  private mutating func write(_ name: String, _ help: String, _ histogram: DurationHistogram) {
    begin(name, "histogram", help)
    add(histogram, to: name, [])
  }

  mutating func write(
    _ name: String, _ help: String, by label: String, _ histograms: [(String, DurationHistogram)]
  ) {
    guard !histograms.isEmpty else { return }
    begin(name, "histogram", help)
    for (word, histogram) in histograms { add(histogram, to: name, [(label, word)]) }
  }

  private mutating func add(_ histogram: DurationHistogram, to name: String, _ labels: [(String, String)]) {
    var count: UInt64 = 0
    for (limit, more) in zip(DurationHistogram.limits, histogram.counts) {
      count &+= more
      add("\(name)_bucket", .counter, labels + [("le", "\(Double(limit) / 1e6)")], count)
    }
    add("\(name)_bucket", .counter, labels + [("le", "+Inf")], histogram.count)
    add("\(name)_sum", .counter, labels, Double(histogram.nanoseconds) / 1e9)
    add("\(name)_count", .counter, labels, histogram.count)
  }

  // MARK: - Replica

  mutating func write(_ status: NodeStatus, clusterName: String? = nil) {
    write(
      "raftnode_has_leader", .gauge, "Whether the node knows a leader.", status.leaderAddress == nil ? 0 : 1)
    write("raftnode_is_leader", .gauge, "Whether the node leads.", status.role == .leader ? 1 : 0)
    write("raftnode_term", .gauge, "The term of the node.", status.term.rawValue)
    let voters = status.members.count(where: \.isVoter)
    write(
      "raftnode_members", .gauge, "Members of the cluster.", by: "role",
      [("voter", voters), ("learner", status.members.count - voters)])
    write(
      "raftnode_committed_index", .gauge, "The last entry that the node knows to be committed.",
      status.commitIndex.rawValue)
    write(
      "raftnode_applied_index", .gauge, "The last entry that the data of the node reflects.",
      status.appliedIndex.rawValue)
    let others = status.members.filter { $0.id != status.id }
    write(
      "raftnode_peer_reachable", .gauge, "Whether the node hears from a member.", by: "peer",
      others.map { ($0.address, $0.isReachable ? 1 : 0) })
    write(
      "raftnode_peer_lag_entries", .gauge, "Committed entries that a member lacks. Only the leader knows.",
      by: "peer",
      others.compactMap { member in
        // The other nodes only repeat what the leader has sent them.
        member.matchIndex == nil ? nil : member.lag.map { (member.address, $0) }
      })
    let sites = status.sites
    write(
      "raftnode_site_active", .gauge, "1 for the site that votes, and 0 for a standby.", by: "site",
      sites.map { ($0.name, $0.isActive ? 1 : 0) })
    write(
      "raftnode_site_lag_seconds", .gauge, "Time since a majority of a site last had all committed entries.",
      by: "site",
      sites.map { ($0.name, $0.knownLag.map { Double($0) / 1_000 } ?? .infinity) })
    write("raftnode_data_bytes", .gauge, "Size of the data.", status.dataBytes)
    write(
      "raftnode_data_limit_bytes", .gauge, "Size beyond which clients cannot make the data grow.",
      status.dataBytesMax)
    write(
      "raftnode_data_evicts", .gauge, "1 if keys are evicted at the limit, so that no write is rejected.",
      status.evicts == true ? 1 : 0)
    write(
      "raftnode_disk_free_bytes", .gauge, "Free space on the disk of the node.", status.space?.freeBytes)
    write("raftnode_disk_bytes", .gauge, "Size of the disk of the node.", status.space?.bytes)
    // The name alone isn't enough, because both clusters of a split or a failover may have it.
    let cluster = status.clusterID.map { id in (clusterName.map { "\($0)/" } ?? "") + id.description }
    begin("raftnode_build_info", "gauge", "The version of the program, and the cluster of the node.")
    add("raftnode_build_info", .gauge, [("version", status.version), ("raft_cluster", cluster ?? "")], 1)
    write(workIn: status)
  }

  /// Writes the work that waits in the replicated state.
  private mutating func write(workIn status: NodeStatus) {
    let skipped = status.crashedCommands.count(where: \.isSkipped)
    write(
      "raftnode_crashed_commands", .gauge, "Commands that have crashed replicas.", by: "state",
      [("waiting", status.crashedCommands.count - skipped), ("skipped", skipped)])
    write(
      "raftnode_outbox_events", .gauge, "Events in an outbox that are not delivered yet.", by: "name",
      status.outboxes.map { ($0.name, $0.count) })
    write(
      "raftnode_outbox_limit_events", .gauge, "Events from which an outbox rejects commands.", by: "name",
      status.outboxes.map { ($0.name, $0.limit) })
    write("raftnode_timers", .gauge, "Timers that wait in the state machine.", status.timers)
  }

  mutating func write(_ metrics: ReplicaMetrics) {
    write(
      "raftnode_leader_changes_total", .counter, "Leader changes that the node has seen.",
      metrics.leaderChanges
    )
    write(
      "raftnode_proposals_pending", .gauge, "Pending writes of this node.", metrics.pendingWrites)
    write(
      "raftnode_proposals_failed_total", .counter, "Writes that were refused, or whose outcome is unknown.",
      by: "outcome", [("not_executed", metrics.refusedWrites), ("unknown", metrics.unknownWrites)])
    write(
      "raftnode_commit_duration_seconds", "Time from a proposal at this node to its outcome.",
      metrics.writeDurations)
    write(
      "raftnode_read_duration_seconds", "Time that linearizable reads wait until the node can answer them.",
      metrics.readDurations)
    // If the node doesn't wait for a disk, the histogram would only suggest that nothing is slow.
    if metrics.syncDurations.count > 0 {
      write(
        "raftnode_log_sync_duration_seconds", "Time that it takes to make entries durable.",
        metrics.syncDurations)
    }
    write(
      "raftnode_snapshots_installed_total", .counter, "Snapshots that the node has installed.",
      metrics.installedSnapshots)
    write(
      "raftnode_snapshots_sent_total", .counter, "Snapshots sent to members that were too far behind.",
      metrics.sentSnapshots)
    write("raftnode_log_bytes", .gauge, "Commands kept for members that lack them.", metrics.logBytes)
    write(
      "raftnode_database_bytes", .gauge, "Size of the files in the directory of the node.",
      metrics.databaseBytes)
    write(
      "raftnode_loop_delay_seconds", "Lag of the node's event loop.", metrics.loopDelays)
    if let keys = metrics.idempotencyKeys { write(keys, rejected: metrics.rejectedIdempotencyKeys) }
    write(metrics.peers)
    write(metrics.refusedConnections)
    write(
      "raftnode_certificate_expiry_timestamp_seconds", .gauge, "Time at which a certificate expires.",
      by: "use",
      [
        ("node", metrics.certificateExpiry), ("authority", metrics.authorityExpiry),
        ("clients", metrics.clientsCertificateExpiry),
      ]
      .compactMap { use, seconds in seconds.map { (use, $0) } })
  }

  private mutating func write(_ keys: IdempotencyKeyUsage, rejected: UInt64) {
    write("raftnode_idempotency_keys", .gauge, "Idempotency keys that the cluster remembers.", keys.count)
    write(
      "raftnode_idempotency_bytes", .gauge, "Memory of those keys, and of their outcomes.", by: "use",
      [
        ("recent_keys", keys.recentBytes), ("old_keys", keys.bytes - keys.recentBytes),
        ("outcomes", keys.outcomeBytes),
      ])
    write(
      "raftnode_idempotency_limit_bytes", .gauge, "Memory of recent keys from which new ones are rejected.",
      keys.bytesMax)
    write(
      "raftnode_idempotency_rejected_total", .counter, "Writes that were rejected at that limit.", rejected)
  }

  mutating func write(problems: [Problem]) {
    begin(
      "raftnode_problem", "gauge", "Whether the node knows of a problem. raftnode status says what to do.")
    for kind in ProblemKind.allCases {
      let isPresent = problems.contains { $0.code == kind.rawValue }
      guard isPresent || kind.signal == kind else { continue }
      add(
        "raftnode_problem", .gauge, [("code", kind.rawValue), ("severity", kind.severity.rawValue)],
        isPresent ? 1 : 0)
    }
  }

  mutating func write(waits: [AdmissionWaitTotals]) {
    write(
      "raftnode_waiting_requests", .gauge, "Requests that wait for their turn.", by: "reason",
      waits.map { ($0.reason.rawValue, $0.waiting) })
    write(
      "raftnode_waiting_seconds_total", .counter, "Time that requests have waited for their turn.",
      by: "reason",
      waits.map { ($0.reason.rawValue, Double($0.milliseconds) / 1e3) })
    write(
      "raftnode_waiting_rejected_total", .counter,
      "Requests that were rejected instead of getting their turn.",
      by: "reason", waits.map { ($0.reason.rawValue, $0.rejected) })
  }

  /// Writes the results of the checks that compare the members' data.
  mutating func write(_ checks: StateCheckStatus) {
    write(
      "raftnode_data_differs", .gauge, "Whether a verification has found members with different data.",
      checks.difference == nil ? 0 : 1)
    write(
      "raftnode_outvoted", .gauge, "Whether the data of the node differs from the majority's.",
      checks.isOutvoted ? 1 : 0)
    write(
      "raftnode_verify_last_complete_timestamp_seconds", .gauge,
      "Time of the last verification in which every member took part.", (checks.complete?.time ?? 0) / 1_000)
    write(
      "raftnode_verify_interval_seconds", .gauge, "Time between two verifications.",
      checks.intervalMilliseconds / 1_000)
  }

  /// Writes the results of backups. Before the first backup has started, there are none.
  mutating func write(_ report: BackupReport) {
    let (backups, schedule) = (report.state, report.state.schedule ?? report.state.formerSchedule)
    guard schedule != nil || backups.success != nil else { return }
    write(
      "raftnode_backup_scheduled", .gauge, "Whether backups are scheduled, and not paused.",
      backups.schedule == nil || backups.isPaused ? 0 : 1)
    write(
      "raftnode_backup_restorable_from_timestamp_seconds", .gauge, "The first moment that can be restored.",
      (report.restorable?.from ?? 0) / 1_000)
    write(
      "raftnode_backup_restorable_through_timestamp_seconds", .gauge, "The last moment that can be restored.",
      (report.restorable.map { max($0.from, $0.through) } ?? 0) / 1_000)
    write(
      "raftnode_backup_last_success_timestamp_seconds", .gauge,
      "When the last backup of the cluster was complete, whichever node made it.",
      (backups.success?.time ?? 0) / 1_000)
    write(
      "raftnode_backup_failures_total", .counter, "Backups of the cluster that failed.", backups.failures)
    write(
      "raftnode_backup_last_bytes", .gauge, "Size of the last backup.", backups.success?.bytes)
    write(
      "raftnode_backup_interval_seconds", .gauge, "Time between two backups, as it was last scheduled.",
      schedule?.seconds)
  }

}
