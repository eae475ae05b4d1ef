import RaftCore
import RaftSystem

/// Writes answers in the client's version of the protocol, RESP2 or RESP3.
///
/// Long answers are encoded in pieces, as the output is taken. Counter-example to encoding them at once: ten million
/// members hold up the loop for a second, and are in memory twice. For long lists, the shell can ``lend()`` that work to
/// another thread.
struct RESPWriter: Sendable {
  /// Output that isn't encoded yet.
  private enum Rest: Sendable {
    case raw(ArraySlice<UInt8>)
    case replies(ArraySlice<Reply>)
    case pairs(ArraySlice<Reply.Pair>, areNested: Bool)
    case transaction(ArraySlice<Transaction.Queued>, ArraySlice<Reply>)

    /// Whether it is a part of a long list, however little of that is left to encode. All of it is left to free.
    var isOfLongList: Bool {
      switch self {
      case .raw: false
      case .replies(let replies): replies.endIndex >= RESPWriter.longCount
      case .pairs(let pairs, _): pairs.endIndex >= RESPWriter.longCount
      case .transaction(let queued, _): queued.endIndex >= RESPWriter.longCount
      }
    }
  }

  /// The output that isn't encoded yet, for another thread to encode its next piece.
  struct Loan: Sendable {
    fileprivate var writer = RESPWriter()
    fileprivate let courtesy: Courtesy

    mutating func encode() {
      for bytes in stride(from: 4 << 10, through: RESPWriter.laterPieceBytes, by: 4 << 10) {
        writer.encodeRest(upTo: bytes)
        guard writer.hasRest else { return }
        courtesy.giveWay()
      }
    }
  }

  /// The number of elements from which a list is long. Encoding them takes about half a millisecond.
  static let longCount = 2_048
  /// The size of the pieces after the first. Other clients may have to wait for one of them.
  private static let laterPieceBytes = 32 << 10

  /// The next piece of the output, which isn't empty if more follows.
  private(set) var bytes: Bytes = []
  /// The output after that piece, in order, with its version of the protocol.
  private var rest: [(item: Rest, version: Int)] = []
  /// Whether a ``Loan`` has the output before those items.
  private(set) var isLent = false
  /// The same for all loans until the output is complete.
  private var courtesy: Courtesy?
  /// The approximate size of the answers that those items belong to, and the answers that it doesn't include yet.
  private var restBytes = 0
  private var unmeasured: [Reply] = []
  /// The size of the output from which further output waits for ``take()``.
  var pieceBytes = Int.max
  /// The version of the protocol, 2 or 3.
  var version = 2
  /// Whether the client has turned answers off.
  var isSilent = false
  /// The number of answers to skip.
  var skipCount = 0
  /// The statistics that count the errors.
  var counts: CommandCounts?
  /// The errors that were written without ``counts``.
  private var uncounted: [String] = []

  /// The memory use in bytes.
  var heldBytes: Int { bytes.count + restBytes }
  /// Whether ``heldBytes`` lacks an answer until the next piece is encoded.
  var hasUnmeasured: Bool { !unmeasured.isEmpty }
  /// Whether more output follows the next piece.
  var hasRest: Bool { isLent || !rest.isEmpty }
  private var isFull: Bool { bytes.count >= pieceBytes || hasRest }

  /// Returns the next piece of the output.
  mutating func take() -> Bytes {
    let piece = exchange(&bytes, with: [])
    if !rest.isEmpty, !isLent { encodeRest() }
    return piece
  }

  /// Hands out the further output if it has a long list. It continues after ``takeBack(_:)``.
  mutating func lend() -> Loan? {
    guard !isLent, rest.contains(where: \.item.isOfLongList) else { return nil }
    var loan = Loan(courtesy: courtesy.take() ?? Courtesy())
    (loan.writer.rest, loan.writer.unmeasured) = (exchange(&rest, with: []), exchange(&unmeasured, with: []))
    isLent = true
    return loan
  }

  mutating func takeBack(_ loan: Loan) {
    isLent = false
    if bytes.isEmpty { bytes = loan.writer.bytes } else { bytes += loan.writer.bytes }
    rest = loan.writer.rest + rest
    restBytes = rest.isEmpty ? 0 : restBytes + loan.writer.restBytes
    if rest.contains(where: \.item.isOfLongList) { courtesy = loan.courtesy }
    for text in loan.writer.uncounted { counts?.note(error: text) }
  }

  private mutating func encodeRest(upTo bytesMax: Int = laterPieceBytes) {
    for reply in exchange(&unmeasured, with: []) { restBytes += reply.bytes }
    var waiting = exchange(&rest, with: [])[...]
    let current = (version, pieceBytes)
    pieceBytes = min(pieceBytes, bytesMax)
    while !isFull, let next = waiting.popFirst() {
      version = next.version
      append(next.item)
    }
    (version, pieceBytes) = current
    rest += waiting
    if rest.isEmpty { restBytes = 0 }
  }

  /// Writes the answer to a request.
  mutating func write(_ reply: Reply) {
    guard isExpected else { return }
    append(reply)
    if hasRest { measure(reply) }
  }

  /// Writes the answer to a transaction. It combines the answers of the connection with those of the data, in
  /// the order of the commands.
  mutating func write(_ queued: [Transaction.Queued], _ replies: [Reply]) {
    guard isExpected else { return }
    append(raw: Bytes("*\(queued.reduce(0) { $0 + $1.count })\r\n".utf8)[...])
    begin(.transaction(queued[...], replies[...]))
    if hasRest { measure(.array(replies)) }
  }

  /// Counts the memory of an answer that isn't encoded whole. For a long list, the next piece does that.
  private mutating func measure(_ reply: Reply) {
    if rest.contains(where: \.item.isOfLongList) {
      unmeasured.append(reply)
    } else {
      restBytes += reply.bytes
    }
  }

  /// Writes a message that isn't an answer, or is one of several. RESP3 distinguishes such messages from
  /// answers.
  mutating func write(push parts: [Reply]) {
    append(raw: Self.encoded(push: parts, version: version)[...])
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

  private mutating func postpone(_ item: Rest) { rest.append((item, version)) }

  /// Starts on the elements of a list, unless it is long and can wait.
  private mutating func begin(_ list: Rest) {
    if list.isOfLongList, pieceBytes < .max { postpone(list) } else { append(list) }
  }

  private mutating func append(_ item: Rest) {
    switch item {
    case .raw(let content): append(raw: content)
    case .replies(let replies): append(replies)
    case .pairs(let pairs, let areNested): append(pairs, areNested: areNested)
    case .transaction(let queued, let replies): append(queued, replies)
    }
  }

  private mutating func append(raw content: ArraySlice<UInt8>) {
    let room = hasRest ? 0 : max(0, pieceBytes - bytes.count)
    guard content.count > room else { return bytes.append(contentsOf: content) }
    bytes += content.prefix(room)
    postpone(.raw(content.dropFirst(room)))
  }

  private mutating func append(_ replies: ArraySlice<Reply>) {
    for place in replies.indices {
      guard !isFull else { return postpone(.replies(replies[place...])) }
      append(replies[place])
    }
  }

  private mutating func append(_ pairs: ArraySlice<Reply.Pair>, areNested: Bool) {
    for place in pairs.indices {
      guard !isFull else { return postpone(.pairs(pairs[place...], areNested: areNested)) }
      if areNested { write("*2\r\n") }
      append(pairs[place].key)
      append(pairs[place].value)
    }
  }

  private mutating func append(_ queued: ArraySlice<Transaction.Queued>, _ replies: ArraySlice<Reply>) {
    var replies = replies
    for place in queued.indices {
      guard !isFull else { return postpone(.transaction(queued[place...], replies)) }
      switch queued[place] {
      case .answered(let reply, let version):
        self.version = version
        append(raw: reply[...])
      case .call: append(replies.popFirst()?.withoutWaiting ?? .null)
      case .bundle(let count):
        append(CallBundle.replies(in: replies.popFirst() ?? .null, count: count).map(\.withoutWaiting)[...])
      }
    }
  }

  private mutating func append(_ reply: Reply) {
    guard !isFull else { return postpone(.replies([reply])) }
    switch reply {
    case .null: write(version == 3 ? "_\r\n" : "$-1\r\n")
    case .nullArray: write(version == 3 ? "_\r\n" : "*-1\r\n")
    case .status(let text): writeLine("+", text)
    case .error(let text):
      if let counts { counts.note(error: text) } else { uncounted.append(text) }
      writeLine("-", CommandTable.oneLine(text))
    case .integer(let value): writeLine(":", String(value))
    case .double(let text): if version == 3 { writeLine(",", text) } else { writeBulk(Bytes(text.utf8)) }
    case .bulk(let content): writeBulk(content)
    case .array(let replies): writeList("*", replies)
    case .set(let replies): writeList(version == 3 ? "~" : "*", replies)
    case .map(let pairs):
      writeLine(version == 3 ? "%" : "*", String(version == 3 ? pairs.count : 2 * pairs.count))
      begin(.pairs(pairs[...], areNested: false))
    case .pairs(let pairs):
      writeLine("*", String(version == 3 ? pairs.count : 2 * pairs.count))
      begin(.pairs(pairs[...], areNested: version == 3))
    case .streams(let pairs):
      append(version == 3 ? .map(pairs) : .array(pairs.map { .array([$0.key, $0.value]) }))
    case .boolean(let value):
      write(version == 3 ? (value ? "#t\r\n" : "#f\r\n") : (value ? ":1\r\n" : ":0\r\n"))
    case .verbatim(let format, let text):
      guard version == 3 else { return writeBulk(text) }
      writeLine("=", String(text.count + 4))
      bytes += format.utf8
      bytes.append(UInt8(ascii: ":"))
      writeContent(text)
    }
  }

  private mutating func writeList(_ mark: Unicode.Scalar, _ replies: [Reply]) {
    writeLine(mark, String(replies.count))
    begin(.replies(replies[...]))
  }

  private mutating func writeBulk(_ content: Bytes) {
    if bytes.isEmpty { bytes.reserveCapacity(min(content.count, pieceBytes) + Reply.overheadBytes) }
    writeLine("$", String(content.count))
    writeContent(content)
  }

  private mutating func writeContent(_ content: Bytes) {
    guard content.count <= pieceBytes - bytes.count else {
      append(raw: content[...])
      return append(raw: [0x0D, 0x0A])
    }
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
