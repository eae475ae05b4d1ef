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
    // The data doesn't record when a key was last read.
    case "IDLETIME": return .integer(0)
    default:
      throw CommandError(
        "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when "
          + "switching between policies at runtime LRU and LFU data will take some time to adjust.")
    }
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
