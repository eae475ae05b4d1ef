import RaftCore

/// Reads replies of the Redis protocol, in pieces of any size. Between replies, it also hands out lines and raw bytes.
package struct RESPReplyParser {
  /// The bytes aren't a reply, or exceed a limit.
  package struct Unreadable: Error {
    /// For a reply that is too long: its least length, and the limit.
    package var excess: (bytes: Int, bytesMax: Int)?
  }

  /// The replies that a sender may use.
  package struct ProtocolAndLimits: Sendable {
    let isRESP3: Bool
    /// Releasing a reply recurses, so its depth needs a limit.
    let nestingMax: Int
    let lineBytesMax: Int
    let replyBytesMax: Int

    /// The replies of a node to any command. Its own limit for nesting is lower.
    package static let node = ProtocolAndLimits(
      isRESP3: true, nestingMax: 2_000, lineBytesMax: .max, replyBytesMax: .max)
    /// The replies of any server or file to an import. One may be a little longer than the longest string of Redis.
    package static let importing = ProtocolAndLimits(
      isRESP3: false, nestingMax: 8, lineBytesMax: 64 << 10, replyBytesMax: 513 << 20)

    package func limited(to bytes: Int) -> ProtocolAndLimits {
      ProtocolAndLimits(
        isRESP3: isRESP3, nestingMax: nestingMax, lineBytesMax: lineBytesMax,
        replyBytesMax: min(replyBytesMax, bytes))
    }
  }

  private let dialect: ProtocolAndLimits
  private var bytes: Bytes = []
  private var position = 0
  /// The number of bytes that came before ``bytes``.
  private var droppedBytes: UInt64 = 0
  /// The lists and maps that have begun, the outermost first.
  private var open: [(mark: Unicode.Scalar, count: Int, items: [Reply])] = []
  /// The number of bytes handed out. Those of an incomplete reply don't count.
  package private(set) var takenBytes: UInt64 = 0

  package init(_ dialect: ProtocolAndLimits) { self.dialect = dialect }

  /// The number of bytes that haven't been handed out.
  package var count: Int { Int(droppedBytes + UInt64(bytes.count) - takenBytes) }
  /// The first of these bytes.
  package var first: UInt8? { open.first.map { UInt8(ascii: $0.mark) } ?? bytes[position...].first }

  package mutating func append(_ new: Bytes) {
    dropParsedBytes()
    bytes += new
  }

  package mutating func take(upTo limit: Int) -> ArraySlice<UInt8> {
    let piece = bytes[position...].prefix(limit)
    handOut(upTo: piece.endIndex)
    return piece
  }

  /// Passes over a line of any length, and returns whether its end has arrived.
  package mutating func skipLine() -> Bool {
    let end = bytes[position...].firstIndex(of: 0x0A)
    handOut(upTo: end.map { $0 + 1 } ?? bytes.count)
    return end != nil
  }

  /// Returns the next line, or nil if it needs more bytes.
  package mutating func line() throws(Unreadable) -> String? {
    guard let (line, end) = try peekLine() else { return nil }
    handOut(upTo: end)
    return String(decoding: line, as: UTF8.self)
  }

  /// Returns the next reply, or nil if it needs more bytes.
  package mutating func next() throws(Unreadable) -> Reply? {
    while let (mark, text) = try nextItem() {
      var reply: Reply?
      if mark == "*" || mark == "~" || mark == "%" {
        guard open.count < dialect.nestingMax else { throw Unreadable() }
        open.append((mark, try length(text) * (mark == "%" ? 2 : 1), []))
      } else {
        reply = try Self.scalar(mark, text)
      }
      while let last = open.indices.last {
        if let item = reply.take() { open[last].items.append(item) }
        guard open[last].items.count == open[last].count else { break }
        let (mark, _, items) = open.removeLast()
        reply = Self.aggregate(mark, items)
      }
      guard let reply else { continue }
      handOut(upTo: position)
      return reply
    }
    guard count <= dialect.replyBytesMax else { throw Unreadable(excess: (count, dialect.replyBytesMax)) }
    dropParsedBytes()
    return nil
  }

  private mutating func handOut(upTo end: Int) { (position, takenBytes) = (end, droppedBytes + UInt64(end)) }

  private mutating func dropParsedBytes() {
    droppedBytes += UInt64(position)
    if position > 0 { (bytes, position) = (Bytes(bytes[position...]), 0) }
  }

  /// Returns the next line, and the position after its end.
  private func peekLine() throws(Unreadable) -> (ArraySlice<UInt8>, Int)? {
    guard let end = bytes[position...].prefix(dialect.lineBytesMax).firstIndex(of: 0x0A) else {
      guard bytes.count - position < dialect.lineBytesMax else { throw Unreadable() }
      return nil
    }
    return (bytes[position..<(end > position && bytes[end - 1] == 0x0D ? end - 1 : end)], end + 1)
  }

  /// Returns the first byte of an item, and either the rest of its line or the string that the line announces.
  private mutating func nextItem() throws(Unreadable) -> (Unicode.Scalar, Bytes)? {
    guard let (line, end) = try peekLine() else { return nil }
    guard let first = line.first, dialect.isRESP3 || "$*+:-".utf8.contains(first) else { throw Unreadable() }
    let (mark, text) = (Unicode.Scalar(first), Bytes(line.dropFirst()))
    let isNull = (mark == "$" || mark == "*") && text.elementsEqual("-1".utf8)
    guard mark == "$" || mark == "=", !isNull else {
      position = end
      return (isNull ? "_" : mark, text)
    }
    let stop = try end + length(text)
    guard stop + 2 <= bytes.count else { return nil }
    guard bytes[stop] == 0x0D, bytes[stop + 1] == 0x0A else { throw Unreadable() }
    position = stop + 2
    return (mark, Bytes(bytes[end..<stop]))
  }

  private func length(_ text: Bytes) throws(Unreadable) -> Int {
    guard let count = NumberText.integer(text), count >= 0, count <= Int32.max else { throw Unreadable() }
    guard count < dialect.replyBytesMax else { throw Unreadable(excess: (Int(count), dialect.replyBytesMax)) }
    return Int(count)
  }

  private static func scalar(_ mark: Unicode.Scalar, _ text: Bytes) throws(Unreadable) -> Reply {
    switch mark {
    case "_": return .null
    case "$": return .bulk(text)
    case "+": return .status(String(decoding: text, as: UTF8.self))
    case "-": return .error(String(decoding: text, as: UTF8.self))
    case ",": return .double(String(decoding: text, as: UTF8.self))
    case "#": return .boolean(text == [UInt8(ascii: "t")])
    case "=":
      return .verbatim(
        format: String(decoding: text.prefix(3), as: UTF8.self), text: Bytes(text.dropFirst(4)))
    default:
      guard mark == ":", let number = NumberText.integer(text) else { throw Unreadable() }
      return .integer(number)
    }
  }

  private static func aggregate(_ mark: Unicode.Scalar, _ items: [Reply]) -> Reply {
    guard mark == "%" else { return mark == "~" ? .set(items) : .array(items) }
    return .map(stride(from: 0, to: items.count, by: 2).map { Reply.Pair(items[$0], items[$0 + 1]) })
  }
}
