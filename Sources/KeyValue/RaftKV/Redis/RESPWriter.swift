import RaftCore
import RaftSystem

/// Writes answers in the client's version of the protocol, RESP2 or RESP3.
///
/// Long answers are encoded in chunks, as the output is taken. Counter-example to encoding them at once: ten million
/// members hold up the loop for a second, and are in memory twice. For long lists, the shell can ``lend()`` that work to
/// another thread.
package struct RESPWriter: Sendable {
  /// Output that isn't encoded yet.
  private enum UnencodedOutput: Sendable {
    case raw(ArraySlice<UInt8>)
    case flat(PackedStringListReply)
    case replies(ArraySlice<Reply>)
    case pairs(ArraySlice<Reply.Pair>, areNested: Bool)
    case transaction(ArraySlice<MultiTransaction.ReplyPart>, ArraySlice<Reply>)

    /// Whether it is a part of a long list, however little of that is left to encode. All of it is left to free.
    var isOfLongList: Bool {
      switch self {
      case .raw, .flat: false
      case .replies(let replies): replies.endIndex >= RESPWriter.longCount
      case .pairs(let pairs, _): pairs.endIndex >= RESPWriter.longCount
      case .transaction(let queued, _): queued.endIndex >= RESPWriter.longCount
      }
    }
  }

  /// The output that isn't encoded yet, for another thread to encode its next chunk.
  struct EncodingJob: Sendable {
    fileprivate var writer = RESPWriter()
    fileprivate let budget: CPUYieldBudget

    mutating func encode() {
      for bytes in stride(from: 4 << 10, through: RESPWriter.laterChunkBytes, by: 4 << 10) {
        writer.encodeRest(upTo: bytes)
        guard writer.hasRest else { return }
        budget.yield()
      }
    }
  }

  /// The number of elements from which a list is long. Encoding them takes about half a millisecond.
  static let longCount = 2_048
  /// The size of the chunks after the first. Other clients may have to wait for one of them.
  private static let laterChunkBytes = 32 << 10
  /// The maximum size of the buffer that an idle client keeps.
  private static let keptBytes = 512

  /// The next piece of the output, which isn't empty if more follows.
  private(set) var bytes = ByteBuffer()
  /// The output after that chunk, in order, with its version of the protocol.
  private var rest: [(item: UnencodedOutput, version: Int)] = []
  /// Whether an ``EncodingJob`` has the output before those items.
  private(set) var isLent = false
  /// The same for all jobs until the output is complete.
  private var budget: CPUYieldBudget?
  /// The approximate size of the answers that those items belong to, and the answers that it doesn't include yet.
  private var restBytes = 0
  private var unmeasured: [Reply] = []
  /// The size of the output from which further output waits for ``take()``.
  var chunkBytes = Int.max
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
  /// Whether ``heldBytes`` lacks an answer until the next chunk is encoded.
  var hasUnmeasured: Bool { !unmeasured.isEmpty }
  /// Whether more output follows the next chunk.
  var hasRest: Bool { isLent || !rest.isEmpty }
  private var isFull: Bool { bytes.count >= chunkBytes || hasRest }

  /// Returns the next piece of the output.
  mutating func take() -> Bytes {
    let piece = bytes.take()
    if !rest.isEmpty, !isLent { encodeRest() }
    return piece
  }

  /// Takes the memory of `spare` for the answers to a pipeline.
  mutating func borrow(_ spare: inout ByteBuffer) { if bytes.isEmpty, !isSilent { swap(&bytes, &spare) } }

  /// Removes the next piece of the output, which was sent. If an idle client can't keep its memory, `spare` gets it.
  mutating func removeChunk(_ spare: inout ByteBuffer) {
    bytes.removeAll()
    if bytes.capacity > Self.keptBytes { spare = exchange(&bytes, with: ByteBuffer()) }
    if !rest.isEmpty, !isLent { encodeRest() }
  }

  mutating func set(_ mode: RESPSession.ReplyMode) {
    switch mode {
    case .on: (isSilent, skipCount) = (false, 0)
    case .off: isSilent = true
    // Skip the answer to this command, and the next one.
    case .skip: if !isSilent { skipCount = 2 }
    }
  }

  /// Hands out the further output if it has a long list. It continues after ``takeBack(_:)``.
  mutating func lend() -> EncodingJob? {
    guard !isLent, rest.contains(where: \.item.isOfLongList) else { return nil }
    var job = EncodingJob(budget: budget.take() ?? CPUYieldBudget())
    (job.writer.rest, job.writer.unmeasured) = (exchange(&rest, with: []), exchange(&unmeasured, with: []))
    isLent = true
    return job
  }

  mutating func takeBack(_ job: EncodingJob) {
    isLent = false
    var encoded = job.writer.bytes
    if bytes.isEmpty { bytes = encoded } else { bytes.append(encoded.take()[...]) }
    rest = job.writer.rest + rest
    restBytes = rest.isEmpty ? 0 : restBytes + job.writer.restBytes
    if rest.contains(where: \.item.isOfLongList) { budget = job.budget }
    for text in job.writer.uncounted { counts?.note(error: text) }
  }

  private mutating func encodeRest(upTo bytesMax: Int = laterChunkBytes) {
    for reply in exchange(&unmeasured, with: []) { restBytes += reply.bytes }
    var waiting = exchange(&rest, with: [])[...]
    let current = (version, chunkBytes)
    chunkBytes = min(chunkBytes, bytesMax)
    while !isFull, let next = waiting.popFirst() {
      version = next.version
      append(next.item)
    }
    (version, chunkBytes) = current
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
  mutating func write(_ queued: [MultiTransaction.ReplyPart], _ replies: [Reply]) {
    guard isExpected else { return }
    append(raw: Bytes("*\(queued.reduce(0) { $0 + $1.count })\r\n".utf8)[...])
    begin(.transaction(queued[...], replies[...]))
    if hasRest { measure(.array(replies)) }
  }

  /// Writes the answer to a short transaction whose commands were all on data.
  mutating func write(transaction replies: ArraySlice<Reply>) {
    guard !isFull else { return write(.array(replies.map(\.withoutWaiting))) }
    guard isExpected else { return }
    writeLine("*", Int64(replies.count))
    for place in replies.indices { append(replies[place].isWaiting ? .nullArray : replies[place]) }
    if hasRest { measure(.array(Array(replies))) }
  }

  /// Counts the memory of an answer that isn't encoded whole. For a long list, the next chunk does that.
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
    let message = Self.encoded(push: parts, version: version)
    append(raw: message[...])
    if hasRest { restBytes += message.count }
  }

  static func encoded(push parts: [Reply], version: Int) -> Bytes {
    var writer = RESPWriter()
    writer.version = version
    writer.writeList(version == 3 ? ">" : "*", parts)
    return writer.bytes.take()
  }

  /// Returns an answer encoded for a version of the protocol.
  package static func encoded(_ reply: Reply, version: Int) -> Bytes {
    var writer = RESPWriter()
    writer.version = version
    writer.append(reply)
    return writer.bytes.take()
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

  private mutating func postpone(_ item: UnencodedOutput) { rest.append((item, version)) }

  /// Starts on the elements of a list, unless it is long and can wait.
  private mutating func begin(_ list: UnencodedOutput) {
    if list.isOfLongList, chunkBytes < .max { postpone(list) } else { append(list) }
  }

  private mutating func append(_ item: UnencodedOutput) {
    switch item {
    case .raw(let content): append(raw: content)
    case .flat(let list): append(itemsOf: list)
    case .replies(let replies): append(replies)
    case .pairs(let pairs, let areNested): append(pairs, areNested: areNested)
    case .transaction(let queued, let replies): append(queued, replies)
    }
  }

  private mutating func append(raw content: ArraySlice<UInt8>) {
    let room = hasRest ? 0 : max(0, chunkBytes - bytes.count)
    guard content.count > room else { return bytes.append(content) }
    bytes.append(content.prefix(room))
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

  private mutating func append(_ queued: ArraySlice<MultiTransaction.ReplyPart>, _ replies: ArraySlice<Reply>)
  {
    var replies = replies
    for place in queued.indices {
      guard !isFull else { return postpone(.transaction(queued[place...], replies)) }
      switch queued[place] {
      case .answered(let reply, let version):
        self.version = version
        append(raw: reply[...])
      case .call: append(replies.popFirst()?.withoutWaiting ?? .null)
      case .bundle(let count):
        append(
          PackedCallBatch.replies(in: replies.popFirst() ?? .null, count: count).map(\.withoutWaiting)[...])
      }
    }
  }

  @inline(__always)
  private mutating func append(_ reply: Reply) {
    guard !isFull else { return postpone(.replies([reply])) }
    if case .bulk(let content) = reply { writeBulk(content) } else { encode(reply) }
  }

  @inline(never)
  private mutating func encode(_ reply: Reply) {
    switch reply {
    case .null: write(version == 3 ? "_\r\n" : "$-1\r\n")
    case .nullArray: write(version == 3 ? "_\r\n" : "*-1\r\n")
    case .status(let text): writeLine("+", text)
    case .error(let text):
      if let counts { counts.note(error: text) } else { uncounted.append(text) }
      writeLine("-", CommandTable.oneLine(text))
    case .integer(let value): writeLine(":", value)
    case .double(let text):
      guard version == 3 else { return writeBulk(Bytes(text.utf8)) }
      // Lua writes NaN with a sign, which the protocol doesn't have.
      writeLine(",", text.utf8.last == UInt8(ascii: "n") ? "nan" : text)
    case .bulk(let content): writeBulk(content)
    case .array(let replies): writeList(mark(of: .array), replies)
    case .set(let replies): writeList(mark(of: .set), replies)
    case .map(let pairs):
      writeHead(of: .map, count: pairs.count)
      begin(.pairs(pairs[...], areNested: false))
    case .pairs(let pairs):
      writeHead(of: .pairs, count: pairs.count)
      begin(.pairs(pairs[...], areNested: version == 3))
    case .streams(let pairs):
      append(version == 3 ? .map(pairs) : .array(pairs.map { .array([$0.key, $0.value]) }))
    case .boolean(let value):
      write(version == 3 ? (value ? "#t\r\n" : "#f\r\n") : (value ? ":1\r\n" : ":0\r\n"))
    case .verbatim(let format, let text):
      if let list = PackedStringListReply(format: format, text: text) { return append(list) }
      if let form = reply.form(inVersion: version) { return append(form) }
      guard version == 3 else { return writeBulk(text) }
      writeLine("=", Int64(text.count + 4))
      // A script can choose a format of any length, but the protocol has room for exactly three bytes.
      bytes.append(ArraySlice((format + "   ").utf8.prefix(3)))
      write(":")
      writeContent(text)
    }
  }

  private func mark(of shape: PackedStringListReply.Shape) -> Unicode.Scalar {
    version == 2 ? "*" : shape == .set ? "~" : shape == .map ? "%" : "*"
  }

  private mutating func writeHead(of shape: PackedStringListReply.Shape, count: Int) {
    writeLine(mark(of: shape), Int64(version == 2 && shape.hasPairs ? 2 * count : count))
  }

  private mutating func append(_ list: PackedStringListReply) {
    writeHead(of: list.shape, count: list.count)
    append(itemsOf: list)
  }

  private mutating func append(itemsOf list: PackedStringListReply) {
    var rest = list
    repeat { encode(chunk: rest.removeChunk()) } while rest.bytes > 0 && !isFull
    if rest.bytes > 0 { postpone(.flat(rest)) }
  }

  private mutating func encode(chunk list: PackedStringListReply) {
    let (hasDoubles, areNested) = (version == 3, version == 3 && list.shape == .pairs)
    var isKey = true
    bytes.append(upTo: list.bytes) { output in
      list.visit { item, isDouble in
        if areNested, isKey { output.append(text: "*2\r\n") }
        if isDouble, hasDoubles { output.append(line: ",", item) } else { output.append(bulk: item) }
        isKey.toggle()
      }
    }
  }

  private mutating func writeList(_ mark: Unicode.Scalar, _ replies: [Reply]) {
    writeLine(mark, Int64(replies.count))
    begin(.replies(replies[...]))
  }

  private mutating func writeBulk(_ content: Bytes) {
    guard content.count <= chunkBytes - bytes.count - 24 else {
      writeLine("$", Int64(content.count))
      return writeContent(content)
    }
    bytes.append(upTo: 26 + content.count) { output in content.withUnsafeBytes { output.append(bulk: $0) } }
  }

  private mutating func writeContent(_ content: Bytes) {
    guard content.count <= chunkBytes - bytes.count else {
      append(raw: content[...])
      return append(raw: [0x0D, 0x0A])
    }
    bytes.append(upTo: content.count + 2) {
      $0.append(content)
      $0.append(text: "\r\n")
    }
  }

  private mutating func writeLine(_ mark: Unicode.Scalar, _ number: Int64) {
    bytes.append(upTo: 24) { $0.append(line: mark, number) }
  }

  private mutating func writeLine(_ mark: Unicode.Scalar, _ text: consuming String) {
    text.withUTF8 { text in
      bytes.append(upTo: text.count + 3) { $0.append(line: mark, UnsafeRawBufferPointer(text)) }
    }
  }

  private mutating func write(_ text: StaticString) {
    bytes.append(upTo: text.utf8CodeUnitCount) { $0.append(text: text) }
  }
}

extension ByteArrayBuilder {
  @inline(__always)
  fileprivate mutating func append(bulk content: UnsafeRawBufferPointer) {
    append(line: "$", Int64(content.count))
    append(raw: content)
    append(text: "\r\n")
  }

  @inline(__always)
  fileprivate mutating func append(line mark: Unicode.Scalar, _ text: UnsafeRawBufferPointer) {
    append(UInt8(ascii: mark))
    append(raw: text)
    append(text: "\r\n")
  }

  /// Appends a line with a mark and a number, which has at most 24 bytes.
  @inline(__always)
  fileprivate mutating func append(line mark: Unicode.Scalar, _ number: Int64) {
    append(UInt8(ascii: mark))
    if number < 0 { append(UInt8(ascii: "-")) }
    append(decimal: number.magnitude)
    append(text: "\r\n")
  }
}
