import RaftCore

/// The limits of version 0.2 for the commands of one log entry, which its entries still run under.
///
/// A command always runs to its end. The one that uses up the budget is the last one that runs.
struct LegacyByteBudget {
  /// The budget for reading long values and for storing values, in bytes.
  private static let bytesMax = 256 << 20
  /// The size up to which reading a value is free, in bytes.
  private static let shortBytes = 64 << 10
  private static let answerBytesMax = 8 << 20
  /// The commands that pay for the whole values of their keys.
  private static let readingWholeValues: Set<Substring> = Set(
    """
    append bf.add bf.exists bf.info bf.madd bf.mexists bf.reserve bitcount bitpos copy getbit getrange pfadd
    pfcount pfmerge rename renamenx setbit setrange strlen substr
    """.split { $0.isWhitespace })

  private var spent = 0
  private var answerBytesLeft = answerBytesMax

  /// Runs a command, unless the earlier ones have used up the budget. If its answer doesn't fit, its changes
  /// remain.
  mutating func execute(_ request: Words, namespace: Bytes, on keyspace: inout Keyspace) -> Reply {
    guard spent < Self.bytesMax else {
      return .error(
        "ERR not done: what was sent together with it has read and written more than \(Self.bytesMax) bytes")
    }
    spent += Self.bytesRead(by: request, in: namespace, on: &keyspace)
    keyspace.storedBytes = 0
    let reply = CommandInterpreter.execute(request, namespace: namespace, on: &keyspace)
    spent += keyspace.storedBytes
    let bytes = reply.bytes
    guard bytes <= answerBytesLeft else {
      return .error(
        "ERR done, but what was answered together would have more than \(Self.answerBytesMax) bytes")
    }
    answerBytesLeft -= bytes
    return reply
  }

  private static func bytesRead(by request: Words, in namespace: Bytes, on keyspace: inout Keyspace) -> Int {
    guard let info = CommandTable.command(of: request), readingWholeValues.contains(info.name[...])
    else { return 0 }
    var sum = 0
    for index in info.keyIndices(argumentCount: request.count) {
      guard let found = try? keyspace.measure(namespace: namespace, key: request[index]) else {
        continue
      }
      let bytes = found.header.length + found.count
      if bytes > shortBytes { sum += bytes }
    }
    return sum
  }
}
