import RaftCore

/// Reads the replies that a node sends in RESP3, in pieces of any size.
struct ReplyParser {
  private var bytes: Bytes = []
  private var position = 0
  /// The lists and maps that have begun, the outermost first.
  private var open: [(mark: Unicode.Scalar, count: Int, items: [Reply])] = []

  /// Releasing a reply recurses, so its depth needs a limit. A node's own is lower.
  private static let nestingMax = 2_000
  private static var malformed: KeyValueError {
    KeyValueError(.unreachable, "its answer isn't a Redis reply")
  }

  mutating func append(_ new: Bytes) { bytes += new }

  /// Returns the next reply, or nil if it needs more bytes.
  mutating func next() throws(KeyValueError) -> Reply? {
    while let (mark, text) = try nextItem() {
      var reply: Reply?
      if mark == "*" || mark == "~" || mark == "%" {
        guard open.count < Self.nestingMax else { throw Self.malformed }
        open.append((mark, try Self.count(text) * (mark == "%" ? 2 : 1), []))
      } else {
        reply = try Self.scalar(mark, text)
      }
      while let last = open.indices.last {
        if let item = reply.take() { open[last].items.append(item) }
        guard open[last].items.count == open[last].count else { break }
        let (mark, _, items) = open.removeLast()
        reply = Self.aggregate(mark, items)
      }
      if let reply { return reply }
    }
    if position > 0 { (bytes, position) = (Bytes(bytes[position...]), 0) }
    return nil
  }

  /// Returns the first byte of an item, and either the rest of its line or the string that the line announces.
  private mutating func nextItem() throws(KeyValueError) -> (Unicode.Scalar, Bytes)? {
    guard let end = bytes[position...].firstIndex(of: 0x0A) else { return nil }
    guard end >= position + 2, bytes[end - 1] == 0x0D else { throw Self.malformed }
    let (mark, line) = (Unicode.Scalar(bytes[position]), Bytes(bytes[(position + 1)..<(end - 1)]))
    guard mark == "$" || mark == "=" else {
      position = end + 1
      return (mark, line)
    }
    let stop = try end + 1 + Self.count(line)
    guard stop + 2 <= bytes.count else { return nil }
    position = stop + 2
    return (mark, Bytes(bytes[(end + 1)..<stop]))
  }

  private static func count(_ text: Bytes) throws(KeyValueError) -> Int {
    guard let count = NumberText.integer(text), count >= 0, count <= Int32.max else { throw malformed }
    return Int(count)
  }

  private static func scalar(_ mark: Unicode.Scalar, _ text: Bytes) throws(KeyValueError) -> Reply {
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
      guard mark == ":", let number = NumberText.integer(text) else { throw malformed }
      return .integer(number)
    }
  }

  private static func aggregate(_ mark: Unicode.Scalar, _ items: [Reply]) -> Reply {
    guard mark == "%" else { return mark == "~" ? .set(items) : .array(items) }
    return .map(stride(from: 0, to: items.count, by: 2).map { Reply.Pair(items[$0], items[$0 + 1]) })
  }
}
