/// The syntax and the purpose of each subcommand, for HELP and COMMAND DOCS.
package enum SubcommandHelp {
  /// Returns the syntax after the name of a subcommand, and its purpose.
  package static func synopsis(of part: CommandInfo) -> (syntax: Substring, summary: Substring)? {
    part.isHelp ? ("", "Lists the subcommands") : synopses[part.name]
  }

  /// Returns the reply to the subcommand HELP of a command.
  package static func reply(for info: CommandInfo) -> Reply { reply(for: info, by: .latest) }

  private static func reply(for info: CommandInfo, by rules: Rules) -> Reply {
    var lines = ["\(info.name.uppercased()) has these subcommands. Brackets are optional, and + repeats."]
    for part in info.subcommands where rules.knows(commandOf: part.level) {
      guard let (syntax, summary) = synopsis(of: part) else { continue }
      let purpose = (rules.isolatesNamespaces ? nil : LegacyHelp.summary(of: part.name)) ?? summary
      lines += ["\(part.name.dropFirst(info.name.count + 1).uppercased())\(syntax)", "    \(purpose)."]
    }
    return .array(lines.map { .status($0) })
  }

  /// Returns the definition of HELP, which is in the category that all other subcommands are about.
  static func definition(for parent: String, beside others: [CommandInfo]) -> CommandInfo {
    let subject = ["keyspace", "stream", "scripting", "connection", "json"].first { category in
      others.allSatisfy { $0.categories.contains(category) }
    }
    return CommandInfo(
      "\(parent)|help", 2, "loading stale" + (subject.map { " @\($0)" } ?? ""),
      isConnection: others.contains { $0.isConnection })
  }

  /// Returns an implementation that answers HELP, and passes all other subcommands to `body`.
  static func added(to body: @escaping CommandInfo.Body) -> CommandInfo.Body {
    { call, store throws(CommandError) in
      guard call.arguments.has("HELP", at: 1) else { return try body(call, &store) }
      let help = call.info.part(for: call.arguments)
      guard call.rules.knows(commandOf: help.level) else {
        throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
      }
      guard help.accepts(argumentCount: call.count) else { throw .arity(help.name) }
      guard call.rules.hasOwnHelp else { return .array(LegacyHelp.lines.map { .status($0) }) }
      let count = call.info.subcommands.count { call.rules.knows(commandOf: $0.level) }
      try store.meter.charge(WorkMeter.lookupUnits * count)
      return reply(for: call.info, by: call.rules)
    }
  }

  private static let synopses: [String: (syntax: Substring, summary: Substring)] = {
    var all: [String: (syntax: Substring, summary: Substring)] = [:]
    var parent: Substring = ""
    for line in (logged + "\n" + local).split(separator: "\n") {
      let halves = line.split(separator: ":", maxSplits: 1)
      guard halves.count == 2 else {
        parent = line
        continue
      }
      let names = halves[0].prefix { $0 != " " }
      for name in names.split(separator: ",") {
        all["\(parent)|\(name)"] = (halves[0].dropFirst(names.count), halves[1].dropFirst())
      }
    }
    return all
  }()

  /// A script can store these texts, so a change to them needs a switch in ``Rules``.
  private static let logged = """
    function
    delete library: Removes a library
    flush [ASYNC|SYNC]: Removes all libraries
    kill: Fails, because work-limit ends long functions
    list [LIBRARYNAME pattern] [WITHCODE]: Describes the libraries
    load [REPLACE] code: Stores a library on all nodes
    stats: Counts the libraries and their functions
    json.debug
    memory key [path]: Measures the text of values in a document
    memory
    doctor: Says where a node reports its memory
    purge: Does nothing
    usage key [SAMPLES count]: Estimates the bytes of a key with its value
    object
    encoding key: Names the form of the value, such as int, listpack or hashtable
    freq key: Gives the logarithmic count of a key's uses, under an LFU policy
    idletime key: Gives the seconds since a key's last use under an LRU policy, and otherwise 0
    refcount key: Gives 2147483647 for the integers from 0 to 9999, and 1 for any other value
    script
    exists sha1+: Tests for stored scripts
    flush [ASYNC|SYNC]: Removes all stored scripts
    kill: Fails, because work-limit ends long scripts
    load script: Stores a script on all nodes, and replies with its digest
    show sha1: Reads a stored script
    xgroup
    create key group (id|$) [MKSTREAM] [ENTRIESREAD count]: Adds a group that reads after an ID
    createconsumer key group consumer: Adds a consumer
    delconsumer key group consumer: Removes a consumer with its pending entries
    destroy key group: Removes a group
    setid key group (id|$) [ENTRIESREAD count]: Lets a group read on after another ID
    xinfo
    consumers key group: Describes the consumers of a group
    groups key: Describes the groups of a stream
    stream key [FULL [COUNT count]]: Describes a stream
    """

  private static let local = """
    acl
    cat [category]: Lists the categories, or the commands of one
    deluser user+: Removes users from the cluster
    dryrun user command [argument+]: Tests whether a user may send a command
    genpass [bits]: Makes up a password
    getuser user: Describes a user
    list: Describes all users as rules
    load,save: Fails, because the users are kept with the data
    log [count|RESET]: Shows or forgets what this node has denied
    setuser user [rule+]: Adds or changes a user of the cluster
    users: Names all users
    whoami: Names the user of this connection
    client
    caching (YES|NO): Says whether the client keeps the next reply
    getname: Reads the name of this connection
    getredir: Names the connection that gets the invalidations
    id: Reads the number of this connection
    info: Describes this connection
    kill (address|[ID id] [TYPE (NORMAL|MASTER|REPLICA|SLAVE|PUBSUB)] [USER user] [ADDR address] [LADDR address] [MAXAGE seconds] [NAMESPACE name] [SKIPME (YES|NO)]): Ends connections of this node
    list [TYPE (NORMAL|MASTER|REPLICA|SLAVE|PUBSUB)|NAMESPACE name|ID id+]: Describes the connections of this node
    no-evict,no-touch (ON|OFF): Does nothing
    reply (ON|OFF|SKIP): Chooses whether commands get replies
    setinfo (LIB-NAME name|LIB-VER version): Notes the client's library
    setname name: Names this connection
    tracking (ON|OFF) [REDIRECT id] [BCAST] [PREFIX prefix]+ [OPTIN|OPTOUT] [NOLOOP]: Asks for invalidations of cached keys
    trackinginfo: Reads the options of TRACKING
    unblock id [TIMEOUT|ERROR]: Ends the wait of a connection of this node
    cluster
    info: Says whether the shard has a leader
    keyslot name: Computes the slot of a key
    myid: Reads the ID of this node
    myshardid: Reads the ID of the only shard
    nodes: Describes each member in a line
    replicas,slaves id: Describes the followers of the leader
    shards,slots: Lists the members as one shard with all slots
    command
    count: Counts the commands
    docs [command+]: Shows the syntax and the purpose of commands
    getkeys command [argument+]: Finds the keys in a request
    getkeysandflags command [argument+]: Finds the keys in a request, and what it does with each
    info [command+]: Shows the properties of commands, and where their keys are
    list [FILTERBY (PATTERN pattern|ACLCAT category|MODULE module)]: Names commands and subcommands
    config
    get pattern+: Reads settings
    resetstat: Restarts the counts of this node
    rewrite: Fails, because a node never writes its options
    set (setting value)+: Changes settings
    latency
    doctor: Says where a node reports its latency
    histogram [command+]: Reports nothing
    history event: Reports nothing
    latest: Reports nothing
    reset [event+]: Does nothing
    module
    list: Names the module of Redis whose commands are built in
    pubsub
    channels [pattern]: Lists the channels that have subscribers
    numpat: Counts the patterns that have subscribers
    numsub [channel+]: Counts the subscribers of channels
    shardchannels [pattern]: Lists the shard channels that have subscribers
    shardnumsub [channel+]: Counts the subscribers of shard channels
    sentinel
    get-master-addr-by-name,get-primary-addr-by-name name: Reads the address of the leader
    master,primary name: Describes the leader
    masters,primaries: Lists the leader as the only master
    myid: Reads the ID of this node
    replicas,slaves name: Describes the nodes that count as replicas
    sentinels name: Describes the other nodes
    slowlog
    get [count]: Shows the latest slow requests of this node
    len: Counts the slow requests that this node remembers
    reset: Forgets the slow requests
    """
}

extension CommandInfo {
  /// Whether it's the subcommand HELP.
  package var isHelp: Bool { name.hasSuffix("|help") }
}
