import RaftCore
import RaftJSON
import RaftKV
import RaftKVMachine
import RaftServer

/// A strict reader of what a node sends. It shares no code with the node's writers.
struct StrictReplyReader {
  struct Malformed: Error { let line: String }

  private var bytes: Bytes = []
  private var position = 0
  /// The lists that have begun, from the outermost, with their lengths.
  private var lists: [(count: Int, items: [Reply])] = []

  var isEmpty: Bool { position == bytes.count && lists.isEmpty }

  mutating func append(_ more: Bytes) {
    bytes.removeFirst(exchange(&position, with: 0))
    bytes += more
  }

  /// Returns the next line of JSON; nil if it hasn't arrived completely.
  mutating func nextObject() throws(Malformed) -> JSONValue? {
    guard let end = bytes[position...].firstIndex(of: 0x0A) else { return nil }
    let line = Bytes(bytes[exchange(&position, with: end + 1)..<end])
    var parser = JSONParser()
    guard (try? parser.parse(line)) == line.count, parser.isComplete,
      let value = JSONValue(parser.takeDocument())
    else { throw Malformed(line: String(decoding: line.prefix(80), as: UTF8.self)) }
    return value
  }

  /// Returns the next reply of the Redis protocol; nil if it hasn't arrived completely. Maps and pushes become lists.
  mutating func nextReply(version: Int) throws(Malformed) -> Reply? {
    while true {
      var reply: Reply
      if let list = lists.last, list.items.count == list.count {
        reply = .array(lists.removeLast().items)
      } else {
        let depth = lists.count
        guard let item = try nextItem(version: version) else { return nil }
        guard lists.count == depth else { continue }
        reply = item
      }
      guard !lists.isEmpty else { return reply }
      lists[lists.count - 1].items.append(exchange(&reply, with: .null))
    }
  }

  /// Reads a single value, or the beginning of a list.
  private mutating func nextItem(version: Int) throws(Malformed) -> Reply? {
    guard let end = bytes[position...].firstIndex(of: 0x0A) else { return nil }
    guard end >= position + 2, bytes[end - 1] == 0x0D else { throw malformed }
    let text = String(decoding: bytes[position + 1..<end - 1], as: UTF8.self)
    var (item, next) = (Reply.null, end + 1)
    switch (Unicode.Scalar(bytes[position]), Int(text)) {
    case ("+", _): item = .status(text)
    case ("-", _): item = .error(text)
    case (":", let number?): item = .integer(Int64(number))
    case ("_", _) where text.isEmpty && version == 3: break
    case ("$", -1) where version == 2, ("*", -1) where version == 2: break
    case ("$", let count?) where count >= 0:
      next += count + 2
      guard next <= bytes.count else { return nil }
      guard bytes[next - 2] == 0x0D, bytes[next - 1] == 0x0A else { throw malformed }
      item = .bulk(Bytes(bytes[end + 1..<next - 2]))
    case ("*", let count?) where count >= 0, (">", let count?) where count > 0 && version == 3:
      lists.append((count, []))
    case ("%", let count?) where count >= 0 && version == 3: lists.append((2 * count, []))
    default: throw malformed
    }
    position = next
    return item
  }

  private var malformed: Malformed {
    Malformed(line: String(decoding: bytes[position...].prefix(80), as: UTF8.self))
  }
}
