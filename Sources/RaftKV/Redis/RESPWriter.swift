import RaftCore

/// Writes answers in the client's version of the protocol, RESP2 or RESP3.
struct RESPWriter: Sendable {
  private(set) var bytes: Bytes = []
  /// The version of the protocol, 2 or 3.
  var version = 2
  /// Whether the client has turned answers off.
  var isSilent = false
  /// The number of answers to skip.
  var skipCount = 0
  /// The statistics that count the errors.
  var counts: CommandCounts?

  /// Returns the output, and clears it.
  mutating func take() -> Bytes {
    defer { bytes = [] }
    return bytes
  }

  /// Writes the answer to a request.
  mutating func write(_ reply: Reply) {
    guard isExpected else { return }
    // Growing step by step would copy a long answer twice.
    if bytes.isEmpty, case .array = reply { bytes.reserveCapacity(reply.bytes) }
    append(reply)
  }

  /// Writes the answer to a transaction. It combines the answers of the connection with those of the data, in
  /// the order of the commands.
  mutating func write(_ queued: [Transaction.Queued], _ replies: [Reply]) {
    guard isExpected else { return }
    var rest = replies[...]
    writeLine("*", String(queued.count))
    for item in queued {
      switch item {
      case .answered(let reply, let version):
        self.version = version
        bytes += reply
      case .call: append(rest.popFirst() ?? .null)
      }
    }
  }

  /// Writes a message that isn't an answer, or is one of several. RESP3 distinguishes such messages from
  /// answers.
  mutating func write(push parts: [Reply]) {
    bytes += Self.encoded(push: parts, version: version)
  }

  static func encoded(push parts: [Reply], version: Int) -> Bytes {
    var writer = RESPWriter()
    writer.version = version
    writer.writeList(version == 3 ? ">" : "*", parts)
    return writer.bytes
  }

  /// Returns an answer encoded for a version of the protocol.
  static func encoded(_ reply: Reply, version: Int) -> Bytes {
    var writer = RESPWriter()
    writer.version = version
    writer.append(reply)
    return writer.bytes
  }

  /// Whether the client wants the next answer.
  private var isExpected: Bool {
    mutating get {
      guard skipCount == 0 else {
        skipCount -= 1
        return false
      }
      return !isSilent
    }
  }

  private mutating func append(_ reply: Reply) {
    switch reply {
    case .null: write(version == 3 ? "_\r\n" : "$-1\r\n")
    case .nullArray: write(version == 3 ? "_\r\n" : "*-1\r\n")
    case .status(let text): writeLine("+", text)
    case .error(let text):
      counts?.note(error: text)
      writeLine("-", CommandTable.oneLine(text))
    case .integer(let value): writeLine(":", String(value))
    case .double(let text): if version == 3 { writeLine(",", text) } else { writeBulk(Bytes(text.utf8)) }
    case .bulk(let content): writeBulk(content)
    case .array(let replies): writeList("*", replies)
    case .set(let replies): writeList(version == 3 ? "~" : "*", replies)
    case .map(let pairs):
      writeLine(version == 3 ? "%" : "*", String(version == 3 ? pairs.count : 2 * pairs.count))
      for pair in pairs {
        append(pair.key)
        append(pair.value)
      }
    case .pairs(let pairs):
      writeLine("*", String(version == 3 ? pairs.count : 2 * pairs.count))
      for pair in pairs {
        if version == 3 { writeLine("*", "2") }
        append(pair.key)
        append(pair.value)
      }
    case .streams(let pairs):
      append(version == 3 ? .map(pairs) : .array(pairs.map { .array([$0.key, $0.value]) }))
    case .boolean(let value):
      write(version == 3 ? (value ? "#t\r\n" : "#f\r\n") : (value ? ":1\r\n" : ":0\r\n"))
    case .verbatim(let format, let text):
      guard version == 3 else { return writeBulk(text) }
      writeLine("=", String(text.count + 4))
      bytes += format.utf8
      bytes.append(UInt8(ascii: ":"))
      bytes += text
      write("\r\n")
    }
  }

  private mutating func writeList(_ mark: Unicode.Scalar, _ replies: [Reply]) {
    writeLine(mark, String(replies.count))
    for reply in replies { append(reply) }
  }

  private mutating func writeBulk(_ content: Bytes) {
    if bytes.isEmpty { bytes.reserveCapacity(content.count + Reply.overheadBytes) }
    writeLine("$", String(content.count))
    bytes += content
    write("\r\n")
  }

  private mutating func writeLine(_ mark: Unicode.Scalar, _ text: consuming String) {
    bytes.append(UInt8(ascii: mark))
    text.withUTF8 { bytes.append(contentsOf: $0) }
    write("\r\n")
  }

  private mutating func write(_ text: StaticString) { text.withUTF8Buffer { bytes.append(contentsOf: $0) } }
}
