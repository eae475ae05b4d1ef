import RaftCore

/// The head of a response.
package struct HTTPResponseHead: Hashable, Sendable {
  package var status = 0
  /// The header fields, with names in lower case.
  package var fields: [(name: String, value: String)] = []

  package subscript(_ name: String) -> String? { fields.last { $0.name == name }?.value }

  package static func == (one: Self, other: Self) -> Bool {
    one.status == other.status && one.fields.elementsEqual(other.fields, by: ==)
  }

  package func hash(into hasher: inout Hasher) { hasher.combine(status) }
}

/// Parses a single response from an HTTP/1.1 server. It takes the received bytes and returns those of the
/// body.
package struct HTTPResponseParser: Sendable {
  /// The maximum size of the lines before the body, and of a chunk's first line, in bytes.
  private static let headBytesMax = 64 << 10

  private enum State: Hashable {
    case head
    /// This many bytes of the body remain.
    case body(UInt64)
    /// The body ends when the connection closes.
    case untilClosed
    case chunkHead
    case chunk(UInt64)
    case chunkEnd
    case trailer
    case done
  }

  private var state = State.head
  private var line: Bytes = []
  private var headBytes = 0
  private let isHeadRequest: Bool
  package private(set) var head = HTTPResponseHead()
  /// Whether the connection can carry another request after this response.
  package private(set) var keepsConnection = true

  /// Creates a parser for one response. `isHeadRequest` says whether the request was HEAD.
  package init(isHeadRequest: Bool = false) { self.isHeadRequest = isHeadRequest }

  package var isComplete: Bool { state == .done }

  package var hasHead: Bool { state != .head }

  /// Processes received bytes, and returns those of the body.
  ///
  /// - Throws: ``BackupError`` if they are not a valid HTTP response.
  package mutating func take(_ bytes: Bytes) throws(BackupError) -> Bytes {
    var body: Bytes = []
    var position = 0
    while position < bytes.count, state != .done {
      switch state {
      case .body(let left), .chunk(let left):
        let count = Int(min(left, UInt64(bytes.count - position)))
        body += bytes[position..<(position + count)]
        position += count
        advance(by: UInt64(count), of: left)
      case .untilClosed:
        body += bytes[position...]
        position = bytes.count
      default:
        let byte = bytes[position]
        position += 1
        headBytes += 1
        guard headBytes <= Self.headBytesMax else { throw Self.unreadable("its headers are too long") }
        guard byte == UInt8(ascii: "\n") else {
          line.append(byte)
          continue
        }
        if line.last == UInt8(ascii: "\r") { line.removeLast() }
        let text = String(decoding: line, as: UTF8.self)
        line = []
        try take(line: text)
      }
    }
    return body
  }

  /// Records that the server has closed the connection.
  ///
  /// - Throws: ``BackupError`` if part of the response is missing.
  package mutating func inputEnded() throws(BackupError) {
    guard state != .done else { return }
    guard state == .untilClosed else {
      throw BackupError("the connection was closed in the middle of an answer", isPassing: true)
    }
    state = .done
  }

  private mutating func advance(by count: UInt64, of left: UInt64) {
    let rest = left - count
    switch state {
    case .chunk: state = rest > 0 ? .chunk(rest) : .chunkEnd
    default: state = rest > 0 ? .body(rest) : .done
    }
  }

  private mutating func take(line text: String) throws(BackupError) {
    switch state {
    case .head: try take(headLine: text)
    case .chunkHead:
      headBytes = 0
      guard let count = UInt64(text.prefix { $0 != ";" && $0 != " " }, radix: 16) else {
        throw Self.unreadable("a chunk has no length")
      }
      state = count > 0 ? .chunk(count) : .trailer
    case .chunkEnd:
      guard text.isEmpty else { throw Self.unreadable("a chunk is longer than it says") }
      state = .chunkHead
    default: if text.isEmpty { state = .done }
    }
  }

  private mutating func take(headLine text: String) throws(BackupError) {
    guard !text.isEmpty else {
      // Interim responses such as 100 Continue come before the real one.
      guard head.status >= 200 else {
        guard head.status >= 100 else { return }
        head = HTTPResponseHead()
        return
      }
      return try beginBody()
    }
    guard head.status > 0 else {
      let words = text.split(separator: " ")
      guard words.count >= 2, words[0].hasPrefix("HTTP/1."), let status = Int(words[1]),
        (100...599).contains(status)
      else { throw Self.unreadable("it does not speak HTTP") }
      head.status = status
      keepsConnection = words[0] != "HTTP/1.0"
      return
    }
    guard let colon = text.firstIndex(of: ":") else { throw Self.unreadable("a header line is malformed") }
    let value = text[text.index(after: colon)...].drop { $0 == " " || $0 == "\t" }
    let end = value.lastIndex { $0 != " " && $0 != "\t" }.map { value.index(after: $0) } ?? value.startIndex
    head.fields.append((text[..<colon].lowercased(), String(value[..<end])))
  }

  private mutating func beginBody() throws(BackupError) {
    headBytes = 0
    if let connection = head["connection"]?.lowercased() { keepsConnection = connection != "close" }
    if isHeadRequest || head.status == 204 || head.status == 304 {
      state = .done
    } else if let coding = head["transfer-encoding"]?.lowercased(), coding != "identity" {
      guard coding == "chunked" else { throw Self.unreadable("its answer is encoded as '\(coding)'") }
      state = .chunkHead
    } else if let text = head["content-length"] {
      guard let count = UInt64(text) else { throw Self.unreadable("its answer has no length") }
      state = count > 0 ? .body(count) : .done
    } else {
      keepsConnection = false
      state = .untilClosed
    }
  }

  private static func unreadable(_ reason: String) -> BackupError {
    BackupError("the server's answer cannot be read: \(reason)", isPassing: true)
  }
}
