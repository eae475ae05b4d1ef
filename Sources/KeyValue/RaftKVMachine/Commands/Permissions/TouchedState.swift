/// The state that a command reads or changes. It decides whether the owner of a namespace may run the command.
///
/// A command with key positions touches ``keys``. Any other one must be listed here. Otherwise, owners can't run it, and
/// `OwnerTests` fails.
package enum TouchedState: Sendable {
  /// At most the settings of its own connection.
  case connection
  /// What every client may know about the cluster, and none changes with this command: its members, time and settings.
  case description
  /// Each namespace has its own state of these kinds, which is all that its owners see.
  case keys, channels, scripts, functions, clients, statistics
  /// The users and settings of the cluster. For an owner, these commands reach only those of its namespace.
  case management
  /// Anything else of the cluster, such as its backups, or several namespaces. No rule gives an owner these commands.
  case cluster

  /// Returns the state of a command or a subcommand; nil if it isn't declared.
  init?(of name: String, hasKeys: Bool) {
    let family = String(name.prefix { $0 != "|" }) + "|*"
    guard let state = Self.byName[name] ?? (name.hasSuffix("|help") ? .connection : Self.byName[family])
    else {
      guard hasKeys else { return nil }
      self = .keys
      return
    }
    self = state
  }

  /// A name that ends with `|*` stands for a command with all its subcommands.
  private static let byName: [String: TouchedState] = {
    let lists: [(TouchedState, String)] = [
      (
        .connection,
        "ping echo quit reset hello auth select multi exec discard unwatch asking readonly readwrite"
      ),
      (
        .connection,
        "client client|caching client|getname client|getredir client|id client|info client|no-evict"
      ),
      (.connection, "client|no-touch client|reply client|setinfo client|setname"),
      (.connection, "acl acl|cat acl|genpass acl|whoami config memory memory|doctor memory|purge"),
      (.description, "cluster|* command|* config|get module|* role sentinel|* time wait waitaof"),
      (.keys, "dbsize flushall flushdb keys randomkey scan json.debug object xgroup xinfo"),
      (
        .channels,
        "publish spublish subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe pubsub|*"
      ),
      (.scripts, "eval eval_ro evalsha evalsha_ro script|*"),
      (.functions, "fcall fcall_ro function|*"),
      (.clients, "client|kill client|list client|tracking client|trackinginfo client|unblock monitor"),
      (.statistics, "config|resetstat info latency|* slowlog|*"),
      (.management, "acl|deluser acl|dryrun acl|getuser acl|list acl|setuser acl|users config|set"),
      (.cluster, "acl|load acl|log acl|save"),
      (.cluster, "config|rewrite namespaces save bgsave lastsave replconf replicaof slaveof sync"),
    ]
    let states = lists.flatMap { state, names in names.split(separator: " ").map { (String($0), state) } }
    return Dictionary(uniqueKeysWithValues: states)
  }()
}
