import DequeModule
import RaftCore
import RaftSystem

/// An error for bytes that aren't a valid request. The connection closes after the error, because the start
/// of the next request is unknown.
struct RESPProtocolError: Error, Hashable, Sendable {
  /// The error message for the client.
  let text: String

  init(_ reason: String) { text = "ERR Protocol error: \(reason)" }
}

/// Parses bytes, in parts of any size, into requests. A request is an array of bulk strings, or a line of
/// words.
///
/// The parser holds only the bytes that have arrived, whatever length the client announced. It discards words
/// that are too long as they arrive, so that the client can receive the error and continue. If the node
/// closed the connection while the client is still writing, the connection would break before the client
/// reads the reason.
struct RESPParser: Sendable {
  /// The maximum number of words in a request.
  static let wordsMax = 1 << 20
  /// The maximum size of the words in a request, in bytes.
  static let requestBytesMax = 128 << 20
  /// The maximum size of a word that the parser discards. If a client announces a longer one, the connection
  /// closes.
  static let announcedBytesMax = 512 << 20
  /// The memory that a request takes in addition to its words and their lengths.
  static let requestOverheadBytes = 96
  /// The maximum size of a request whose buffer is reused, in bytes.
  private static let bytesReused = 4 << 10
  /// The maximum size of each buffer that an idle client keeps.
  private static let bytesKept = 512
  /// The maximum size of a line in bytes.
  private static let lineBytesMax = 64 << 10
  /// The maximum number of parsed bytes that stay in the buffer while more arrive.
  private static let readBytesKept = 64 << 10
  /// The number of unparsed bytes from which further ones wait outside the buffer. Counter-example to one buffer: a client
  /// sends 128 MiB before it reads a reply, and each time the buffer grows or shrinks, the loop copies half of that.
  private static let unparsedBytesMax = 256 << 10
  /// The size from which a request's buffer grows by the announced length, and is copied at the end only to drop spare room.
  private static let largeBytes = 256 << 10
  /// The size from which it isn't copied at all.
  private static let copiedBytesMax = 4 << 20

  /// The size up to which requests that arrive together share their memory, in bytes.
  private static let sharedBytesMax = 16 << 10

  /// The maximum size of a word in bytes.
  private let wordBytesMax: Int
  /// The whole requests before the buffer, between two positions. Each has the number of its words and their size (4 bytes
  /// each), and then its ``Words``.
  private var whole: Bytes = []
  private var wholeStart = 0
  private var wholeEnd = 0
  private var buffer: Bytes = []
  private var start = 0
  /// The bytes that follow the buffer, and their number.
  private var later: Deque<Bytes> = []
  private var laterBytes = 0
  /// The words of the current request, in the format of ``Words``.
  private var words = ByteWriter()
  private var wordCount = 0
  /// The number of words that the current request still needs; nil between requests.
  private var missing: Int?
  /// The number of bytes that the current word still needs; nil if its length hasn't been read yet.
  private var length: Int?
  /// The number of bytes that must still be discarded.
  private var excessBytes = 0
  /// The error for the last or current request, if a part of it was discarded.
  private(set) var refusal: String?

  init(wordBytesMax: Int) { self.wordBytesMax = wordBytesMax }

  /// The memory use in bytes.
  var heldBytes: Int { wholeEnd - wholeStart + buffer.count + laterBytes + words.count }

  /// The number of bytes that the client has announced, and that the parser will keep when they arrive.
  var announcedBytes: Int { min(length ?? 0, wordBytesMax) }

  /// Whether a part of a request has arrived.
  var isInRequest: Bool {
    missing != nil || wholeStart < wholeEnd || start < buffer.count || laterBytes > 0
  }

  mutating func append(_ bytes: Bytes) {
    guard laterBytes > 0 || buffer.count - start >= Self.unparsedBytesMax else { return extend(by: bytes) }
    laterBytes += bytes.count
    guard !later.isEmpty, later[later.count - 1].count < Self.readBytesKept else {
      return later.append(bytes)
    }
    later[later.count - 1] += bytes
  }

  private mutating func extend(by bytes: Bytes) {
    if start == buffer.count {
      buffer = bytes
      start = 0
      return
    }
    if start > Self.readBytesKept, start > buffer.count / 2 {
      buffer = Bytes(buffer[start...])
      start = 0
    }
    buffer += bytes
  }

  /// Returns the next complete request, or nil if there is none. A request has at least one word, and may share its
  /// memory with its neighbors.
  @inline(__always)
  mutating func next() throws(RESPProtocolError) -> Words? {
    wholeStart < wholeEnd ? takeWhole() : try parse()
  }

  private mutating func parse() throws(RESPProtocolError) -> Words? {
    if isInRequest, let request = try read() { return request }
    while laterBytes > 0, let bytes = later.popFirst() {
      laterBytes -= bytes.count
      extend(by: bytes)
      if let request = try read() { return request }
    }
    // Idle clients hold little memory.
    if whole.count > Self.bytesKept { whole = [] }
    if start == buffer.count {
      if start > 0 { (buffer, start) = ([], 0) }
      if missing == nil, words.bytes.capacity > Self.bytesKept { words = ByteWriter() }
    }
    return nil
  }

  private mutating func read() throws(RESPProtocolError) -> Words? {
    while start < buffer.count || missing == 0 {
      if missing == nil {
        refusal = nil
        guard buffer[start] == UInt8(ascii: "*") else {
          guard let line = try takeLine("too big inline request") else { return nil }
          guard let words = InlineCommandParser.split(line) else {
            throw RESPProtocolError("unbalanced quotes in request")
          }
          if words.isEmpty { continue }
          return Words(words)
        }
        if readWhole() { return takeWhole() }
        guard try beginArray() else { return nil }
        continue
      }
      if missing == 0 {
        if let request = takeWords() { return request }
        continue
      }
      guard try takeWord() else { return nil }
    }
    return nil
  }

  /// Moves the ordinary requests that have arrived whole to ``whole``, with a single copy and at most one allocation.
  /// Returns false if the next request isn't one of them.
  private mutating func readWhole() -> Bool {
    let (start, wordBytesMax, arrived) = (start, wordBytesMax, buffer.count - start)
    // If earlier requests still use this memory, writing to it makes a copy.
    var (requests, end) = (exchange(&whole, with: []), 0)
    let read = buffer.withUnsafeBytes { buffer in
      var scanner = RESPFramingScanner(
        UnsafeRawBufferPointer(rebasing: buffer[start...]), wordBytesMax: wordBytesMax)
      var size = arrived
      if size > Self.sharedBytesMax {
        guard let first = scanner.measureRequest(), first <= Self.requestBytesMax else { return 0 }
        size = max(first, Self.sharedBytesMax)
      }
      if requests.count < size + 8 { requests = Bytes(repeatElement(0, count: size + 32)) }
      end = requests.withUnsafeMutableBytes { Self.copyRequests(from: &scanner, to: $0) }
      return scanner.place
    }
    (whole, wholeStart, wholeEnd, self.start) = (requests, 0, end, start + read)
    if read == arrived { (buffer, self.start) = ([], 0) }
    return read > 0
  }

  /// Copies as many requests as fit, in the layout of ``whole``, and returns their size.
  @inline(__always)
  private static func copyRequests(
    from scanner: inout RESPFramingScanner, to memory: UnsafeMutableRawBufferPointer
  )
    -> Int
  {
    var start = 0
    while start + 8 < memory.count {
      var count: Int?
      let end = ByteArrayBuilder.fill(memory, from: start + 8) { count = scanner.copyRequest(to: &$0) }
      guard let count else { break }
      _ = ByteArrayBuilder.fill(memory, from: start) {
        $0.append(littleEndian: UInt64(end - start - 8) << 32 | UInt64(count))
      }
      start = end
    }
    return start
  }

  @inline(__always)
  private mutating func takeWhole() -> Words {
    let first = wholeStart + 8
    let head = whole.withUnsafeBytes {
      UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: first - 8, as: UInt64.self))
    }
    wholeStart = first + Int(head >> 32)
    let request = Words(whole[first..<wholeStart], count: Int(head & 0xFFFF_FFFF))
    if wholeStart == wholeEnd, whole.count > Self.bytesKept { whole = [] }
    return request
  }

  /// Returns the complete request, or nil if it has no words.
  private mutating func takeWords() -> Words? {
    missing = nil
    guard wordCount > 0 else { return nil }
    defer { wordCount = 0 }
    let isTight = words.bytes.capacity - words.count <= words.count / 8
    guard words.count < (isTight ? Self.largeBytes : Self.copiedBytesMax) else {
      defer { words = ByteWriter() }
      return Words(words.bytes[...], count: wordCount)
    }
    // An array created from a slice that covers all of another array shares its memory. Counter-example:
    // after a request of 4 KB, ten thousand short ones wait in a transaction. Each takes 4 KB, but counts as
    // a hundredth of that.
    let exact = words.bytes.withUnsafeBufferPointer { Bytes($0) }
    if words.count > Self.bytesReused {
      words = ByteWriter()
    } else {
      words.bytes.removeAll(keepingCapacity: true)
    }
    return Words(exact[...], count: wordCount)
  }

  private mutating func beginArray() throws(RESPProtocolError) -> Bool {
    guard let line = try takeLine("too big mbulk count string") else { return false }
    guard let count = NumberText.integer(line.dropFirst()), count <= Self.wordsMax else {
      throw RESPProtocolError("invalid multibulk length")
    }
    missing = max(0, Int(count))
    return true
  }

  /// Reads a word or its length. Returns false if more bytes are needed.
  private mutating func takeWord() throws(RESPProtocolError) -> Bool {
    guard excessBytes == 0 else { return throwAway() }
    guard let length else {
      guard let line = try takeLine("too big bulk count string") else { return false }
      guard line.first == UInt8(ascii: "$") else {
        throw RESPProtocolError("expected '$', got '\(Self.shown(line.first ?? 0))'")
      }
      guard let count = NumberText.integer(line.dropFirst()), count >= 0, count <= Self.announcedBytesMax
      else {
        throw RESPProtocolError("invalid bulk length")
      }
      begin(wordOf: Int(count))
      return true
    }
    let count = min(length, buffer.count - start)
    if words.count + count >= Self.largeBytes { makeRoom(for: count, of: length) }
    words.writeRaw(buffer[start..<(start + count)])
    start += count
    self.length = length - count
    guard count == length, buffer.count - start >= 2 else { return false }
    start += 2
    self.length = nil
    finishWord()
    return true
  }

  /// Grows the buffer for the arrived part of a word, to at most four times its contents. Otherwise, eight clients that
  /// have begun large requests would exhaust a `ulimit -d` of 1 GiB, which counts unused pages too.
  private mutating func makeRoom(for count: Int, of length: Int) {
    let arrived = words.count + count
    guard arrived > words.bytes.capacity else { return }
    // Short words, such as options, often follow.
    var capacity = words.count + length + 4_096
    while capacity > 4 * arrived { capacity = (capacity + 3) / 4 }
    if capacity > words.count + length, missing ?? 0 > 1 { capacity = max(capacity, 2 * words.count) }
    words.bytes.reserveCapacity(capacity)
  }

  private mutating func begin(wordOf count: Int) {
    if count > wordBytesMax {
      refusal = Self.tooLong(count, limit: wordBytesMax)
    } else if words.count + count > Self.requestBytesMax {
      refusal = "ERR the request is too long; the limit is \(Self.requestBytesMax) bytes"
    } else {
      length = count
      words.write(UInt32(count))
      return
    }
    excessBytes = count + 2
  }

  /// Returns the error for a value or another argument that is too long.
  static func tooLong(_ count: Int, limit: Int) -> String {
    "ERR string exceeds maximum allowed size (\(count) bytes; the limit is \(limit), set by --value-bytes-max)"
  }

  /// Discards the available part of a word that is too long. An empty word takes its place.
  private mutating func throwAway() -> Bool {
    let count = min(excessBytes, buffer.count - start)
    start += count
    excessBytes -= count
    guard excessBytes == 0 else { return false }
    words.write(0 as UInt32)
    finishWord()
    return true
  }

  private mutating func finishWord() {
    wordCount += 1
    missing = missing.map { $0 - 1 }
  }

  private static func shown(_ byte: UInt8) -> String {
    (0x20..<0x7F).contains(byte) ? String(UnicodeScalar(byte)) : " "
  }

  /// Returns the bytes up to the next line break, and consumes both. Returns nil if there is no line break
  /// yet.
  private mutating func takeLine(_ complaint: String) throws(RESPProtocolError) -> ArraySlice<UInt8>? {
    let window = buffer[start..<min(buffer.count, start + Self.lineBytesMax)]
    guard let end = window.firstIndex(of: UInt8(ascii: "\n")) else {
      if window.count == Self.lineBytesMax { throw RESPProtocolError(complaint) }
      return nil
    }
    let line = buffer[start..<end]
    start = end + 1
    return line.last == UInt8(ascii: "\r") ? line.dropLast() : line
  }
}
