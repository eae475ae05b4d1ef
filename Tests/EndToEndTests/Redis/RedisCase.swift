import Foundation

@testable import RaftSmokeTests

/// A sequence of requests, sent to both Redis and a node to compare their responses. See
/// ``RedisCase/parse(_:)``.
struct RedisCase: Hashable, Sendable {
  enum Action: Hashable, Sendable {
    /// Sends a request as an array of bulk strings `times` times, and reads as many responses.
    case request([[UInt8]], times: Int)
    /// Sends a request as an array of bulk strings, and reads no response.
    case silent([[UInt8]])
    /// Sends bytes as they are.
    case raw([UInt8])
    /// Reads this number of responses.
    case replies(Int)
    /// Reads everything until the server closes the connection. If `isSaid` is true, the client first signals
    /// the end of its output.
    case end(isSaid: Bool)
    /// Waits until the server reports a blocked client.
    case blocked
    /// Waits.
    case wait(milliseconds: UInt32)
  }

  /// The way in which two responses are compared. By default, every byte counts.
  enum Comparison: Hashable, Sendable {
    case bytes
    /// `~5`: two numbers may differ by this much, because time passes between the two responses.
    case near(Int64)
    /// `any`: both responses have the same type. Each server assigns its own number.
    case type
    /// `but-id`: ignores the connection id and the minor version in the response to HELLO.
    case butID
    /// `shape`: ignores numbers, which depend on the time.
    case shape
    /// `fields`: ignores the length, and the text after each `=` up to the next space. It's for CLIENT LIST.
    case fields
    /// `sorted`: lines may be in any order. The response is a set, and Redis returns it in the order of its
    /// hash table.
    case sorted
    /// `first6`: compares the first six fields of each command in the response to COMMAND INFO.
    case firstSix
  }

  struct Step: Hashable, Sendable {
    var text: String
    var action: Action
    var comparison = Comparison.bytes
    /// The number of the connection that sends the request.
    var connection = 1
    /// The expected responses, if the servers differ on purpose.
    var redis: Expected?
    var node: Expected?
  }

  /// A response, or its beginning.
  struct Expected: Hashable, Sendable {
    var bytes: [UInt8]
    var isPrefix: Bool

    func matches(_ answer: [UInt8]) -> Bool { isPrefix ? answer.starts(with: bytes) : answer == bytes }
  }

  var name: String
  var steps: [Step] = []

  /// Whether the two servers are expected to differ in any step.
  var isDeliberate: Bool { steps.contains { $0.redis != nil || $0.node != nil } }

  /// Returns the case for a run of this length. If the machine pauses one of two correct servers, their times to live
  /// differ by up to that pause. The cases themselves leave room for 200 ms.
  func having(taken milliseconds: Int64) -> RedisCase {
    var pause = milliseconds
    for case .wait(let wait) in steps.map(\.action) { pause -= Int64(wait) }
    guard pause > 200 else { return self }
    var result = self
    for (index, step) in steps.enumerated() {
      let drift = step.text.contains(#/^~\d+ P/#) ? pause : (pause + 999) / 1_000
      if case .near(let tolerance) = step.comparison {
        result.steps[index].comparison = .near(max(tolerance, drift))
      } else if step.text.hasPrefix("TTL "), pause >= 500 {
        // Only from then on can a lifetime of whole seconds be rounded differently.
        result.steps[index].comparison = .near(drift)
      }
    }
    return result
  }
}

extension RedisCase {
  /// Parses cases. A line without indentation names a case, and the indented lines after it are its requests.
  /// Requests are written as for redis-cli, with quotes and escapes. `{id}` stands for the connection id. A
  /// request may start with `@2` for a second connection, with a word that says how to compare the responses,
  /// and with one of these:
  ///
  /// - `1000 times` sends it that often at once,
  /// - `send` reads no response,
  /// - `inline` sends it as a line,
  /// - `raw` sends the bytes of one word, and `raw-repeat 70000` repeats it up to that number of bytes.
  ///
  /// Other lines are `reply` or `3 replies` to read responses, `end` and `closed` to read everything up to
  /// the end, `blocked` to wait until a client is blocked, and `wait` with a number of milliseconds. If the
  /// servers differ on purpose, the lines `redis` and `node` after a request give their responses. `...` at
  /// the end of such a line means that the response only begins like this.
  static func parse(_ text: String) throws -> [RedisCase] {
    var cases: [RedisCase] = []
    for line in text.split(separator: "\n") where !line.hasPrefix("#") {
      if !line.hasPrefix(" ") {
        cases.append(RedisCase(name: String(line)))
        continue
      }
      guard let last = cases.indices.last else { throw NeverHappened("a case has a name before '\(line)'") }
      let rest = line.drop { $0 == " " }
      let stepLast = cases[last].steps.indices.last
      if rest.hasPrefix("redis \""), let stepLast {
        cases[last].steps[stepLast].redis = try expected(rest.dropFirst(6))
      } else if rest.hasPrefix("node \""), let stepLast {
        cases[last].steps[stepLast].node = try expected(rest.dropFirst(5))
      } else {
        cases[last].steps.append(try step(rest))
      }
    }
    return cases
  }

  private static func expected(_ text: Substring) throws -> Expected {
    let isPrefix = text.hasSuffix("...")
    guard let word = try words(isPrefix ? text.dropLast(3) : text).first else {
      throw NeverHappened("'\(text)' is one word in quotes")
    }
    return Expected(bytes: word, isPrefix: isPrefix)
  }

  private static func step(_ line: Substring) throws -> Step {
    var rest = line
    var step = Step(text: String(line), action: .replies(1))
    if rest.hasPrefix("@"), let number = rest.dropFirst().first?.wholeNumberValue {
      step.connection = number
      rest = rest.dropFirst(3)
    }
    let word = String(rest.prefix { $0 != " " })
    if let comparison = comparison(word) {
      step.comparison = comparison
      rest = rest.dropFirst(word.count + 1)
    }
    step.action = try action(rest)
    return step
  }

  private static func comparison(_ word: String) -> Comparison? {
    switch word {
    case "any": .type
    case "but-id": .butID
    case "shape": .shape
    case "fields": .fields
    case "sorted": .sorted
    case "first6": .firstSix
    default: word.hasPrefix("~") ? Int64(word.dropFirst()).map { .near($0) } : nil
    }
  }

  private static func action(_ text: Substring) throws -> Action {
    let pieces = text.split(separator: " ", maxSplits: 2)
    let rest = text.dropFirst((pieces.first?.count ?? 0) + 1)
    switch (pieces.first ?? "", pieces.count > 1 ? pieces[1] : "") {
    case ("reply", ""): return .replies(1)
    case ("blocked", ""): return .blocked
    case ("end", ""): return .end(isSaid: true)
    case ("closed", ""): return .end(isSaid: false)
    case ("wait", let time): return .wait(milliseconds: UInt32(time) ?? 0)
    case ("send", _): return .silent(try words(rest))
    case ("inline", _): return .raw(Array(rest.utf8) + [13, 10])
    case ("raw", _): return .raw(try words(rest).first ?? [])
    case ("raw-repeat", let count):
      let piece = Array(rest.dropFirst(count.count + 1).utf8)
      return .raw((0..<(Int(count) ?? 0)).map { piece[$0 % piece.count] })
    case (let count, "replies"): return .replies(Int(count) ?? 0)
    case (let count, "times"): return .request(try words(pieces[2]), times: Int(count) ?? 0)
    default: return .request(try words(text), times: 1)
    }
  }

  /// Splits a line into words as redis-cli does.
  private static func words(_ line: Substring) throws -> [[UInt8]] {
    var words: [[UInt8]] = []
    var rest = line.utf8
    while let first = rest.first {
      if first == UInt8(ascii: " ") {
        rest.removeFirst()
        continue
      }
      var word: [UInt8] = []
      while let byte = rest.first, byte != UInt8(ascii: " ") {
        rest.removeFirst()
        if byte == UInt8(ascii: "\"") { word += try quoted(&rest, of: line) } else { word.append(byte) }
      }
      words.append(word)
    }
    return words
  }

  private static func quoted(_ rest: inout Substring.UTF8View, of line: Substring) throws -> [UInt8] {
    var word: [UInt8] = []
    while let byte = rest.popFirst() {
      if byte == UInt8(ascii: "\"") { return word }
      guard byte == UInt8(ascii: "\\"), let next = rest.popFirst() else {
        word.append(byte)
        continue
      }
      switch next {
      case UInt8(ascii: "n"): word.append(10)
      case UInt8(ascii: "r"): word.append(13)
      case UInt8(ascii: "t"): word.append(9)
      case UInt8(ascii: "x"):
        word.append(UInt8(Substring(rest.prefix(2)), radix: 16) ?? 0)
        rest.removeFirst(2)
      default: word.append(next)
      }
    }
    throw NeverHappened("a quote ends in '\(line)'")
  }
}
