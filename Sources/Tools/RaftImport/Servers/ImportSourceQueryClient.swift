import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftRDB
import RaftSystem
import RaftTransport

/// Asks one Redis about its present state, on an ordinary connection.
final class ImportSourceQueryClient: ImportSourceOrTarget {
  /// A key as it was at one offset of the changes.
  typealias Copy = (key: RDBKey, dump: Bytes?, expiry: UInt64?, offset: UInt64)

  /// A key belongs to another shard of a Redis Cluster, or is on its way there.
  struct Redirection: Error {}

  let source: RedisSourceURL
  /// The changes that the answers must belong to.
  var feed: RedisReplicationStream?
  /// The kind of server: `standalone`, `cluster` or `sentinel`; nil if it doesn't tell.
  private(set) var mode: String?
  private(set) var (isModern, isReplica, tellsSizes) = (true, false, true)
  /// The number of databases, if the source tells it.
  private(set) var databaseCount: UInt64?
  /// The offset of the latest change, as of the latest answer.
  private(set) var offset: UInt64 = 0
  /// A time after which the offset has grown. For a replica, that is a sign of life from its primary.
  private(set) var grewAfter = 0

  private let patience: ImportSourceRetrier
  private var link: RedisConnection?
  private var askedAt = 0
  /// The milliseconds by which the source's clock is ahead.
  private var skew: Int64 = 0

  static let information = [Bytes](command: "INFO replication")

  init(_ source: RedisSourceURL, _ patience: ImportSourceRetrier) throws {
    (self.source, self.patience) = (source, patience)
    let questions = ["INFO server", "CONFIG GET databases", "HELLO 2", "TIME", "MEMORY USAGE key"].map {
      [Bytes](command: $0)
    }
    let answers = try patience.outlast(isKnown: false) { try exchange(questions) }
    mode = answers[0].field("redis_mode") ?? answers[0].field("server_mode") ?? answers[2]["mode"].string
    isModern = answers[0].field("redis_version").flatMap { Int($0.prefix { $0 != "." }) } ?? 7 >= 7
    databaseCount = answers[1].items.last?.string.flatMap { UInt64($0) }
    tellsSizes = answers[4].failure?.hasPrefix("NOPERM") != true
    let time = answers[3].items.compactMap { $0.string.flatMap { UInt32($0) } }.map { Int64($0) }
    if time.count == 2 { skew = time[0] * 1_000 + time[1] / 1_000 - Int64(Timestamp.now.sinceEpoch) }
  }

  /// The source's time, in milliseconds since 1970.
  var now: UInt64 { UInt64(clamping: Int64(Timestamp.now.sinceEpoch) + skew) }

  /// Brings ``offset`` up to date.
  func poll() throws { _ = try ask([]) }

  func run(_ commands: [DatabaseCommand]) throws -> [Reply] {
    var (queue, places) = ([[Bytes]](), [(selection: Int, command: Int)]())
    for (index, command) in commands.enumerated() {
      let selects = index == 0 || commands[index - 1].database != command.database
      if selects { queue.append(Self.selection(command.database)) }
      places.append((selects ? queue.count - 1 : places[index - 1].selection, queue.count))
      queue.append(command.words)
    }
    let answers = try ask(queue)
    return try places.map { try Self.isSelected(answers[$0.selection]) ? answers[$0.command] : .null }
  }

  /// Returns the numbers of keys in those of the databases to import that have any.
  func keyCounts(ofAll: Bool = false) throws -> [(database: UInt64, keys: Int, expiring: Int)] {
    let text = try ask([[Bytes](command: "INFO keyspace")])[0].granted("INFO").string ?? ""
    // A line starts like `db3:keys=20,expires=5`.
    return text.split(whereSeparator: \.isNewline).filter { $0.hasPrefix("db") }.compactMap { line in
      let numbers = line.split { !$0.isNumber }.prefix(3).compactMap { UInt32($0) }
      guard numbers.count == 3, ofAll || source.database ?? UInt64(numbers[0]) == numbers[0] else {
        return nil
      }
      return (UInt64(numbers[0]), Int(numbers[1]), Int(numbers[2]))
    }
  }

  /// Returns the keys of a command that nodes don't know.
  func keys(of change: SourceRedisCommand) throws -> [RDBKey] {
    try ask([[Bytes](command: "COMMAND GETKEYS") + change.words])[0].items.compactMap(\.content)
      .map { RDBKey($0, in: change.database) }
  }

  /// Reads values, each in a transaction with the offset. A Redis Cluster allows only one slot in a transaction.
  func copy(_ keys: [RDBKey]) throws -> [Copy] {
    let (multi, exec) = ([Bytes](command: "MULTI"), [Bytes](command: "EXEC"))
    let all = try ask(
      keys.flatMap {
        [
          Self.selection($0.database), multi, Self.information, expiryRequest(for: $0).words,
          $0.command("DUMP").words, exec,
        ]
      })
    let now = Timestamp.now.sinceEpoch
    return try keys.enumerated().map { index, key in
      let own = Array(all[(6 * index)...].prefix(6))
      let answers = own[5].items
      for answer in own.dropFirst() + answers {
        try answer.granted("a copy of \(key.title)")
      }
      guard answers.count == 3 else {
        throw NodeError.notInTime("the source's copy of \(key.title) is incomplete")
      }
      let dump = try Self.isSelected(own[0]) ? answers[2].content : nil
      return (key, dump, expiry(in: answers[1], now: now), try offset(in: answers[0]))
    }
  }

  /// Throws if the source forbids what following needs, so that this doesn't turn out after a long copy.
  func checkPermissions() throws {
    do { _ = try copy([RDBKey(Bytes("any key".utf8), in: 0)]) } catch is Redirection {}
  }

  /// Returns whether the source runs a command for this user. Unlike other requests, it needs no permission for INFO.
  func allows(_ command: [Bytes]) throws -> Bool {
    try patience.outlast { try exchange([command]) }[0].failure == nil
  }

  /// Sends commands, and makes sure that the answers come from current data.
  func ask(_ commands: [[Bytes]]) throws -> [Reply] {
    try patience.outlast {
      let start = SystemClock.milliseconds
      var answers = try exchange(commands + [Self.information])
      try check(answers.removeLast())
      askedAt = start
      let failures = answers.compactMap(\.failure)
      if failures.contains(where: { $0.hasPrefix("MOVED ") || $0.hasPrefix("ASK ") }) { throw Redirection() }
      return answers
    }
  }

  private func exchange(_ commands: [[Bytes]]) throws -> [Reply] {
    // After an error, the connection may be within an answer or a transaction, so it isn't kept.
    let current = try link.take() ?? source.open(seconds: patience.seconds)
    let answers = try current.ask(all: commands)
    for answer in answers { try ImportSourceRetrier.TransientProblem.check(answer.failure, of: source) }
    link = current
    return answers
  }

  /// Counter-example to trusting any answer: the source has restarted without data, so all keys seem to be only in the
  /// cluster, and are removed.
  private func check(_ state: Reply) throws {
    let latest = try offset(in: state)
    isReplica = state.field("role") != "master"
    guard !isReplica || state.field("master_link_status") == "up" else {
      throw ImportSourceRetrier.TransientProblem(
        description: "the source \(source.endpoint) is a replica that has lost its primary")
    }
    if let feed, state.field("master_replid") != feed.history || latest < feed.offset {
      try feed.reconnect()
      throw ImportSourceRetrier.TransientProblem(
        description: "the address \(source.endpoint) leads to servers with different data")
    }
    // A long reading must not make the source drop its replica.
    try feed?.receive()
    if latest > offset { grewAfter = askedAt }
    offset = latest
  }

  private func offset(in answer: Reply) throws(NodeError) -> UInt64 {
    if let offset = answer.field("master_repl_offset").flatMap({ UInt64($0) }), offset < 1 << 63 {
      return offset
    }
    throw .notInTime(
      "the source \(source.endpoint) doesn't report its replication offset: \(answer.failure ?? "INFO lacks it")"
    )
  }

  private static func selection(_ database: UInt64) -> [Bytes] { [Bytes](command: "SELECT \(database)") }

  /// Returns false if the source has no such database, and so no keys in it.
  private static func isSelected(_ answer: Reply) throws(NodeError) -> Bool {
    guard let failure = answer.failure else { return true }
    if !failure.hasSuffix("out of range"), !failure.hasSuffix("in cluster mode") {
      try answer.granted("SELECT")
    }
    return false
  }
}
