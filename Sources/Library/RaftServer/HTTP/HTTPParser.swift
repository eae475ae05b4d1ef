import RaftCore
import RaftText

/// The reason why a request is rejected. The connection closes, because the start of the next request is
/// unknown.
package struct HTTPRequestError: Error, Hashable, Sendable {
  package var status: HTTPStatus
  package var reason: String

  init(_ status: HTTPStatus, _ reason: String) { (self.status, self.reason) = (status, reason) }
}

/// Splits a client's bytes into HTTP/1.0 and HTTP/1.1 requests (RFC 9112). It returns a head, and then its body in parts, so
/// that the node can refuse a request before it holds the body.
package struct HTTPParser {
  /// The maximum size of a request line and its headers, in bytes.
  package static let headBytesMax = 16 << 10

  private var bytes: Bytes = []
  /// The position of the first byte that isn't parsed.
  private var start = 0
  /// The number of bytes from there on that are known not to end a head.
  private var searchedCount = 0
  private var body: HTTPBodyDecoder?

  package init() {}

  /// Whether only a part of a request has been returned or has arrived.
  package var isUnfinished: Bool { isInBody || start < bytes.count }

  /// Whether the latest request has more of its body to come.
  package var isInBody: Bool { body != nil }

  /// Whether the request that is incomplete or invalid is a `HEAD`, whose refusal has no body.
  package var isInHeadRequest: Bool { !isInBody && Self.beginsHeadRequest(bytes[start...]) }

  package static func beginsHeadRequest(_ bytes: ArraySlice<UInt8>) -> Bool {
    bytes.drop { $0 <= 0x20 }.starts(with: "HEAD ".utf8)
  }

  /// The memory use in bytes.
  package var heldBytes: Int { bytes.count - start }

  package mutating func append(_ new: Bytes) {
    if start == bytes.count {
      bytes = new
    } else {
      bytes.removeFirst(start)
      bytes += new
    }
    start = 0
  }

  /// Returns the head of the next request, or nil if it's incomplete.
  package mutating func next() throws(HTTPRequestError) -> HTTPRequest? {
    precondition(!isInBody, "a body is read before the next request")
    // Empty lines before a request are ignored.
    while start < bytes.count, bytes[start] == 0x0D || bytes[start] == 0x0A { start += 1 }
    guard let end = try endOfHead() else {
      consume(upTo: start)
      return nil
    }
    let request = try HTTPRequest(head: start..<end, in: bytes)
    if request.hasBody { body = HTTPBodyDecoder(length: request.bodyLength) }
    searchedCount = 0
    consume(upTo: end)
    return request
  }

  /// Returns the position after the empty line, or nil if that hasn't arrived.
  private mutating func endOfHead() throws(HTTPRequestError) -> Int? {
    let limit = min(bytes.count, start + Self.headBytesMax)
    for index in start + searchedCount..<limit where bytes[index] == 0x0A {
      // A head doesn't start with a line break, so both positions are inside it.
      if bytes[index - 1] == 0x0A || bytes[index - 1] == 0x0D && bytes[index - 2] == 0x0A { return index + 1 }
    }
    searchedCount = limit - start
    guard searchedCount == Self.headBytesMax else { return nil }
    guard bytes[start..<limit].contains(0x0A) else {
      throw HTTPRequestError(.targetTooLong, "the request line exceeds \(Self.headBytesMax) bytes")
    }
    throw HTTPRequestError(.headTooLarge, "the request's headers exceed \(Self.headBytesMax) bytes")
  }

  /// Returns the bytes of the body that have arrived since the last call. ``isInBody`` tells whether more follow.
  package mutating func takeBody() throws(HTTPRequestError) -> Bytes {
    var (part, end) = (Bytes(), start)
    if try body?.decode(bytes, from: &end, into: &part) == true { body = nil }
    consume(upTo: end)
    return part
  }

  private mutating func consume(upTo end: Int) {
    if end == bytes.count { (bytes, start) = ([], 0) } else { start = end }
  }

  private static func isVersion(_ word: some Sequence<UInt8>) -> Bool {
    word.elementsEqual("HTTP/1.1".utf8) || word.elementsEqual("HTTP/1.0".utf8)
  }

  /// Returns whether the first line of a connection is HTTP, or nil if more of it is needed.
  ///
  /// Only its end tells. `GET` is also a Redis command, and a web page can choose any method, such as `SET`.
  package static func speaksHTTP(_ bytes: Bytes) -> Bool? {
    if let first = bytes.first, first != UInt8(ascii: "'"), !(0x61...0x7A).contains(first | 0x20) {
      return false
    }
    let head = bytes.prefix(headBytesMax)
    guard let end = head.firstIndex(of: UInt8(ascii: "\n")) else {
      return bytes.count < headBytesMax ? nil : mayBeginRequestLine(head)
    }
    let last = head[..<end].split(separator: UInt8(ascii: " ")).last ?? []
    return isVersion(last.last == UInt8(ascii: "\r") ? last.dropLast() : last)
  }

  /// Whether an overlong line may still end like HTTP. Otherwise, a page could pad its path until the line counts as a Redis command.
  private static func mayBeginRequestLine(_ head: ArraySlice<UInt8>) -> Bool {
    let words = head.split(separator: UInt8(ascii: " "), maxSplits: 2, omittingEmptySubsequences: false)
    guard words.count > 1, words[1].first ?? UInt8(ascii: "/") == UInt8(ascii: "/") else { return false }
    return words.count == 2 || "HTTP/1.".utf8.starts(with: words[2].prefix(7))
  }
}
