import RaftCore
import RaftKVMachine
import RaftProcess
import RaftRDB
import RaftReplica

/// A key-value machine in memory, whose clock stands in 1989, so that nothing expires in it. Counter-example to the
/// real time: a session got one minute yesterday, was then renewed for a week, and is lost.
final class FrozenClockMachine {
  private static let clock: UInt64 = 600_000_000_000
  /// A time before Redis existed. Earlier times in the data count from ``clock``.
  private static let realTimes: UInt64 = 1_200_000_000_000

  private static let tooLarge = "it is too large for \(ImportMemoryLimit.title); run BGREWRITEAOF first"

  private let shift = max(Timestamp.now.sinceEpoch, realTimes) - clock
  private var machine = KeyValueMachine()
  private var revision: UInt64 = 0
  /// The size of the data when the memory was last checked.
  private var checkedBytes = 0
  /// The size of the largest value to dump. It is set once, so that every reading gives the same keys.
  private lazy var dumpBytesMax = max(ImportMemoryLimit.valueBytesMax, 1 << 20)

  /// Runs a command, and returns its error. Throws if the memory is almost full.
  func run(_ change: SourceRedisCommand) throws(RDBError) -> String? {
    // A short command, such as SETRANGE, can add much data.
    if abs(machine.dataBytes - checkedBytes) >= 1 << 20 {
      checkedBytes = machine.dataBytes
      try ImportMemoryLimit.checkRoom()
    }
    if let omission = change.omission { return omission }
    var words = change.words
    let bytes = words.reduce(0) { $0 + $1.count }
    guard ImportMemoryLimit.fits(bytes: bytes) else { return Self.tooLarge }
    // XCLAIM takes no time of delivery that is in the machine's future.
    if change.name == "xclaim",
      let place = words.indices.dropFirst(6).first(where: { change.option($0) == "time" }),
      let time = change.number(place + 1)
    {
      words[place + 1] = Bytes("\(time - min(time, shift))".utf8)
    }
    return apply(words, in: change.database).failure
  }

  func libraries() throws -> [RedisFunctionLibrary] {
    RedisFunctionLibrary.all(in: try apply(RedisFunctionLibrary.listing, in: 0).granted("FUNCTION LIST"))
  }

  /// Passes on the keys of a database, like those of a file.
  func read(_ database: UInt64, where isWanted: (RDBKey) -> Bool, _ take: (RDBEvent) throws -> Void) throws {
    var (cursor, seen) = (ScanReplyPage.start, Set<Int>())
    repeat {
      let page = try ScanReplyPage(ask(ScanReplyPage.request(from: cursor), in: database))
      for key in page.keys(in: database) where isWanted(key) && seen.insert(key.hashValue).inserted {
        try read(key, take)
      }
      cursor = page.cursor
    } while cursor != ScanReplyPage.start
  }

  private func read(_ key: RDBKey, _ take: (RDBEvent) throws -> Void) throws {
    let fits =
      machine.dataBytes <= dumpBytesMax
      || ask(key.command("MEMORY USAGE", [Bytes](command: "SAMPLES 1000")).words, in: key.database).number
        ?? 0 <= dumpBytesMax
    let answer = fits ? ask(key.command("DUMP").words, in: key.database) : .error(Self.tooLarge)
    let expiry = ask(key.command("PEXPIRETIME").words, in: key.database).unsigned
    let value = answer.content.flatMap(DumpedValue.init)
    try take(.key(key, value?.kind ?? .module, expiry: expiry.map(real)))
    if value == nil { try take(.item(.skipped(answer.failure ?? "its type belongs to a Redis module"))) }
    try value?.read { item in
      switch item {
      case .field(let field, let value, let time?): try take(.item(.field(field, value, expiry: real(time))))
      case .pending(let id, let time, let count):
        try take(.item(.pending(id, time: real(time), count: count)))
      default: try take(.item(item))
      }
    }
    try take(.end)
  }

  private func real(_ time: UInt64) -> UInt64 { time < Self.realTimes ? time + shift : time }

  private func apply(_ words: [Bytes], in database: UInt64) -> Reply {
    revision += 1
    let context = ApplyContext(revision: revision, time: Self.clock)
    let outcome = machine.apply(.run([Self.call(words, in: database)]), at: context)
    guard case .replies(let replies) = outcome, let reply = replies.first else {
      return .error("the command could not run on the restored state")
    }
    return reply
  }

  private func ask(_ words: [Bytes], in database: UInt64) -> Reply {
    guard case .replies(let replies) = machine.read(.run([Self.call(words, in: database)])),
      let reply = replies.first
    else { return .error("the key could not be read from the restored state") }
    return reply
  }

  private static func call(_ words: [Bytes], in database: UInt64) -> KeyValueCall {
    let namespace = database == 0 ? NumberedDatabases.first : Bytes(ImportTarget.name(of: database).utf8)
    return KeyValueCall(namespace: namespace, arguments: words)
  }
}
