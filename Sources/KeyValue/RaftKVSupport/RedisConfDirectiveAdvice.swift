/// What to use instead of the directives of `redis.conf`. Options, files and CONFIG SET take their errors from here.
///
/// Advice depends only on a directive's name, so it can't repeat a password.
package enum RedisConfDirectiveAdvice {
  /// The first match counts. A name that ends with `*` stands for all names that begin like it.
  static let table: [(names: String, advice: String)] = [
    (
      "requirepass",
      "passwords belong to users; once there is an admin, run raftnode user add default --role write, or put that line with "
        + "--password-file FILE into the --provision file"
    ),
    (
      "user aclfile acl-pubsub-default",
      "create users with raftnode user add or ACL SETUSER, or declare them in the --provision file"
    ),
    ("protected-mode", "it is always on; to serve other machines without a login, use --trust NETWORK"),
    (
      "rename-command enable-debug-command enable-module-command enable-protected-configs",
      "to deny a command, use ACL SETUSER NAME -COMMAND"
    ),
    ("masterauth masteruser primaryauth primaryuser", "nodes authenticate each other with --key FILE"),
    (
      "appendonly appendfilename appenddirname aof-* auto-aof-*",
      "a node keeps its data on disk, unless it has --store memory"
    ),
    (
      "appendfsync no-appendfsync-on-rewrite",
      "a node syncs every write, unless it has --no-sync or --store memory"
    ),
    (
      "save dbfilename rdb* stop-writes-on-bgsave-error",
      "a node saves every write by itself; use raftnode backup schedule for backups, and raftnode export for an RDB file"
    ),
    ("dir", "use --volume DIRECTORY"),
    ("bind bind-source-addr port", "use --ip HOST:PORT, and --listen HOST:PORT if the local address differs"),
    ("unixsocket unixsocketperm", "start the node with --unixsocket PATH and --unixsocketperm MODE"),
    (
      "replica-announce* slave-announce-* cluster-announce-* cluster-preferred-endpoint-type",
      "use --client-address HOST:PORT"
    ),
    ("tls-port", "with --key or --certificate, the port of --ip uses TLS; --tls-port adds one for clients"),
    ("tls-cert-file tls-client-cert-file", "use --certificate FILE"),
    ("tls-key-file* tls-client-key-file*", "use --certificate-key FILE, with a key that has no passphrase"),
    ("tls-ca-cert-*", "use --authority FILE"),
    ("tls-auth-clients*", "to require a certificate or a password, run raftnode user remove default"),
    ("tls-*", "with --key or --certificate, all connections use TLS 1.2 or later"),
    (
      "replicaof slaveof",
      "nodes join each other with --peers; to copy the data of a Redis, run raftnode import"
    ),
    ("replica-priority slave-priority", "use --priority; the voter with the highest one leads"),
    ("min-replicas-* min-slaves-*", "remove it; a write always needs a majority of the voters"),
    ("repl-backlog-*", "use --log-bytes-max"),
    ("repl-* replica-* slave-*", "remove it; the nodes of --peers replicate by themselves"),
    ("cluster-enabled", "use --peers, and raftnode config set redis-mode cluster"),
    ("cluster-node-timeout", "use --election-timeout"),
    (
      "cluster-allow-* cluster-compatibility-* cluster-config-file cluster-link-* cluster-migration-* cluster-port "
        + "cluster-replica-* cluster-require-* cluster-slave-* cluster-slot-*",
      "remove it; the nodes of --peers form one shard"
    ),
    ("sentinel", "every node is a sentinel; see --master-name and --sentinel-port"),
    ("daemonize supervised pidfile", "a node stays in the foreground; run it with systemd or in a container"),
    ("shutdown-*", "a node stops gracefully on SIGTERM; see also --safe-stop"),
    ("logfile syslog-*", "a node logs to standard error"),
    ("loglevel", "use --log-level"),
    ("maxclients", "use --max-clients"),
    ("include", "a node reads one --config file, which variables such as RAFTNODE_IP override"),
    ("loadmodule", "there are no modules, but JSON and Bloom filters are built in"),
    (
      "maxmemory maxmemory-policy notify-keyspace-events databases proto-max-bulk-len",
      "it is a setting of the cluster; use config set NAME VALUE, as a raftnode command or in the --provision file"
    ),
    ("timeout", "to drop idle clients, send CONFIG SET timeout to each node; --timeout is for silent peers"),
    ("slowlog-log-slower-than slowlog-max-len", "send it to each node with CONFIG SET"),
    ("lua-time-limit busy-reply-threshold", "use --work-limit"),
    ("client-query-buffer-limit", "use --value-bytes-max"),
    (
      "client-output-buffer-limit maxmemory-clients tracking-table-max-keys",
      "remove it; all clients share one limit, which follows from the node's memory"
    ),
    ("latency-*", "remove it; /metrics has the latencies"),
    (
      "acllog-max-len active* always-show-logo aof_rewrite_cpulist array-* bgsave* bio* crash-* disable-thp dynamic-hz "
        + "hash-max-* hide-user-data-from-log hll-* hz ignore-warnings io-threads* jemalloc-* key-memory-histograms "
        + "lazyfree-* lfu-* list-compress-depth list-max-* locale-collate lookahead max-new-* maxmemory-eviction-tenacity "
        + "maxmemory-samples oom-score-* proc-title-template propagation-error-behavior sanitize-dump-payload "
        + "server-cpulist server_cpulist set-max-* set-proc-title slowlog-entry-* socket-mark-id stream-* tcp-* vset-* zset-max-*",
      "remove it; a node has no such tuning"
    ),
  ]

  /// Returns the advice for a directive, in any case; nil if Redis has no such directive.
  package static func advice(for name: String) -> String? {
    let name = name.lowercased()
    return table.first { row in
      row.names.split(separator: " ").contains {
        $0.hasSuffix("*") ? name.hasPrefix($0.dropLast()) : name == $0
      }
    }?.advice
  }

  /// Returns the error for a directive; nil if Redis has no such directive.
  package static func refusal(of name: String) -> String? {
    advice(for: name).map { "'\(name)' is a Redis directive: \($0)" }
  }

  /// Returns one error for all directives among these names, so that a whole `redis.conf` takes one attempt. Those with the
  /// same advice share a line.
  package static func refusal(ofAll names: [String]) -> String? {
    var lines: [(names: [String], advice: String)] = []
    for name in names {
      guard let advice = advice(for: name) else { continue }
      if let index = lines.firstIndex(where: { $0.advice == advice }) {
        if !lines[index].names.contains(name) { lines[index].names.append(name) }
      } else {
        lines.append(([name], advice))
      }
    }
    guard lines.reduce(0, { $0 + $1.names.count }) > 1 else {
      return lines.first.flatMap { refusal(of: $0.names[0]) }
    }
    return "these are Redis directives:"
      + lines.map { "\n  \($0.names.joined(separator: ", ")): \($0.advice)" }.joined()
  }
}
