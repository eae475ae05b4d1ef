import RaftCore
import RaftKV

/// Generates commands from the nodes' own command table, so that new commands are covered automatically.
package enum CommandGenerator {
  /// The commands that work on data.
  package static let data = CommandTable.all.filter { !$0.isConnection }
  /// All commands, including those that a connection handles itself.
  package static let all = CommandTable.all
  /// The commands that have as much code as several others.
  static let intricate = data.filter { !$0.subcommands.isEmpty || ["restore", "scan"].contains($0.name) }
  /// The commands of each kind of value.
  static let families = CommandCategory.all.filter { !["read", "write", "fast", "slow"].contains($0) }
    .map { category in data.filter { $0.categories.contains(category) } }.filter { $0.count > 4 }

  /// The key that the examples prepare for each command's kind of value, by the command's name.
  private static let preparedKeys: [String: Bytes] = {
    var found: [String: Bytes] = [:]
    for family in families {
      let words = CommandExamples.preparations.first { words in
        family.contains { $0.name.utf8.elementsEqual(words[0]) }
      }
      for info in family { found[info.name] = found[info.name] ?? words?[1] }
    }
    for info in data {
      if info.name.hasPrefix("bf.") { found[info.name] = Bytes("bloom".utf8) }
      if info.name.hasPrefix("pf") { found[info.name] = Bytes("log".utf8) }
      if info.categories.contains("bitmap") { found[info.name] = Bytes("text".utf8) }
      if info.categories.contains("scripting") { found[info.name] = nil }
    }
    return found
  }()

  private static let examples = Dictionary(grouping: CommandExamples.preparations + CommandExamples.all) {
    String(decoding: $0[0], as: UTF8.self)
  }

  private static func bytes(_ text: String) -> [Bytes] { text.split(separator: " ").map { Bytes($0.utf8) } }

  private static let keys =
    bytes("a b c d e f g h counter text hash set zset list stream bloom log places doc") + [
      [], [0, 255, 10],
    ]

  /// Boundary values at which a number changes its type, its sign or its cost.
  static let numbers = bytes(
    """
    0 1 -1 2 10 100 -0 00 +1 0.01 0.5 0.99 1e-19 1e-18 5e-324 1e-9999 1e-4950 1e-400 1e308 1e400 1e4000 1e4932 -1e4932 \
    inf -inf nan 0x1p-16445 9223372036854775807 9223372036854775808 -9223372036854775808 -9223372036854775807 \
    18446744073709551615 4294967295 4294967296 2147483647 2147483648 -2147483648 32768 65536 1048576 33554431 268435456 \
    18446744073709551615-18446744073709551615 0-* 1700000000000 1.7976931348623157e308 0.30000000000000004 123456789012345678901234567890.5
    """)

  private static let words = bytes(
    """
    EX PX EXAT PXAT KEEPTTL PERSIST NX XX GT LT GET BYTE BIT REPLACE DB MATCH COUNT TYPE string ASYNC SYNC ENCODING REFCOUNT \
    IDLETIME FREQ HELP EXPANSION NONSCALING CAPACITY SIZE FILTERS ITEMS ERROR INFO LIST SETNAME REPLY ON OFF SKIP \
    WITHSCORES WITHVALUES BYSCORE BYLEX REV LIMIT WEIGHTS AGGREGATE SUM MIN MAX LEFT RIGHT BEFORE AFTER RANK MAXLEN CH INCR \
    BY STORE ALPHA DESC # a->b *->b - + [a (b
    """)

  private static let patterns = bytes("* ? a* *a*a*a*a*a*b [a-z]* [^a]* [ \\\\ *\\0* **** [a-")

  private static let texts = bytes(
    #"{"a":1} [1,[2,[3]]] "text" "\u null true -0.0 1e400 {"a":{"a":{"a":"\ud800"}}} HYLL"#)

  /// The errors with which the machine tells a connection what to do. No command may pass them on from a user.
  static let signals = [CommandError.tooMuchWork.text, "ERR not executed, over a limit: x", "WAITING 0-0"]
    .map { Bytes($0.utf8) }

  /// Words that the prepared keys contain, or that most commands accept.
  private static let usual = bytes("0 1 1 2 3 -1 a b f g a7 c300")

  /// Returns one of some commands. Unless it follows an example or its syntax, it has keys in the right places, and
  /// random words everywhere else.
  package static func command(_ infos: [CommandInfo], _ random: inout FuzzRandom) -> [Bytes] {
    if random.isOne(in: 10) { return random.element(of: CommandExamples.preparations) ?? [] }
    guard let info = random.element(of: infos) else { return [] }
    let changes = random.one(of: 0, 0, 0, 1, 1, 2)
    if random.isOne(in: 3), let words = random.element(of: examples[info.name] ?? []) {
      return varied(words, changes: changes, &random)
    }
    if !random.isOne(in: 5) {
      let words = SyntaxCommandGenerator.command(info.name, key: preparedKeys[info.name], &random)
      return varied(words, changes: changes, &random)
    }
    var count = abs(info.arity)
    if info.arity < 0 { count += random.isOne(in: 100) ? random.below(2_000) : random.below(6) }
    if random.isOne(in: 100) { count = 1 + random.below(5) }
    var isKey = [Bool](repeating: false, count: count)
    for index in info.keyIndices(argumentCount: count) where index < count { isKey[index] = true }
    let isTame = random.isOne(in: 2)
    return [Bytes(info.name.utf8)]
      + (1..<max(count, 1)).map { place in
        let tame = isKey[place] ? preparedKeys[info.name] : random.element(of: usual)
        return (isTame ? tame : nil) ?? (isKey[place] ? key(&random) : argument(&random))
      }
  }

  /// Returns a command in which some arguments are replaced, added, repeated or missing.
  static func varied(_ command: [Bytes], changes: Int, _ random: inout FuzzRandom) -> [Bytes] {
    var words = command
    for _ in 0..<changes where words.count > 1 {
      let place = 1 + random.below(words.count - 1)
      switch random.below(10) {
      case 0: words.remove(at: place)
      case 1: words.removeSubrange(place...)
      case 2: words.insert(random.element(of: Self.words) ?? [], at: place + 1)
      case 3: words.insert(contentsOf: Array(words[place...].prefix(2)), at: place)
      case 4...6: words[place] = random.element(of: numbers) ?? []
      default: words[place] = argument(&random)
      }
    }
    return words
  }

  /// Returns a command many times, with a counter in some of its last words. That fills or empties a collection.
  static func series(of command: [Bytes], count: Int, _ random: inout FuzzRandom) -> [[Bytes]] {
    let places = command.indices.dropFirst().suffix(2).filter {
      $0 == command.count - 1 || !random.isOne(in: 4)
    }
    let padding = Bytes(repeating: UInt8(ascii: "p"), count: random.one(of: 0, 0, 0, 70, 300, 4 << 10))
    // An entry below level 6 has about that size at most.
    let countMax = (4 << 20) / command.reduce(16 + places.count * padding.count) { $0 + $1.count + 4 }
    return (0..<max(min(count, countMax), 1)).map { number in
      var words = command
      for place in places {
        let isNumber = Int(String(decoding: words[place].prefix(20), as: UTF8.self)) != nil
        words[place] = isNumber ? Bytes("\(number)".utf8) : words[place] + Bytes("\(number)".utf8) + padding
      }
      return words
    }
  }

  static func key(_ random: inout FuzzRandom) -> Bytes {
    random.isOne(in: 200) ? longText(&random) : random.element(of: keys) ?? []
  }

  static func argument(_ random: inout FuzzRandom) -> Bytes {
    switch random.below(20) {
    case 0...7: random.element(of: numbers) ?? []
    case 8...11: random.element(of: words) ?? []
    case 12: random.element(of: patterns) ?? []
    case 13: random.element(of: random.isOne(in: 4) ? signals : texts) ?? []
    case 14: key(&random)
    case 15: random.isOne(in: 4) ? sketch(&random) : []
    case 16: longText(&random)
    case 17: (0..<random.below(40)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    default: Bytes("x\(random.below(1_000))".utf8)
    }
  }

  private static func longText(_ random: inout FuzzRandom) -> Bytes {
    let length = random.isOne(in: 8) ? random.one(of: 20_000, 300_000, 1 << 20) : 1 << random.below(13)
    return Bytes(repeating: random.isOne(in: 2) ? UInt8(ascii: "a") : 0, count: length)
  }

  /// Returns a string that is a valid or nearly valid HyperLogLog.
  static func sketch(_ random: inout FuzzRandom) -> Bytes {
    if random.isOne(in: 2) {
      // In the sparse format, the first two bytes stand for all registers but one.
      let runs: Bytes = [0x7F, 0xFE, random.one(of: 0, 0x80, 0xFC, 0x40, 0xFF)]
      return Bytes("HYLL\u{1}".utf8) + Bytes(repeating: 0, count: 11) + runs
    }
    let register = random.element(of: [0, 0x33, 0xCF, 0xF3, 0xFF] as [UInt8]) ?? 0
    var bytes =
      Bytes("HYLL".utf8) + Bytes(repeating: 0, count: 12) + Bytes(repeating: register, count: 12_288)
    if random.isOne(in: 2) { bytes[random.below(bytes.count)] = UInt8(truncatingIfNeeded: random.next()) }
    if random.isOne(in: 8) { bytes.removeLast(1 + random.below(4)) }
    return bytes
  }
}
