import RaftCore
import RaftJSON
import RaftKV
import RaftServer

/// Generates log entries of every kind that clients or other nodes can propose.
struct LogEntryGenerator {
  private static let namespaces = ["default", "1", "named"].map { Bytes($0.utf8) }
  private static let scriptLevel = CommandTable.find(Bytes("eval".utf8))?.level ?? 0

  var random: FuzzRandom
  /// The feature level of the entries; 0 for those of version 0.2.
  var level: UInt8
  /// The latest answer to DUMP.
  var dump: Bytes?
  /// The latest SCAN, with the cursor of its next page.
  var nextScan: [Bytes]?
  /// The commands that half of the calls come from.
  private let focus: [CommandInfo]

  init(seed: UInt64) {
    random = FuzzRandom(seed: seed)
    // Consecutive seeds go through all families.
    focus = CommandGenerator.families[Int(seed % UInt64(CommandGenerator.families.count))]
    level = Self.level(&random)
  }

  /// The level from which collections are trees, and ticks convert the older ones.
  static let treeLevel: UInt8 = 9

  /// Returns any level, but mostly the latest, that of the last release, or the last one without trees. Each has code that
  /// the others don't run.
  static func level(_ random: inout FuzzRandom) -> UInt8 {
    if random.isOne(in: 3) { return UInt8(random.below(Int(FeatureLevel.highest) + 1)) }
    return switch random.below(6) {
    case 0, 2: FeatureLevel.highest
    case 4: FeatureLevel.highest - 1
    default: treeLevel - 1
    }
  }

  private var hasSettings: Bool { level >= FeatureLevel.ofReservedCalls }

  private var hasNamespaceSettings: Bool { level >= FeatureLevel.ofNamespaceSettings }
  private var policyCount: Int {
    EvictionPolicy.allCases.count { hasNamespaceSettings || !$0.followsFrequency }
  }

  /// Returns the first entries of a run, which set the limits and create the keys.
  mutating func opening() -> [KeyValueCommand] {
    let preparations = CommandExamples.preparations
    var lists = [preparations]
    for words in preparations where focus.contains(where: { $0.name.utf8.elementsEqual(words[0]) }) {
      // The smaller counts leave a collection packed, a few members below a threshold.
      let count = random.one(of: 123, 130, 508, 520, 600, 1_100)
      lists.append(CommandGenerator.series(of: words, count: count, &random))
    }
    if focus.contains(where: { $0.name == "scan" }) {
      lists.append((0..<200).flatMap { CommandExamples.commands("set counter\($0 * $0) 1") })
    }
    let filling = lists.map { KeyValueCommand.run($0.map { call($0, in: Self.namespaces[0]) }) }
    let wide = hasSettings ? [KeyValueCommand.set([SettingChange(.workLimit, to: 50)])] : []
    let users = level >= 2 ? [UserGenerator.entry(UserGenerator.user(&random, at: level))] : []
    return wide + filling + bulkRemovals() + largeDraws() + users + namespaceOpening()
      + [limits()].compactMap { $0 }
  }

  /// Returns the entries that remove all keys. Their versions would outlast a flush.
  func clearing() -> [KeyValueCommand] {
    let flush = KeyValueCommand.run([KeyValueCall(namespace: [], arguments: [Bytes("flushall".utf8)])])
    guard level == FeatureLevel.highest else { return [flush] }
    return [.configure([NamespaceSettingChange(.keepVersions, of: Self.namespaces[0], to: nil)]), flush]
  }

  /// Returns entries that remove many short members at once. Single commands rarely meet a collection that is large enough.
  private func bulkRemovals() -> [KeyValueCommand] {
    // With a copy of the generator, these draws don't change the other entries of a seed.
    var random = random
    guard hasNamespaceSettings, random.isOne(in: 2) else { return [] }
    let members = 0..<random.one(of: 600, 900)
    var lines = [
      "zadd ranking " + members.map { "\($0 % 97) m\($0)" }.joined(separator: " "),
      "sadd visitors " + members.map { "m\($0)" }.joined(separator: " "),
    ]
    for _ in 0..<3 {
      let (first, count) = (random.below(100), random.one(of: 32, 100, 300, 550))
      lines += [
        random.one(of: "zremrangebyrank ranking \(first) \(first + count)", "zpopmax ranking \(count)"),
        random.one(of: "spop visitors \(count)", "srandmember visitors \(1 + first / 20)"),
      ]
    }
    return entries(lines + ["unlink ranking visitors"])
  }

  /// Returns entries that draw from collections too large to be read whole, and that trim a stream of long entries.
  private func largeDraws() -> [KeyValueCommand] {
    var random = random
    // The first draw is the one that chooses the bulk removals.
    _ = random.below(2)
    guard hasNamespaceSettings, random.isOne(in: 4) else { return [] }
    // Long members stay outside the buckets, and are drawn in another way.
    let (longEvery, padding) = (random.one(of: 1, 2, 10), String(repeating: "p", count: 300))
    // One very long member makes a hash table of what would be a tree, which has ranks.
    let members =
      [String(repeating: padding, count: 20)]
      + (0..<1_100).map { $0 % longEvery == 0 ? "m\($0)\(padding)" : "m\($0)" }
    let isHash = random.isOne(in: 2)
    var lines = [
      isHash
        ? "hset crowd " + members.joined(separator: " v ") + " v"
        : "sadd crowd " + members.joined(separator: " ")
    ]
    for count in [1, 3, -5, 100, -400] {
      lines.append(
        isHash
          ? "hrandfield crowd \(count) withvalues"
          : count > 0 ? "spop crowd \(count / 3 + 1)" : "srandmember crowd \(count)")
    }
    let value = String(repeating: "v", count: random.one(of: 900, 5_000))
    lines.append((0..<30).map { _ in "xadd capped maxlen ~ 12 * f \(value)" }.joined(separator: "; "))
    return entries(lines + ["xtrim capped maxlen ~ 2", "unlink crowd capped"])
  }

  private func entries(_ lines: [String]) -> [KeyValueCommand] {
    lines.map { .run(CommandExamples.commands($0).map { call($0, in: Self.namespaces[0]) }) }
  }

  /// Returns the entries that give namespaces records. Some have more keys than one command measures, or a flush removes singly.
  private mutating func namespaceOpening() -> [KeyValueCommand] {
    guard hasNamespaceSettings else { return [] }
    let namespace = Self.namespaces[random.one(of: 0, 0, 2)]
    let keys = (0..<random.one(of: 0, 0, 1_100, 2_300)).flatMap {
      CommandExamples.commands("set \(["a", "k", "z"][$0 % 3])\($0) v px \(1_000 * $0 + 500)")
    }
    let counted = Self.namespaces.prefix(2).map { NamespaceSettingChange(.dataLimit, of: $0, to: 1 << 40) }
    // With a copy of the generator, this draw doesn't change the other entries of a seed.
    var copy = random
    let kept = level == FeatureLevel.highest ? copy.one(of: nil, 2, 20) : nil
    let versions = kept.map { [NamespaceSettingChange(.keepVersions, of: Self.namespaces[0], to: $0)] } ?? []
    return [.run(keys.map { call($0, in: namespace) }), .configure(counted + versions)]
  }

  /// Returns an entry about the limits of namespaces.
  private mutating func namespaceEntry(for machine: KeyValueMachine) -> KeyValueCommand {
    let namespace = Self.namespaces[random.one(of: 0, 0, 0, 1, 2)]
    let bytes = machine.keyspace.figures.record(of: namespace)?.usage.bytes ?? 0
    switch random.below(10) {
    case 0...2:
      let limit = random.one(of: nil, bytes / 10 * 9, bytes + 200, 1 << 40)
      let policy = random.isOne(in: 5) ? nil : random.below(policyCount)
      return .configure([
        NamespaceSettingChange(.dataLimit, of: namespace, to: limit),
        NamespaceSettingChange(.evictionPolicy, of: namespace, to: policy),
      ])
    case 3:
      return .configure([
        NamespaceSettingChange(.workLimit, of: namespace, to: random.one(of: nil, 1, 50)),
        NamespaceSettingChange(.replyLimit, of: namespace, to: random.one(of: nil, 1 << 10, 8 << 20)),
      ])
    case 4: return .set([SettingChange(.databases, to: random.one(of: 16, 64, 1_024))])
    case 5 where random.isOne(in: 3):
      let calls = CommandExamples.commands("flushdb").map { call($0, in: namespace) } + calls()
      return .run(calls, marks: random.one(of: [], .transaction))
    default:
      guard case .replies(let replies) = machine.read(.run([InternalOperationCall.namespaceVictims.call])),
        case .bulk(let word) = replies.first
      else { return revert(in: namespace, for: machine) ?? .tick }
      return .run([call([word], in: [])])
    }
  }

  /// Sometimes returns the entry that undoes the latest changes of a namespace with versions.
  private func revert(in namespace: Bytes, for machine: KeyValueMachine) -> KeyValueCommand? {
    let (revision, record) = (machine.keyspace.revision, machine.keyspace.figures.record(of: namespace))
    guard record?.settings.keptVersions != nil, revision.isMultiple(of: 2) else { return nil }
    var operation = VersionOperation(.revert, of: [], in: namespace)
    (operation.isPrefix, operation.from) = (true, .revision(revision - min(revision, 3)))
    return .run([operation.call])
  }

  /// Returns the entry that sets small limits, or nil if the level has no settings.
  mutating func limits() -> KeyValueCommand? {
    guard hasSettings else { return nil }
    return .set([
      SettingChange(.workLimit, to: random.one(of: 1, 2, 10, 50)),
      SettingChange(.workMemoryLimit, to: 1 << 20 + random.below(random.one(of: 1, 1 << 20, 8 << 20))),
      SettingChange(.replyLimit, to: 1 << 10 + random.below(random.one(of: 1 << 10, 1 << 16, 8 << 20))),
      SettingChange(.valueLimit, to: 1 << 20 + random.below(1 << 20)),
      SettingChange(.evictionPolicy, to: random.below(policyCount)),
    ])
  }

  /// Returns an entry that the level allows. Like a node, it looks at a replica for versions, users and victims.
  mutating func entry(for machine: KeyValueMachine) -> KeyValueCommand {
    for _ in 0..<20 {
      var command = anyEntry(for: machine)
      if random.isOne(in: 4) { command = .by(UserGenerator.login, command) }
      if KeyValueMachine.level(of: command) <= max(level, FeatureLevel.lowest) { return command }
    }
    return .tick
  }

  private mutating func anyEntry(for machine: KeyValueMachine) -> KeyValueCommand {
    switch random.below(40) {
    case 0: return .tick
    case 1 where level >= FeatureLevel.ofBackpressure && machine.keyspace.revision.isMultiple(of: 3):
      return .run([InternalOperationCall.limitMemory(random.one(of: 0, 1 << 20, 4 << 20)).call])
    case 1: return limits() ?? .tick
    case 2: return eviction(for: machine)
    case 3: return userChange(for: machine)
    case 4:
      let schedule = BackupState.Schedule(place: "file:///backups", seconds: 60, keep: 2)
      return .backup(random.one(of: .schedule(schedule), .schedule(nil), .now))
    case 5...6: return forwarded()
    case 8...12 where hasNamespaceSettings: return namespaceEntry(for: machine)
    case 7 where random.isOne(in: 4):
      let change = SettingChange(random.one(of: .dataLimit, .notices, .workLimit), to: 1 + random.below(50))
      return .run([InternalOperationCall.start([change]).call])
    default: return run(for: machine)
    }
  }

  // MARK: - Redis commands

  /// Returns a few commands, or one command many times.
  mutating func calls() -> [KeyValueCall] {
    let namespace = Self.namespaces[random.isOne(in: 10) ? random.below(Self.namespaces.count) : 0]
    if let dump, random.isOne(in: 30) { return [call(restoration(of: dump), in: namespace)] }
    if let scan = nextScan.take() { return [call(scan, in: namespace)] }
    if level >= Self.scriptLevel, random.isOne(in: 5) {
      return [call(ScriptGenerator.command(&random), in: namespace)]
    }
    if random.isOne(in: 15) {
      return SyntaxCommandGenerator.sequence(&random).map { call($0, in: namespace) }
    }
    let first = command()
    var commands = [first]
    if random.isOne(in: 20) {
      let count = random.isOne(in: 30) ? 10_000 : random.one(of: 3, 20, 130, 520)
      commands = CommandGenerator.series(of: first, count: count, &random)
    } else if random.isOne(in: 2) {
      for _ in 0...random.below(5) { commands.append(command()) }
    }
    return commands.map { call($0, in: namespace) }
  }

  /// Returns a few commands for the users of ``TeamGenerator``.
  mutating func teamCalls() -> [KeyValueCall] {
    let namespace = random.isOne(in: 4) ? Self.namespaces[1] : TeamGenerator.namespace
    var commands = CommandExamples.commands("set text abcdef")
    for _ in 0..<2 { commands += [command(), random.element(of: TeamGenerator.wideCommands) ?? []] }
    return commands.map { call($0, in: namespace) }
  }

  private mutating func command() -> [Bytes] {
    let others = random.isOne(in: 5) ? CommandGenerator.intricate : CommandGenerator.data
    let known = (random.isOne(in: 2) ? focus : others).filter { $0.level <= max(level, 1) }
    return CommandGenerator.command(known.isEmpty ? CommandGenerator.data : known, &random)
  }

  private func call(_ words: [Bytes], in namespace: Bytes) -> KeyValueCall {
    .ofConnection(Words(words), in: namespace)
  }

  /// Returns a pipeline or a transaction.
  private mutating func run(for machine: KeyValueMachine) -> KeyValueCommand {
    var (calls, watched, marks) = (calls(), [WatchedKey](), CallListFlags())
    if random.isOne(in: 10) {
      let key = WatchedKey(
        namespace: Self.namespaces[0], key: CommandGenerator.key(&random), version: WatchedKey.absence)
      if case .versions(let found) = machine.read(.versions([key])) { watched = found }
      // The key may have changed since then.
      for place in watched.indices where random.isOne(in: 2) {
        watched[place].version &-= UInt64(random.below(20))
      }
    }
    if hasSettings {
      if random.isOne(in: 3) { marks.insert(.transaction) }
      if random.isOne(in: 20) { marks.insert(.whileFull) }
      if marks.contains(.transaction), random.isOne(in: 4) { calls = bundled(calls) }
      if random.isOne(in: 15), case .run(let settings, _) = limits() {
        calls.insert(contentsOf: settings, at: 1)
      }
      if level >= FeatureLevel.ofSharedGroups {
        if random.isOne(in: 3) { calls = withTransactions(calls) }
        if random.isOne(in: 10) { marks.insert(.stopsAtWait) }
        if level >= FeatureLevel.ofBackpressure, calls.count > 2 {
          marks.formUnion(calls.count.isMultiple(of: 4) ? [.resumable, .retry] : .resumable)
          if calls.count.isMultiple(of: 3) { marks.insert(.trial) }
        }
      }
    } else if level == 5, random.isOne(in: 10) {
      // The budget is fixed. These calls take no time, and leave about a sixtieth of it.
      let spending = call(["function", "flush"].map { Bytes($0.utf8) }, in: Self.namespaces[0])
      calls = Array(repeating: spending, count: 126) + calls
    }
    return .run(calls, watched: watched, marks: marks)
  }

  /// Returns calls for a read, which may be transactions.
  mutating func query() -> KeyValueQuery {
    let calls = calls()
    if random.isOne(in: 8) { return .transaction(calls, watched: []) }
    return .run(random.isOne(in: 4) ? withTransactions(calls) : calls)
  }

  /// Makes transactions of some of the calls. A few marks announce more calls than they have.
  private mutating func withTransactions(_ calls: [KeyValueCall]) -> [KeyValueCall] {
    var (marked, rest) = ([KeyValueCall](), calls[...])
    while !rest.isEmpty {
      let count = min(random.below(5), rest.count)
      if !random.isOne(in: 3) { marked.append(.transaction(of: random.isOne(in: 30) ? count + 1 : count)) }
      marked += rest.prefix(count)
      rest.removeFirst(count)
    }
    return marked
  }

  private func bundled(_ calls: [KeyValueCall]) -> [KeyValueCall] {
    guard calls.allSatisfy({ PackedCallBatch.Packer.takes($0.arguments) }) else { return calls }
    var packer = PackedCallBatch.Packer()
    for call in calls where !packer.isFull { packer.append(call.arguments) }
    return [KeyValueCall(namespace: calls[0].namespace, arguments: packer.arguments)]
  }

  /// Returns a RESTORE of a dump that may be damaged, but has the right checksum.
  private mutating func restoration(of dump: Bytes) -> [Bytes] {
    [
      Bytes("restore".utf8), CommandGenerator.key(&random), [0x30],
      DumpPayloadGenerator.varied(dump, &random),
      Bytes("REPLACE".utf8),
    ]
  }

  // MARK: - Other entries

  private mutating func eviction(for machine: KeyValueMachine) -> KeyValueCommand {
    let used = KeyAccessTable.digest(namespace: Self.namespaces[0], key: CommandGenerator.key(&random))
    let query = KeyValueQuery.run([InternalOperationCall.victims(bytesMax: machine.dataBytes / 10 * 9).call])
    guard !random.isOne(in: 3), case .replies(let replies) = machine.read(query),
      case .bulk(let word) = replies.first
    else { return .run([InternalOperationCall.used([used]).call]) }
    return .run([call([word], in: [])])
  }

  private mutating func userChange(for machine: KeyValueMachine) -> KeyValueCommand {
    guard case .users(let users) = machine.read(.users) else { return .tick }
    let user = random.isOne(in: 8) ? nil : UserGenerator.user(&random, at: level)
    return UserGenerator.entry(user, replacing: users.expectedGeneration(of: UserGenerator.login.user))
  }

  /// Returns an entry that no client can send, but another node can.
  private mutating func forwarded() -> KeyValueCommand {
    let (namespace, key, text) = (
      Self.namespaces[0], CommandGenerator.key(&random), CommandGenerator.argument(&random)
    )
    if level >= FeatureLevel.ofSharedGroups, random.isOne(in: 3) {
      let page = PageQuery(
        namespace: namespace, from: key, to: random.one(of: nil, text), limit: random.below(4),
        bytesMax: 1_000,
        hasValues: random.isOne(in: 2))
      let query: KeyValueQuery = random.one(
        of: .get(namespace: namespace, key: key), .lookup(namespace: namespace, key: key), .page(page),
        .namespacePage(from: text, limit: page.limit), .position)
      if let read = LoggedReadQuery(query) { return read.command }
    }
    var value = random.isOne(in: 2) ? [0x22] + text + (random.isOne(in: 2) ? [0x22] : []) : text
    // Version 0.2 trusted the proposer to send JSON. Otherwise, it stored a value that no snapshot may contain.
    if level == 0, !JSONParser.accepts(value) { value = [0x30] }
    if random.isOne(in: 3) { return .put(namespace: namespace, key: key, value: value) }
    if random.isOne(in: 5) { return .delete(namespace: namespace, key: key) }
    var condition = KeyCondition()
    if random.isOne(in: 3) { condition.value = value }
    let put = KeyChange.Action.put(value, milliseconds: random.one(of: nil, 1, 1_000, .max))
    return .change(
      (0...random.below(3)).map { _ in
        let action = random.one(of: put, .delete, .add(.max), .add(.min))
        var change = KeyChange(namespace: namespace, key: key, action: action, condition: condition)
        if case .put(_, _?) = action, level >= FeatureLevel.ofBackpressure {
          change.isRenewable = !text.count.isMultiple(of: 4)
        }
        return change
      })
  }
}
