import RaftCore
import RaftKVClient
import RaftOperator
import RaftRDB
import RaftReplica
import RaftSystem

/// The node that receives an import, over several pipelined connections. A node runs one group of a connection's
/// commands at a time, so with only one it would be idle while it waits for the disks.
final class ImportTarget: ImportSourceOrTarget {
  /// The owner of an answer.
  private enum ReplyOwner {
    case key(RDBKey)
    /// Strings that were sent as one MSET.
    case strings([Pair])
    case dump(Dump)
    case selection
    /// A command of ``run(_:)``.
    case result
  }

  typealias Dump = (key: RDBKey, bytes: Bytes, expiry: UInt64?)
  private typealias Pair = (key: RDBKey, value: Bytes)

  /// One connection, with the commands that it hasn't answered yet.
  private final class PipelinedConnection {
    let link: RedisConnection
    /// The source's database that is selected; nil if none is.
    var database: UInt64?
    var waiting: [ReplyOwner] = []
    var answered = 0
    /// The bytes since the lane's turn began.
    var turnBytes = 0

    init(_ link: RedisConnection, in database: UInt64?) { (self.link, self.database) = (link, database) }

    var waitingCount: Int { waiting.count - answered }
  }

  private static let laneCount = 4
  /// The size of the commands that a lane gets in a row, and of those that may be unsent.
  private static let turnBytes = 256 << 10
  private static let waitingMax = 8_192

  /// Receives each key for which the node has refused a command.
  var refused: (RDBKey, String) -> Void = { _, _ in }
  /// Runs regularly while commands are sent.
  var meanwhile: () throws -> Void = {}
  /// Receives the reason for each wait.
  var announce: (String) -> Void = { _ in }
  /// Whether a database must be empty when it's first used.
  var needsEmptyDatabases = false
  let (isModern, tellsSizes) = (true, true)
  /// Whether the outcome of any command so far is unknown.
  private(set) var wasInterrupted = false

  /// The cluster's number of numbered databases.
  private(set) var databaseCount = NumberedDatabases.count

  /// The namespace that gets one database, and is then the only one that is touched; nil if all databases keep their numbers.
  private(set) var into: String?
  /// The source's database that the operator has chosen. The others are then ignored, and not reported as missing.
  let chosen: UInt64?
  /// Whether the source's libraries become that namespace's own, whoever runs the import.
  var hasPrivateFunctions = false

  private var finder: ImportNodeConnector
  /// The failure that ends the use of the present connections.
  private var interruption: NodeError?
  /// The end of the timeout, after an interruption.
  private var deadline: Int?
  private var lanes: [PipelinedConnection]
  private var turn = 0
  private var kept: [Reply] = []
  /// The strings for the next MSET, and those of a refused one.
  private var (strings, refusedStrings) = ([Pair](), [Pair]())
  /// Whether the node has taken every MSET so far.
  private var joinsStrings = true
  /// Whether the node has taken every RESTORE so far. It needs a right of its own.
  private(set) var takesDumps = true
  private var refusedDumps: [Dump] = []
  /// The answers to SELECT and DBSIZE, for each database so far.
  private var databases: [UInt64: (refusal: String?, wasEmpty: Bool)] = [:]

  init(_ node: NodeConnectionOptions, database: UInt64? = nil, into: String? = nil) throws {
    (finder, chosen, self.into) = (try ImportNodeConnector(node), database, into ?? database?.description)
    lanes = try finder.connect(count: Self.laneCount).map {
      PipelinedConnection($0, in: into == nil && database == nil ? 0 : nil)
    }
    // A user who may not read the settings gets an error.
    let settings = try repeating { try ask(json: [NodeRequest("config")]) }
    if let count = settings.first?["data"]?["databases"]?.string.flatMap({ Int($0) }) {
      databaseCount = count
    }
    if into == nil, let database { self.into = Self.name(of: database, among: databaseCount) }
  }

  /// The source's database that ``into`` gets.
  var firstDatabase: UInt64 { chosen ?? 0 }

  // MARK: - Interruptions

  /// Runs `body`, and runs it again on new connections if the node fails or has no leader. The outcome of the commands
  /// that `body` has sent is then unknown, and nothing sends them again by itself.
  func repeating<Value>(_ body: () throws -> Value) throws -> Value {
    defer { noteProgress() }
    while true {
      do { return try body() } catch let error as NodeError where error == interruption {
        try reconnect(after: error)
      }
    }
  }

  /// Renews the timeout.
  func noteProgress() { deadline = nil }

  private func reconnect(after failure: NodeError) throws {
    if deadline == nil { announce("\(failure)") }
    let end = deadline ?? SystemClock.milliseconds + finder.seconds * 1_000
    (deadline, wasInterrupted, interruption) = (end, true, nil)
    (lanes, kept, strings, refusedStrings, refusedDumps) = ([], [], [], [], [])
    while SystemClock.milliseconds < end {
      RedisConnection.wait(for: [])
      try meanwhile()
      // A read succeeds only if there is a leader, which has settled the entries of the former one.
      guard let links = try? finder.connect(count: Self.laneCount), let answer = try? links[0].ask("DBSIZE"),
        !Self.isPassing(answer.failure ?? "")
      else { continue }
      lanes = links.map { PipelinedConnection($0, in: into == nil ? 0 : nil) }
      return
    }
    throw failure
  }

  static func isPassing(_ failure: String) -> Bool {
    ["TRYAGAIN", "UNKNOWN", "LOADING", "ERR max number of clients"].contains(where: failure.hasPrefix)
      && !failure.hasSuffix(ReplicaError.Reason.notSupportedYet.explanation)
  }

  /// Runs `body`, whose failure is that of a connection.
  private func onLink<Value>(_ body: () throws -> Value) throws -> Value {
    do { return try body() } catch {
      interruption = error as? NodeError
      throw error
    }
  }

  // MARK: - Asking

  var address: String { lanes[0].link.address }

  /// Whether the connections have failed, and aren't replaced yet.
  var isInterrupted: Bool { interruption != nil }

  /// Runs commands on the first connection, which must be idle, and returns their answers.
  func ask(_ commands: [[Bytes]]) throws -> [Reply] {
    let link = lanes[0].link
    let answers = try onLink {
      let answers = try link.ask(all: commands)
      guard let failure = answers.compactMap(\.failure).first(where: Self.isPassing) else { return answers }
      throw NodeError.notInTime("\(link.address) answers: \(failure)")
    }
    guard let failure = answers.compactMap(\.failure).first(where: Self.isFinal) else { return answers }
    let advice = failure.hasPrefix("OOM") ? " (make room first; raftnode status says how)" : ""
    throw NodeError.notInTime("\(link.address) has stopped the import: \(failure)\(advice)")
  }

  /// Does the same with requests in JSON, at the same node.
  func ask(json requests: [NodeRequest]) throws -> [NodeReply] {
    try onLink {
      try NodeRequestClient.ask(all: requests, at: lanes[0].link.address, seconds: finder.seconds)
    }
  }

  /// Whether an error is about the cluster, so that the following keys would fare no better.
  private static func isFinal(_ failure: String) -> Bool {
    ["OOM", "NOAUTH"].contains(where: failure.hasPrefix)
  }

  // MARK: - Databases

  /// Returns the name of a database for SELECT. A cluster has only `count` numbers, but any number of names.
  static func name(of database: UInt64, among count: Int = NumberedDatabases.count) -> String {
    database < count ? "\(database)" : "db\(database)"
  }

  /// Returns the databases that mirror those of a source, if it tells how many it has.
  static func databases(_ count: UInt64?) -> Range<UInt64> {
    0..<min(max(count ?? 0, UInt64(NumberedDatabases.count)), 1_024)
  }

  /// Returns those of ``databases(_:)`` and of the ones used so far that the user has permission for.
  func usableDatabases(_ count: UInt64?) throws -> [UInt64] {
    try Set(Self.databases(count)).union(databases.keys).union([firstDatabase]).sorted()
      .filter { try state(of: $0).refusal == nil }
  }

  /// Returns the reason why a database can't be used, and whether it had no keys when it was first asked for.
  ///
  /// This waits for the answer. Counter-example to a pipeline: a user lacks the permission for database 3, so SELECT fails,
  /// and the following keys overwrite those of database 0.
  func state(of database: UInt64) throws -> (refusal: String?, wasEmpty: Bool) {
    if let known = databases[database] { return known }
    guard into == nil || database == firstDatabase else { return (Self.onlyFirst, true) }
    try drain()
    let lane = lanes[0]
    let answers = try ask([selection(database), [Bytes](command: "DBSIZE")])
    if answers[0].failure == nil { lane.database = database }
    if needsEmptyDatabases, answers[0].failure == nil, answers[1] != .integer(0) {
      throw NodeError.senseless(
        "database \(into ?? "\(database)") of the cluster has keys, and --follow makes an exact copy. To remove them, add --flush"
      )
    }
    databases[database] = (answers[0].failure, answers[1] == .integer(0))
    return try state(of: database)
  }

  /// The libraries that mirror those of the source.
  var functions: TargetLibraries {
    TargetLibraries(self, privateTo: hasPrivateFunctions ? into == "0" ? "default" : into : nil)
  }

  static var onlyFirst: String {
    "--into takes only database 0 of the source, or the one that --database chooses"
  }

  private func selection(_ database: UInt64) -> [Bytes] {
    ["SELECT", into ?? Self.name(of: database, among: databaseCount)].map { Bytes($0.utf8) }
  }

  // MARK: - Sending

  /// Announces commands that needn't follow the earlier ones, so that another connection may take them.
  func beginKey() throws {
    guard lanes[turn].turnBytes >= Self.turnBytes else { return }
    lanes[turn].turnBytes = 0
    try exchange()
    turn = (turn + 1) % lanes.count
  }

  /// Sends a command for a key whose database can be used. An error goes to ``refused``.
  func send(_ command: [Bytes], for key: RDBKey) throws { try send(command, in: key.database, .key(key)) }

  /// Sets a string without an expiry. Short ones are joined, because one MSET is less work for the nodes than many
  /// SETs. If it's refused, they are sent again one by one, to learn which key is at fault.
  func set(_ key: RDBKey, to value: Bytes) throws {
    guard joinsStrings, key.name.count + value.count <= 4 << 10 else {
      return try send([Bytes("SET".utf8), key.name, value], for: key)
    }
    if strings.count == 64 || strings.first?.key.database != key.database { try sendStrings() }
    strings.append((key, value))
  }

  /// Replaces a key with a dump. If that's refused, ``takeRefusedDumps()`` returns it.
  func restore(_ key: RDBKey, from dump: Bytes, expiry: UInt64?) throws {
    let command = [Bytes("RESTORE".utf8), key.name, Bytes("\(expiry ?? 0)".utf8), dump] + Self.restoreOptions
    try send(command, in: key.database, .dump((key, dump, expiry)))
  }

  private static let restoreOptions = [Bytes](command: "REPLACE ABSTTL")

  func takeRefusedDumps() -> [Dump] { Swift.exchange(&refusedDumps, with: []) }

  private func sendStrings() throws {
    guard let database = strings.first?.key.database else { return }
    var command = [Bytes("MSET".utf8)]
    for (key, value) in strings { command += [key.name, value] }
    try send(command, in: database, .strings(Swift.exchange(&strings, with: [])))
  }

  /// Runs commands in order, after all earlier ones, and returns their answers.
  func run(_ commands: [DatabaseCommand]) throws -> [Reply] {
    for command in commands {
      guard let refusal = try state(of: command.database).refusal else { continue }
      throw NodeError.notInTime("database \(command.database) can't be used: \(refusal)")
    }
    try drain()
    for command in commands { try send(command.words, in: command.database, .result) }
    try drain()
    defer { kept = [] }
    return kept
  }

  /// Waits until all commands are answered.
  func drain() throws {
    try sendStrings()
    try wait { lanes.allSatisfy { $0.waitingCount == 0 } }
    guard !refusedStrings.isEmpty else { return }
    for (key, value) in Swift.exchange(&refusedStrings, with: []) { try set(key, to: value) }
    try drain()
  }

  private func send(_ command: [Bytes], in database: UInt64, _ purpose: ReplyOwner) throws {
    let lane = lanes[turn]
    if lane.database != database {
      lane.link.queue(selection(database))
      lane.waiting.append(.selection)
      lane.database = database
    }
    let before = lane.link.unsentBytes
    lane.link.queue(command)
    lane.waiting.append(purpose)
    // Short commands count for more, so that a turn has about as many as the node runs at once.
    lane.turnBytes += max(lane.link.unsentBytes - before, 256)
    try wait { lane.link.unsentBytes < 2 * Self.turnBytes && lane.waitingCount < Self.waitingMax }
  }

  private func wait(until isDone: () -> Bool) throws {
    guard interruption != nil || !isDone() else { return }
    let start = SystemClock.milliseconds
    while true {
      try exchange()
      // A node that still answers gets the time to finish, so that none of its commands comes after a later one.
      if let interruption, lanes.allSatisfy({ $0.waitingCount == 0 }) { throw interruption }
      guard interruption != nil || !isDone() else { return }
      for lane in lanes where lane.waitingCount > 0 {
        try onLink { try lane.link.checkSilence(since: start) }
      }
      RedisConnection.wait(for: lanes.filter { $0.waitingCount > 0 }.map(\.link))
    }
  }

  private func exchange() throws {
    for lane in lanes where lane.waitingCount > 0 {
      _ = try onLink { try lane.link.exchange() }
      while lane.waitingCount > 0, let answer = try lane.link.answer() { try take(answer, of: lane) }
      lane.waiting.removeFirst(lane.answered)
      lane.answered = 0
    }
    try meanwhile()
  }

  private func take(_ answer: Reply, of lane: PipelinedConnection) throws(NodeError) {
    let purpose = lane.waiting[lane.answered]
    lane.answered += 1
    if case .result = purpose { kept.append(answer) }
    guard let failure = answer.failure else { return }
    if Self.isPassing(failure) {
      interruption = .notInTime("\(lane.link.address) answers: \(failure)")
      return
    }
    // After a gap, a command may fail only because an earlier one is missing.
    guard interruption == nil else { return }
    switch (purpose, Self.isFinal(failure)) {
    case (.selection, _), (_, true):
      throw .notInTime("\(lane.link.address) has stopped the import: \(failure)")
    case (.key(let key), _): refused(key, failure)
    case (.strings(let pairs), _):
      joinsStrings = false
      refusedStrings += pairs
    case (.dump(let dump), _):
      takesDumps = false
      refusedDumps.append(dump)
    case (.result, _): break
    }
  }
}
