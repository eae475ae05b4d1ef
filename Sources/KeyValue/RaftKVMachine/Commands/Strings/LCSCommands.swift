import RaftCore

/// LCS, which finds the longest common subsequence of two strings.
enum LCSCommands {
  static let all: [CommandInfo] = [
    CommandInfo("lcs", -3, "readonly @string", keys: .two, run: findCommonSequence)
  ]

  private static func findCommonSequence(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError)
    -> Reply
  {
    var texts: [Bytes] = []
    for key in [call[1], call[2]] {
      guard let value = try store.value(namespace: call.namespace, key: key) else {
        texts.append([])
        continue
      }
      guard value.kind.isString else {
        throw CommandError("ERR The specified keys must contain string values")
      }
      texts.append(value.payload)
    }
    var (wantsLength, wantsPlaces, showsLengths, shortest) = (false, false, false, Int64(0))
    var index = 3
    while index < call.count {
      switch call.option(index) {
      case "LEN": wantsLength = true
      case "IDX": wantsPlaces = true
      case "WITHMATCHLEN": showsLengths = true
      case "MINMATCHLEN" where index + 1 < call.count:
        shortest = max(try call.integer(index + 1), 0)
        index += 1
      default: throw .syntax
      }
      index += 1
    }
    guard !wantsLength || !wantsPlaces else {
      throw CommandError("ERR If you want both the length and indexes, please just use IDX.")
    }
    let (cells, isTooMuch) = (texts[0].count + 1).multipliedReportingOverflow(by: texts[1].count + 1)
    try store.meter.charge(isTooMuch || cells > 1 << 50 ? .max : 16 * cells)
    try store.meter.memoryLimit.check(4 * cells)
    let common = LongestCommonSubsequence(texts[0], texts[1])
    if wantsLength { return .integer(Int64(common.length)) }
    guard wantsPlaces else { return .bulk(common.bytes) }
    let matches = common.matches.filter { $0.count >= shortest }.map { match -> Reply in
      let ends = [match.one, match.other].map { start -> Reply in
        .array([.integer(Int64(start)), .integer(Int64(start + match.count - 1))])
      }
      return .array(ends + (showsLengths ? [.integer(Int64(match.count))] : []))
    }
    return .map([
      .init(.bulk("matches"), .array(matches)), .init(.bulk("len"), .integer(Int64(common.length))),
    ])
  }
}

/// The longest common subsequence of two texts.
private struct LongestCommonSubsequence {
  /// A run of consecutive bytes in both texts.
  struct Match {
    var one: Int
    var other: Int
    var count: Int
  }

  private(set) var bytes: Bytes = []
  /// The matches, last one first.
  private(set) var matches: [Match] = []
  var length: Int { bytes.count }

  init(_ one: Bytes, _ other: Bytes) {
    let width = other.count + 1
    // The length of the common subsequence for each pair of prefixes.
    var lengths = [UInt32](repeating: 0, count: (one.count + 1) * width)
    for row in 1..<one.count + 1 where !other.isEmpty {
      for column in 1..<width {
        lengths[row * width + column] =
          one[row - 1] == other[column - 1]
          ? lengths[(row - 1) * width + column - 1] + 1
          : max(lengths[(row - 1) * width + column], lengths[row * width + column - 1])
      }
    }
    var (row, column) = (one.count, other.count)
    while row > 0, column > 0 {
      if one[row - 1] == other[column - 1] {
        bytes.append(one[row - 1])
        (row, column) = (row - 1, column - 1)
        if let last = matches.last, last.one == row + 1, last.other == column + 1 {
          matches[matches.count - 1] = Match(one: row, other: column, count: last.count + 1)
        } else {
          matches.append(Match(one: row, other: column, count: 1))
        }
      } else if lengths[(row - 1) * width + column] > lengths[row * width + column - 1] {
        row -= 1
      } else {
        column -= 1
      }
    }
    bytes.reverse()
  }
}
