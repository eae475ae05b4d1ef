import Foundation
import RaftCore

@testable import RaftKVMachine

/// A command in the notation of `Benchmarks/sweep/cases.txt`, with those that prepare it.
struct SweepCase {
  let dataSet: String
  let preparation: [String]
  let command: String
  /// Whether its line begins with a `*`.
  let isMarked: Bool

  /// Whether it has a command or an option that no earlier level knows.
  var needsLevel12: Bool {
    command.contains(
      /^(MSETEX|INCREX|XNACK|XCFGSET|XIDMPRECORD|BITOP ONE) | (CLAIM|IDMP|DELREF) (0 |producer|MAXLEN)/)
  }

  /// Whether it has a placeholder for a hundred members.
  var hasManyMembers: Bool {
    (preparation + [command]).contains { $0.contains(/\{(members|keys|pairs|values|scored)\}/) }
  }

  static func all() throws -> [SweepCase] {
    let root = (0..<4).reduce(URL(fileURLWithPath: #filePath)) { url, _ in url.deletingLastPathComponent() }
    return parse(
      try String(contentsOf: root.appendingPathComponent("Benchmarks/sweep/cases.txt"), encoding: .utf8))
  }

  static func parse(_ text: String) -> [SweepCase] {
    var (dataSet, cases) = ("", [SweepCase]())
    for line in text.split(separator: "\n") where !line.hasPrefix("#") {
      if line.hasPrefix("[") {
        dataSet = String(line.dropFirst().dropLast())
        continue
      }
      let parts = String(line.trimmingPrefix("* ")).components(separatedBy: " => ")
      cases.append(
        SweepCase(
          dataSet: dataSet, preparation: parts.dropLast().flatMap { $0.components(separatedBy: "; ") },
          command: parts[parts.count - 1], isMarked: line.hasPrefix("* ")))
    }
    return cases
  }
}

/// The data sets of `Benchmarks/sweep/data.py`, with members of a chosen length.
struct SweepData: CustomStringConvertible, Sendable {
  let size: Int
  /// The number of bytes by which members are longer than in the sweep.
  let padding: Int

  var description: String { "\(size) members with \(padding) more bytes" }
  var value: String { String(repeating: "v", count: size * (10 + padding)) }

  /// Returns the commands that fill a data set, and the key that `{dump}` refers to.
  func commands(of dataSet: String) -> (lines: [String], firstKey: String) {
    switch dataSet {
    case "strings": (["MSET string {value} other {value} short \"some short text\""], "string")
    case "keys": (adding("MSET", "key:# #") + ["FUNCTION LOAD \"\(Self.library)\""], "key:0")
    case "lists": (adding("RPUSH list", "member:#"), "list")
    case "sets":
      (
        adding("SADD set", "member:#") + adding("SADD other", "member:#", from: size / 2)
          + ["SADD few member:1 member:2"], "set"
      )
    case "hashes": (adding("HSET hash", "member:# #"), "hash")
    case "sorted sets":
      (
        adding("ZADD scores", "# member:#") + adding("ZADD other", "# member:#", from: size / 2)
          + adding("ZADD names", "0 member:#"), "scores"
      )
    case "places": (adding("GEOADD places", "10.# 50.# member:#"), "places")
    case "streams":
      (
        (0..<size).map { "XADD stream \($0)-1 a member:\($0)" } + [
          "XGROUP CREATE stream busy 0", "XGROUP CREATE stream idle 0",
          "XREADGROUP GROUP busy worker COUNT \(size) STREAMS stream >",
        ], "stream"
      )
    default:
      (
        adding("PFADD count", "member:#") + adding("PFADD other", "member:#", from: size / 2)
          + adding("BF.MADD filter", "member:#"), "count"
      )
    }
  }

  private static let library = """
    #!lua name=sweep
    redis.register_function{function_name='echo', callback=function(keys, args) return args[1] end, flags={'no-writes'}}
    """

  /// Adds a hundred members at a time, so that no level treats the commands as large ones.
  private func adding(_ start: String, _ pattern: String, from first: Int = 0) -> [String] {
    stride(from: first, to: first + size, by: 100).map { low in
      start + " " + Self.repeated(pattern, for: low..<min(low + 100, first + size)).joined(separator: " ")
    }
  }

  /// Returns a pattern once for each number, which takes the place of `#`.
  static func repeated(_ pattern: String, for numbers: some Sequence<Int>) -> [String] {
    let parts = pattern.split(separator: "#", omittingEmptySubsequences: false)
    return numbers.map { parts.joined(separator: String($0)) }
  }

  /// Returns the words of a line, with values for its placeholders.
  func words(_ line: String, dump: () -> Bytes = { [] }) -> [Bytes] {
    let parts = Bytes(line.utf8).split(separator: UInt8(ascii: "\""), omittingEmptySubsequences: false)
    let words = parts.enumerated().flatMap {
      $0.offset % 2 == 1 ? [$0.element] : $0.element.split(separator: 0x20)
    }
    let numbers = [
      ("{i}", size / 2), ("{j}", size / 2 + 10), ("{u}", 7), ("{n}", size), ("{most}", 2 * size / 3),
    ]
    let filler = Bytes(repeating: UInt8(ascii: "x"), count: padding)
    return words.map { word -> Bytes in
      var word = Bytes(word)
      if word.contains(UInt8(ascii: "{")) {
        var text = String(decoding: word, as: UTF8.self)
        if text == "{dump}" { return dump() }
        if text == "{value}" { return Bytes(value.utf8) }
        for (name, number) in numbers { text = text.replacing(name, with: String(number)) }
        word = Bytes(text.utf8)
      }
      if let colon = word.prefix(8).firstIndex(of: UInt8(ascii: ":")) {
        word.insert(contentsOf: filler, at: colon + 1)
      }
      return word
    }
  }
}
