import RaftCore

/// MEMORY, which estimates the size of a key.
enum MemoryCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "memory", -2, "",
      subcommands: [
        CommandInfo("memory|usage", -3, "readonly", keys: KeyPositions(first: 2, last: 2, step: 1)),
        CommandInfo("memory|doctor", 2, ""), CommandInfo("memory|purge", 2, ""),
      ], run: memory)
  ]

  /// The memory that a record takes in addition to its bytes.
  private static func recordBytes(by rules: Rules) -> Int { rules.packsCollections ? 16 : 72 }

  private static func memory(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let info = call.info.part(for: call.arguments)
    guard info !== call.info else {
      throw CommandError(CommandTable.unknownSubcommand(call[1], of: call.info))
    }
    guard info.accepts(argumentCount: call.count) else { throw .arity(info.name) }
    switch call.option(1) {
    case "DOCTOR": return .verbatim(format: "txt", text: Bytes("See /metrics, and raftnode status.\n".utf8))
    case "PURGE": return .ok
    default: break
    }
    var samples: Int64 = 5
    if call.count > 3 {
      guard call.count == 5, call.option(3) == "SAMPLES" else { throw .syntax }
      samples = try call.integer(4)
      guard samples >= 0 else { throw .syntax }
    }
    guard let (header, count) = try store.measure(namespace: call.namespace, key: call[2]) else {
      return .null
    }
    let recordBytes = recordBytes(by: call.rules)
    let own = recordBytes + call[2].count + header.length + count
    guard header.kind.isCollection,
      let collection = try store.collection(header.kind, call[2], in: call.namespace), collection.id != 0
    else { return .integer(Int64(own)) }
    // A sample of the members is used to estimate the total. With 0, all members count.
    var (seen, bytes) = (0, 0)
    let copies = header.kind == .sortedSet ? 2 : 1
    // An entry of a page takes a few bytes beyond its content. One long member doesn't make the others loose.
    let hasBuckets = collection.hasBuckets && collection.buckets.looseCount <= collection.count / 2
    let paged = (collection.hasTree ? 1 : 0) + (hasBuckets ? 1 : 0)
    let overhead = (copies - paged) * (recordBytes + collection.restOffset) + 4 * paged
    try store.visit(collection.mainSection, of: collection) { rest, value in
      (seen, bytes) = (seen + 1, bytes + overhead + copies * (rest.count + value.count))
      return samples == 0 || seen < Int(samples)
    }
    // A snapshot from an untrusted source can claim any number of members.
    let (total, isTooMuch) = (bytes / max(seen, 1)).multipliedReportingOverflow(by: collection.count)
    return .integer(
      isTooMuch ? .max : Int64(clamping: UInt64(own - collection.tree.page.count) + UInt64(total)))
  }
}
