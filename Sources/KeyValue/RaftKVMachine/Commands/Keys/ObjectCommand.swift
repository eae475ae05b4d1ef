import RaftCore

/// OBJECT, which describes a value as Redis would store it.
enum ObjectCommand {
  static func object(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let word = call.option(1)
    let name = "object|" + word.lowercased()
    guard let info = call.info.subcommands.first(where: { $0.name == name }) else {
      throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
    }
    guard info.accepts(argumentCount: call.count) else { throw .arity(info.name) }
    let found = try store.value(
      namespace: call.namespace, key: call[2],
      upTo: max(NumberText.longest + 1, StoredCollection.payloadBytes))
    guard let (value, count) = found else { return .null }
    switch word {
    case "ENCODING": return .bulk(encoding(of: value, count: count))
    case "REFCOUNT": return .integer(references(to: value))
    default: return try use(of: value, wantsFrequency: word == "FREQ", call, store)
    }
  }

  /// Answers FREQ and IDLETIME. Each replica knows other uses, so in the log, the replies don't depend on them.
  private static func use(
    of value: StoredValue, wantsFrequency: Bool, _ call: CommandCall, _ store: borrowing Keyspace
  ) throws(CommandError) -> Reply {
    let policy = store.namespaces.settings(at: store.namespaces.slot(of: call.namespace)).policy
    guard wantsFrequency == policy.followsFrequency else {
      let state = wantsFrequency ? "not selected, access frequency" : "selected, idle time"
      throw CommandError(
        "ERR An LFU maxmemory policy is \(state) not tracked. Please note that when "
          + "switching between policies at runtime LRU and LFU data will take some time to adjust.")
    }
    guard policy.followsUse, let use = call.context.use else {
      guard wantsFrequency else { return .integer(0) }
      throw CommandError(
        "ERR OBJECT FREQ differs between nodes, so scripts and transactions that may write can't use it")
    }
    let digest = KeyAccessTable.digest(namespace: call.namespace, key: call[2])
    let known = use.statistics(of: digest, version: value.version, in: store)
    return .integer(Int64(clamping: wantsFrequency ? known.counter : known.idleSeconds))
  }

  private static func encoding(of value: StoredValue, count: Int) -> String {
    let collection = StoredCollection(value, namespace: [], key: [])
    if let packed = collection?.packed, packed.isInUse {
      return packed.isOfIntegers ? "intset" : packed.hasExpiries ? "listpackex" : "listpack"
    }
    switch value.kind {
    case .hash where collection?.isLarge == false, .sortedSet where collection?.isLarge == false:
      return "listpack"
    case .hash: return "hashtable"
    case .sortedSet: return "skiplist"
    case .set:
      return collection?.isLarge == false && collection?.isOfIntegers == true ? "intset" : "hashtable"
    case .list: return "quicklist"
    case .bloomFilter: return "raw"
    case .stream: return "stream"
    case .string, .json: break
    }
    if NumberText.integer(value.payload) != nil { return "int" }
    return count <= 44 ? "embstr" : "raw"
  }

  private static func references(to value: StoredValue) -> Int64 {
    guard value.kind.isString, let number = NumberText.integer(value.payload) else { return 1 }
    return (0..<10_000).contains(number) ? Int64(Int32.max) : 1
  }
}
