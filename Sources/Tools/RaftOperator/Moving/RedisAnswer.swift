import RaftCore

/// A reply in RESP2, or a command that a Redis passes on to its replicas.
enum RedisAnswer: Hashable {
  case null
  case integer(Int64)
  /// A status, or a bulk string.
  case text(Bytes)
  case error(String)
  case array([RedisAnswer])

  var bytes: Bytes? { if case .text(let bytes) = self { bytes } else { nil } }
  var string: String? { bytes.map { String(decoding: $0, as: UTF8.self) } }
  var number: Int64? { if case .integer(let number) = self { number } else { nil } }
  var items: [RedisAnswer] { if case .array(let items) = self { items } else { [] } }
  var failure: String? { if case .error(let text) = self { text } else { nil } }
  /// The number, unless it's negative.
  var unsigned: UInt64? { number.flatMap { UInt64(exactly: $0) } }
  /// The approximate number of bytes.
  var size: Int { items.reduce(bytes?.count ?? 0) { $0 + $1.size + 16 } }

  /// Creates an error. Its text ends up on a terminal, and may quote a key.
  init(failure: String) { self = .error(String(failure.map { $0.asciiValue ?? 0x20 < 0x20 ? "?" : $0 })) }

  /// Returns a value of an array in which names and values alternate.
  subscript(name: String) -> RedisAnswer {
    stride(from: 1, to: items.count, by: 2).first { items[$0 - 1].string == name }.map { items[$0] } ?? .null
  }

  /// Returns the answer, unless it's an error.
  @discardableResult
  func granted(_ request: @autoclosure () -> String) throws(NodeError) -> RedisAnswer {
    guard let failure else { return self }
    throw .notInTime("the import needs \(request()), which is refused: \(failure)")
  }

  /// Returns a field of a reply to INFO.
  func field(_ name: String) -> String? {
    bytes?.split { $0 == 0x0D || $0 == 0x0A }.first { $0.starts(with: "\(name):".utf8) }
      .map { String(decoding: $0.dropFirst(name.utf8.count + 1), as: UTF8.self) }
  }
}

/// Collects bytes, and hands them out as answers, lines, or as they are.
struct AnswerBuffer {
  /// The bytes aren't RESP2, or exceed a limit.
  struct Unreadable: Error {}

  /// The maximum size of an answer, which is a little more than the longest string of Redis.
  private static let answerBytesMax = 513 << 20
  private static let lineBytesMax = 64 << 10
  private static let depthMax = 8

  private var bytes = Bytes()
  private var position = 0
  /// The number of bytes handed out.
  private(set) var takenBytes: UInt64 = 0

  var count: Int { bytes.count - position }
  var first: UInt8? { bytes[position...].first }

  mutating func append(_ more: Bytes) {
    if position > 0 { (bytes, position) = (Bytes(bytes[position...]), 0) }
    bytes += more
  }

  mutating func take(upTo limit: Int) -> ArraySlice<UInt8> {
    let start = position
    advance(to: position + min(limit, count))
    return bytes[start..<position]
  }

  /// Returns the next line, or nil if it's incomplete.
  mutating func line() throws(Unreadable) -> String? {
    var end = position
    guard let line = try line(at: &end) else { return nil }
    advance(to: end)
    return String(decoding: line, as: UTF8.self)
  }

  /// Returns the next answer, or nil if it's incomplete.
  mutating func answer() throws(Unreadable) -> RedisAnswer? {
    var end = position
    guard let answer = try answer(at: &end, depth: 0) else {
      guard count <= Self.answerBytesMax else { throw Unreadable() }
      return nil
    }
    advance(to: end)
    return answer
  }

  private mutating func advance(to end: Int) {
    takenBytes += UInt64(end - position)
    position = end
  }

  private func line(at start: inout Int) throws(Unreadable) -> ArraySlice<UInt8>? {
    guard let end = bytes[start...].prefix(Self.lineBytesMax).firstIndex(of: 0x0A) else {
      guard bytes.count - start < Self.lineBytesMax else { throw Unreadable() }
      return nil
    }
    defer { start = end + 1 }
    return bytes[start..<(end > start && bytes[end - 1] == 0x0D ? end - 1 : end)]
  }

  private func answer(at start: inout Int, depth: Int) throws(Unreadable) -> RedisAnswer? {
    guard let line = try line(at: &start) else { return nil }
    if line.first == UInt8(ascii: "+") { return .text(Bytes(line.dropFirst())) }
    let text = String(decoding: line.dropFirst(), as: UTF8.self)
    switch (line.first.map { UnicodeScalar($0) }, Int(text)) {
    case ("-", _): return RedisAnswer(failure: text)
    case (":", let number?): return .integer(Int64(number))
    case ("$", -1), ("*", -1): return .null
    case ("$", let count?) where (0..<Self.answerBytesMax).contains(count):
      guard count + 2 <= bytes.count - start else { return nil }
      guard bytes[start + count] == 0x0D, bytes[start + count + 1] == 0x0A else { throw Unreadable() }
      defer { start += count + 2 }
      return .text(Bytes(bytes[start..<start + count]))
    case ("*", let count?) where count >= 0 && depth < Self.depthMax:
      var items: [RedisAnswer] = []
      for _ in 0..<count {
        guard let item = try answer(at: &start, depth: depth + 1) else { return nil }
        items.append(item)
      }
      return .array(items)
    default: throw Unreadable()
    }
  }
}

extension [Bytes] {
  /// Creates a command from words that are separated by spaces.
  init(command text: String) { self = text.utf8.split(separator: 0x20).map { Bytes($0) } }
}
