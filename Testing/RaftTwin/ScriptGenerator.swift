import RaftCore
import RaftKV
import RaftServer

/// Generates scripts from ``ScriptGrammar``. They call each function that a script can see, also one that is added later.
package enum ScriptGenerator {
  /// The names of all functions, as a script finds them in its globals.
  package static let functions: [Substring] = {
    let script = """
      local names = {}
      for name, value in pairs(_G) do
        if type(value) == 'function' then names[#names + 1] = '_G.' .. name end
        if type(value) == 'table' and value ~= _G then
          for inner, member in pairs(value) do
            if type(member) == 'function' then names[#names + 1] = name .. '.' .. inner end
          end
        end
      end
      return table.concat(names, ' ')
      """
    var machine = PrepopulatedMachine(level: FeatureLevel.highest)
    let names = machine.strings(from: [["eval", script, "0"].map { Bytes($0.utf8) }])
    return String(decoding: names.first ?? [], as: UTF8.self).split(separator: " ")
  }()

  /// The alternatives of each rule. Their parts alternate between text and the name of a rule.
  private static let rules: [Substring: [[Substring]]] = {
    var rules: [Substring: [[Substring]]] = [:]
    for line in ScriptGrammar.text.split(separator: "\n") {
      let names = line.prefix { $0 != " " }
      let alternatives = line[names.endIndex...].dropFirst().split(separator: "|").map {
        $0.split(separator: "`", omittingEmptySubsequences: false)
      }
      for name in names.split(separator: ",") { rules[name, default: []] += alternatives }
    }
    return rules
  }()

  /// The depth from which each rule takes its first alternative.
  private static let depthMax = 9

  /// Returns a command that runs a script.
  static func command(_ random: inout FuzzRandom) -> [Bytes] {
    let name = random.isOne(in: 8) ? "eval_ro" : "eval"
    let keyCount = random.below(3)
    return [Bytes(name.utf8), text(of: "script", &random), Bytes("\(keyCount)".utf8)]
      + (0..<keyCount + random.below(3)).map { _ in CommandGenerator.key(&random) }
  }

  /// Returns a text that follows a rule, except that one byte may be wrong.
  static func text(of rule: Substring, _ random: inout FuzzRandom) -> Bytes {
    var bytes = Bytes(expand(rule, depth: 0, &random).utf8)
    if random.isOne(in: 20) { bytes[random.below(bytes.count)] = UInt8(truncatingIfNeeded: random.next()) }
    return bytes
  }

  private static func expand(_ rule: Substring, depth: Int, _ random: inout FuzzRandom) -> String {
    switch rule {
    case "newline": return "\n"
    case "byte": return escaped(UInt8(random.below(256)))
    case "high": return escaped(UInt8(0xC0 + random.below(32)))
    case "call": return call(depth: depth, &random)
    case "command": return commandArguments(&random)
    default:
      guard let alternatives = rules[rule] else { preconditionFailure("the grammar has no rule '\(rule)'") }
      var text = ""
      for (place, piece) in alternatives[depth < depthMax ? random.below(alternatives.count) : 0].enumerated()
      {
        text += place % 2 == 0 ? String(piece) : expand(piece, depth: depth + 1, &random)
      }
      return text
    }
  }

  /// Returns a call of any function. Its arguments mostly follow the rule for that function, or for its library.
  private static func call(depth: Int, _ random: inout FuzzRandom) -> String {
    let function = random.element(of: functions) ?? ""
    let fitting = [function, function.prefix { $0 != "." } + ".*"].first { rules[$0] != nil }
    let rule = (random.isOne(in: 5) ? nil : fitting) ?? "arguments"
    return "\(function)(\(expand(rule, depth: depth + 1, &random)))"
  }

  /// Returns the words of any command. No connection checks their number for a script, so they may end early.
  private static func commandArguments(_ random: inout FuzzRandom) -> String {
    let words = CommandGenerator.command(CommandGenerator.all, &random)
    return words.prefix(random.isOne(in: 3) ? 1 + random.below(3) : 20).map { word in
      let letters = word.prefix(100).map { byte in
        byte > 0x27 && byte < 0x7F && byte != 0x5C ? String(Unicode.Scalar(byte)) : escaped(byte)
      }
      return "'\(letters.joined())'"
    }.joined(separator: ", ")
  }

  private static func escaped(_ byte: UInt8) -> String { "\\\(byte / 100)\(byte / 10 % 10)\(byte % 10)" }
}
