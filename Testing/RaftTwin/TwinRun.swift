import RaftCore
import RaftJSON
import RaftKV
import RaftServer

/// A short log of generated entries, which ``TwinReplicas`` must apply alike. A seed decides all of it.
///
/// Each run concentrates on one kind of value, and starts with large values of that kind. Counter-example to choosing
/// evenly: hardly any run reaches the 513 members at which a sorted set gets blocks, and then changes that set.
package struct TwinRun {
  /// The wrapper around each piece of work of one replica. It gets a description of that work.
  package typealias Watch = (_ description: String, _ work: () -> Void) -> Void

  /// The number of steps in a run.
  package static let steps = 100
  /// The size of a state that is soon flushed, because both replicas write it down after each entry.
  private static let stateBytesMax = 6 << 20

  /// The names of the commands that have run without an error.
  package private(set) var succeeded: Set<String> = []
  private var maker: LogEntryGenerator
  private var twins: TwinReplicas
  private let current: Description
  private let seed: UInt64
  private var step = 0

  /// The description of the work in progress.
  private final class Description {
    var text = ""
  }

  /// Creates a run. With `isAlone`, only one replica applies the entries, which is quicker.
  package init(seed: UInt64, isAlone: Bool = false, watch: @escaping Watch = { $1() }) throws(FuzzFailure) {
    let current = Description()
    (self.seed, self.current) = (seed, current)
    maker = LogEntryGenerator(seed: seed)
    twins = try TwinReplicas(isWarmOnDisk: maker.random.isOne(in: 2), isAlone: isAlone) {
      watch(current.text, $0)
    }
  }

  /// Runs all steps.
  ///
  /// - Throws: The first difference between the replicas, with the seed and the entry.
  package mutating func run() throws(FuzzFailure) {
    do throws(FuzzFailure) {
      for command in maker.opening() { try apply(command) }
      while step < Self.steps {
        step += 1
        try takeStep()
      }
      if maker.level == FeatureLevel.highest { try playTeam() }
    } catch {
      throw FuzzFailure(reason: "\(error.reason)\n\(current.text)")
    }
  }

  private mutating func takeStep() throws(FuzzFailure) {
    if maker.level < FeatureLevel.highest, maker.random.isOne(in: 60) {
      maker.level += 1
      if let limits = maker.limits() { try apply(limits) }
      // This leaves a large collection half converted.
      if maker.level == LogEntryGenerator.treeLevel { for _ in 0..<2 { try apply(.tick) } }
    }
    if maker.random.isOne(in: 25) { try twins.flush() }
    if maker.random.isOne(in: 40) { try twins.transferSnapshot() }
    if twins.snapshot.count > Self.stateBytesMax, maker.random.isOne(in: 3) {
      for command in maker.clearing() + maker.opening() { try apply(command) }
    }
    switch maker.random.below(20) {
    case 0...1: _ = try read(maker.query())
    case 2...3: try request(JSONRequestGenerator.request(&maker.random))
    default: try apply(maker.entry(for: twins.warm.machine))
    }
  }

  /// Gives the main namespace to a team, and then splits that team off. This comes last, because it closes the namespace.
  private mutating func playTeam() throws(FuzzFailure) {
    // The run may have had an admin before, which limits anonymous entries.
    for command in maker.clearing() + [TeamGenerator.founding(&maker.random)] {
      try apply(.by(.keyHolder, command))
    }
    for _ in 0..<4 {
      try apply(TeamGenerator.selfService(among: twins.users, &maker.random))
      try callAsEverybody()
    }
    for split in TeamGenerator.split(&maker.random) {
      describe("the split is \(split.phase)")
      try twins.follow(split)
      try callAsEverybody()
      for _ in 0..<2 { try apply(.tick) }
      try TeamRules(users: twins.users).checkOwner(
        after: split.phase, twins.warm.machine.keyspace.figures.claims)
    }
  }

  private mutating func callAsEverybody() throws(FuzzFailure) {
    let (calls, rules) = (maker.teamCalls(), TeamRules(users: twins.users))
    for login in TeamGenerator.logins {
      guard case .replies(let replies) = try apply(.by(login, .run(calls))) else { continue }
      for (call, reply) in zip(calls, replies) { try rules.check(call, by: login, reply: reply) }
      try rules.check(twins.latestEvents ?? [])
    }
  }

  @discardableResult
  private mutating func apply(_ command: KeyValueCommand) throws(FuzzFailure) -> KeyValueOutcome {
    describe(Self.text(of: command))
    let pause: UInt64 = maker.random.isOne(in: 7) ? maker.random.one(of: 900, 2_000, 200_000) : 1
    let outcome = try twins.apply(command, level: maker.level, after: pause)
    guard case .run(let calls, _) = command, case .replies(let replies) = outcome else { return outcome }
    for (call, reply) in zip(calls.answered, replies) {
      try Self.checkAsConnection(call, reply)
      if case .error = reply { continue }
      guard let name = CommandTable.command(of: call.arguments)?.name else { continue }
      succeeded.insert(name)
      if name == "dump", case .bulk(let bytes) = reply { maker.dump = bytes }
      if name == "scan", case .array(let page) = reply, case .bulk(let cursor) = page.first, cursor != [0x30],
        call.arguments.count > 1, !maker.random.isOne(in: 4)
      {
        maker.nextScan = [call.arguments[0], cursor] + Array(call.arguments.dropFirst(2))
      }
    }
    return outcome
  }

  /// Runs the parsers that a connection applies to a request, before it proposes the request or lets it wait.
  private static func checkAsConnection(_ call: KeyValueCall, _ reply: Reply) throws(FuzzFailure) {
    guard let info = call.info, info.accepts(argumentCount: call.arguments.count) else { return }
    _ = info.lengthFault?(call.arguments, 1 << 20)
    guard info.isBlocking, reply == .nullArray || reply.isWaiting else { return }
    if BlockingCommandWaitSpec(call.arguments, in: call.namespace, reply: reply)?.awaited.keys.isEmpty == true
    {
      throw FuzzFailure(reason: "a command waits, but for no key")
    }
  }

  private mutating func read(_ query: KeyValueQuery) throws(FuzzFailure) -> KeyValueAnswer {
    if case .run(let calls) = query { describe("reading " + Self.text(of: .run(calls))) }
    return try twins.read(query, by: maker.random.isOne(in: 4) ? UserGenerator.login : nil)
  }

  /// Passes a request through the connection of a JSON client.
  private mutating func request(_ request: Bytes) throws(FuzzFailure) {
    describe(Self.text(of: request, limit: 1_000))
    var connection = JSONConnection()
    connection.received(request + [0x0A], at: 0)
    while let (number, operation) = connection.nextOperation() {
      switch operation {
      case .write(let command), .writeOnce(let command, _):
        connection.answer(number, with: .written(.success(try apply(command))))
      case .read(let query), .readStale(let query):
        connection.answer(number, with: .read(.success(try read(query))))
      default: return
      }
    }
    var output = connection.takeOutput(unsentBytes: 0, at: 0)
    guard output.popLast() == 0x0A else { throw FuzzFailure(reason: "the answer is no line") }
    var parser = JSONParser(limits: JSONLimits(bytesMax: .max, nestingMax: .max, membersMax: .max))
    guard (try? parser.parse(output)) == output.count, parser.isComplete else {
      throw FuzzFailure(reason: "the answer is no JSON: \(Self.text(of: output, limit: 500))")
    }
  }

  // MARK: - Descriptions

  private func describe(_ work: String) {
    current.text = "seed \(seed), step \(step), level \(maker.level): \(work)"
  }

  private static func text(of command: KeyValueCommand) -> String {
    switch command {
    case .by(let login, let command): return "as \(text(of: login.user)): \(text(of: command))"
    case .run(let calls, _):
      let limit = calls.count == 1 ? 2_000 : 80
      let lines = calls.prefix(6).map {
        $0.arguments.prefix(16).map { text(of: $0, limit: limit) }.joined(separator: " ")
      }
      return "\(calls.count) calls: \(lines.joined(separator: "; "))"
    default: return text(of: command.encoded(), limit: 300)
    }
  }

  private static func text(of word: Bytes, limit: Int = 80) -> String {
    let shown = word.prefix(limit).map { (0x20...0x7E).contains($0) ? $0 : UInt8(ascii: ".") }
    return String(decoding: shown, as: UTF8.self) + (word.count > limit ? "...(\(word.count) bytes)" : "")
  }
}
