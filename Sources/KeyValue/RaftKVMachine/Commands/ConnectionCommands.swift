/// The commands that a connection answers itself. They are in the table because users' rules and scripts name them.
enum ConnectionCommands {
  static let all: [CommandInfo] = [
    connection("ping", -1, "fast @connection"),
    connection("echo", 2, "loading stale fast @connection"),
    connection("quit", -1, "noscript loading stale fast no_auth allow_busy @connection"),
    connection("reset", 1, "noscript loading stale fast no_auth allow_busy @connection"),
    connection("hello", -1, "noscript loading stale fast no_auth allow_busy @connection"),
    connection("auth", -2, "noscript loading stale fast no_auth allow_busy @connection"),
    connection("select", 2, "loading stale fast @connection"),
    connection("client", -2, "", subcommands: clientCommands),
    connection(
      "command", -1, "loading stale @connection",
      subcommands: parts(
        of: "command", "count docs+ getkeys.+ getkeysandflags.+ info+ list+", "loading stale @connection")),
    connection(
      "config", -2, "",
      subcommands: parts(of: "config", "get.+ resetstat rewrite set..+", "admin noscript loading stale")),
    connection("acl", -2, "", subcommands: userCommands),
    connection("info", -1, "loading stale @dangerous"),
    connection(
      "latency", -2, "",
      subcommands: parts(
        of: "latency", "doctor histogram+ history. latest reset+", "admin noscript loading stale")),
    connection(
      "slowlog", -2, "", subcommands: parts(of: "slowlog", "get+ len reset", "admin loading stale")),
    connection("module", -2, "", subcommands: parts(of: "module", "list", "admin noscript")),
    connection("time", 1, "loading stale fast"),
    connection("multi", 1, "noscript loading stale fast allow_busy @transaction"),
    connection("exec", 1, "noscript loading stale skip_slowlog @transaction"),
    connection("discard", 1, "noscript loading stale fast allow_busy @transaction"),
    connection("watch", -2, "noscript loading stale fast allow_busy @transaction", keys: .all),
    connection("unwatch", 1, "noscript loading stale fast allow_busy @transaction"),
    connection("subscribe", -2, "pubsub noscript loading stale"),
    connection("unsubscribe", -1, "pubsub noscript loading stale"),
    connection("psubscribe", -2, "pubsub noscript loading stale"),
    connection("punsubscribe", -1, "pubsub noscript loading stale"),
    connection("ssubscribe", -2, "pubsub noscript loading stale"),
    connection("sunsubscribe", -1, "pubsub noscript loading stale"),
    connection(
      "pubsub", -2, "",
      subcommands: parts(
        of: "pubsub", "channels+ numpat numsub+ shardchannels+ shardnumsub+", "pubsub loading stale @pubsub")),
    connection("wait", 3, "@connection"),
    connection("waitaof", 4, "@connection"),
    // Libraries send these to find a node, so every user that may connect has the permission for them.
    connection("cluster", -2, "", subcommands: clusterCommands),
    connection("sentinel", -2, "noscript", subcommands: sentinelCommands),
    connection("role", 1, "noscript loading stale fast @connection"),
    connection("asking", 1, "fast @connection"),
    connection("monitor", 1, "admin noscript loading stale"),
    connection("replicaof", 3, "admin noscript stale no_async_loading"),
    connection("slaveof", 3, "admin noscript stale no_async_loading"),
    connection("sync", 1, "admin noscript no_async_loading no_multi"),
    connection("replconf", -1, "admin noscript loading stale allow_busy"),
    connection("save", 1, "admin noscript no_async_loading no_multi"),
    connection("bgsave", -1, "admin noscript no_async_loading"),
    connection("lastsave", 1, "loading stale fast @admin @dangerous"),
    connection("namespaces", 1, "readonly @keyspace"),
    connection("readonly", 1, "loading stale fast @connection"),
    connection("readwrite", 1, "loading stale fast @connection"),
  ]

  private static let clientCommands =
    parts(
      of: "client",
      "caching. getname getredir id info no-touch. reply. setinfo.. setname. tracking.+ trackinginfo",
      "noscript loading stale @connection")
    + parts(of: "client", "kill.+ list+ no-evict. unblock.+", "admin noscript loading stale @connection")

  private static let clusterCommands =
    parts(of: "cluster", "info keyslot. myid myshardid nodes replicas. slaves.", "stale @connection")
    + parts(of: "cluster", "shards slots", "loading stale @connection")

  private static let sentinelCommands = parts(
    of: "sentinel",
    "get-master-addr-by-name. get-primary-addr-by-name. master. masters myid primaries primary. replicas. sentinels. slaves.",
    "noscript loading stale @connection")

  private static let userCommands =
    parts(of: "acl", "cat+ genpass+ whoami", "noscript loading stale")
    + parts(
      of: "acl", "deluser.+ dryrun..+ getuser. list load log+ save setuser.+ users",
      "admin noscript loading stale")

  /// Returns similar subcommands. A name has a dot for each argument that it needs, and `+` if more may follow.
  private static func parts(of parent: String, _ names: String, _ flags: String) -> [CommandInfo] {
    names.split(separator: " ").map { word in
      let (name, count) = (word.prefix { !".+".contains($0) }, 2 + word.count { $0 == "." })
      return connection("\(parent)|\(name)", word.hasSuffix("+") ? -count : count, flags)
    }
  }

  private static func connection(
    _ name: String, _ arity: Int, _ flags: String, keys: KeyPositions = .none,
    subcommands: [CommandInfo] = []
  ) -> CommandInfo {
    CommandInfo(name, arity, flags, keys: keys, isConnection: true, subcommands: subcommands)
  }
}
