import RaftCore
import RaftKV
import RaftServer

/// The inputs of libFuzzer. The first line is a seed, which decides the level, the user and the size of the data. Each
/// further line is a command, quoted as for `redis-cli`.
package enum GuidedInput {
  /// The machines to start from, by level.
  private static let small = (0...FeatureLevel.highest).map { PrepopulatedMachine(level: $0) }
  /// A machine whose collections have a record for each member, and blocks.
  private static let large = {
    var machine = PrepopulatedMachine(level: 5)
    let lines = (0..<530).map {
      "hset hash g\($0) 1; sadd set \($0); zadd zset \($0) c\($0); rpush list \($0); xadd stream * f v"
    }
    for line in lines { machine.run(CommandExamples.commands(line)) }
    return machine
  }()

  /// Applies the commands of an input, and checks their replies and the snapshot that they leave.
  package static func run(_ input: Bytes) throws(FuzzFailure) {
    let lines = input.split(separator: 0x0A)
    var random = FuzzRandom(seed: (lines.first ?? []).reduce(0) { $0 &* 31 &+ UInt64($1) })
    let isLarge = random.isOne(in: 8)
    var prepared = isLarge ? large : small[Int(LogEntryGenerator.level(&random))]
    if random.isOne(in: isLarge ? 2 : 8) { prepared.level = FeatureLevel.highest }
    let isLimited = prepared.level >= 2 && random.isOne(in: 2)
    if isLimited { prepared.apply(UserGenerator.entry(UserGenerator.user(&random, at: prepared.level))) }
    var marks = CallListFlags()
    if prepared.level >= FeatureLevel.ofReservedCalls {
      prepared.apply(.set([SettingChange(.workLimit, to: 2)]))
      marks = random.one(of: [], [], [], [], .transaction, .transaction, .whileFull)
    }
    let calls = lines.dropFirst().compactMap(call)
    for step in marks.contains(.transaction) ? [calls] : calls.map({ [$0] }) {
      let command = KeyValueCommand.run(step, marks: marks)
      guard KeyValueMachine.level(of: command) <= max(prepared.level, FeatureLevel.lowest) else { continue }
      if step.allSatisfy(\.isRead), random.isOne(in: 2) {
        let answer = prepared.machine.read(isLimited ? .by(UserGenerator.login, .run(step)) : .run(step))
        if case .replies(let replies) = answer { try RESPReplyValidator.check(replies) }
      } else {
        try RESPReplyValidator.check(
          prepared.apply(isLimited ? .by(UserGenerator.login, command) : command, after: 400))
      }
    }
    // The snapshot of the large data would take most of the time.
    guard !isLarge else { return }
    var other = try TwinReplica(hasDatabase: false)
    try other.restore(from: prepared.machine.snapshotBytes(), after: .beforeRun)
  }

  private static func call(_ line: ArraySlice<UInt8>) -> KeyValueCall? {
    guard var words = InlineCommandParser.split(line), let name = words.first,
      let info = CommandTable.find(name)
    else { return nil }
    if info.name == "restore", words.count > 3 { words[3] = DumpPayloadGenerator.resealed(words[3]) }
    return .ofConnection(Words(words), in: PrepopulatedMachine.namespace)
  }

  /// Changes one line of an input, with the generators or with libFuzzer's changes to the bytes of a word.
  package static func mutated(_ input: Bytes, seed: UInt64, mutateWord: (Bytes) -> Bytes) -> Bytes {
    var random = FuzzRandom(seed: seed)
    var lines = input.split(separator: 0x0A).map { Bytes($0) }
    guard lines.count > 1 else { return Bytes("\(seed)\n".utf8) + newLine(near: nil, &random) }
    let place = 1 + random.below(lines.count - 1)
    var words = InlineCommandParser.split(lines[place][...]) ?? []
    switch random.below(10) {
    case 0: lines[0] = Bytes("\(seed)".utf8)
    case 1: lines.remove(at: place)
    case 2...3 where lines.count < 10:
      lines.insert(newLine(near: words.first, &random), at: place + random.below(2))
    case 4...5 where !words.isEmpty: lines[place] = line(CommandGenerator.varied(words, changes: 1, &random))
    case 6...8 where words.count > 1:
      let longest = words.indices.dropFirst().max { words[$0].count < words[$1].count } ?? 1
      let chosen = random.isOne(in: 2) ? longest : 1 + random.below(words.count - 1)
      words[chosen] = mutateWord(words[chosen])
      lines[place] = line(words)
    default: lines[place] = newLine(near: nil, &random)
    }
    return Bytes(lines.joined(separator: [0x0A]))
  }

  /// Returns one or a few generated commands, often from the family of another command.
  private static func newLine(near name: Bytes?, _ random: inout FuzzRandom) -> Bytes {
    if random.isOne(in: 4) { return line(ScriptGenerator.command(&random)) }
    if random.isOne(in: 8) {
      let lines: [Bytes] = SyntaxCommandGenerator.sequence(&random).map { line($0) }
      return Bytes(lines.joined(separator: [0x0A]))
    }
    let other = random.isOne(in: 3) ? nil : name.flatMap { CommandTable.find($0) }
    let family = CommandGenerator.families.first { $0.contains { $0 === other } }
    return line(CommandGenerator.command(family ?? CommandGenerator.data, &random))
  }

  private static func line(_ words: [Bytes]) -> Bytes {
    var line = Bytes()
    for word in words.prefix(40) {
      line.append(0x22)
      for byte in word.prefix(1_500) {
        if byte == 0x22 || byte == 0x5C || byte == 0x0A { line.append(0x5C) }
        line.append(byte == 0x0A ? UInt8(ascii: "n") : byte)
      }
      line += [0x22, 0x20]
    }
    return line
  }
}
