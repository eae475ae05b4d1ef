import RaftCore
import RaftText

/// The parts of an HTTP request that a node uses.
package struct HTTPRequest: Hashable, Sendable {
  /// Whether the client wants only the header.
  package var isHead: Bool
  /// The path, without the query.
  package var path: String
  /// The value of the `Authorization` header.
  package var authorization: Bytes?
  /// Whether the connection closes after the response.
  package var isLast: Bool
  /// The part of the target after the question mark.
  var query: Bytes = []
  /// The value of the `Host` header, in lower case.
  var host = ""

  /// The endings of names that nobody can register.
  private static let privateSuffixes = [".localhost", ".internal", ".svc", ".cluster.local"]

  /// Returns whether the client has called the node by an IP address, a private name, or the host of one of `addresses`.
  /// Any other name may be that of a web site, which has pointed it at the node to read the answers.
  package func isAddressed(toOneOf addresses: [String]) -> Bool {
    let name = host.prefix { $0 != ":" }
    return !name.contains(".") || name.hasPrefix("[") || name.allSatisfy { "0123456789.".contains($0) }
      || Self.privateSuffixes.contains { name.hasSuffix($0) }
      || addresses.contains { $0.lowercased().hasPrefix("\(name):") }
  }

  /// Returns the decoded value of a parameter of the query; nil if there is none.
  package func parameter(_ name: String) -> Bytes? {
    let start = Bytes("\(name)=".utf8)
    let pair = query.split(separator: UInt8(ascii: "&")).first { $0.starts(with: start) }
    guard let value = pair?.dropFirst(start.count) else { return nil }
    return Bytes(percentEncoded: value.map { $0 == UInt8(ascii: "+") ? 0x20 : $0 })
  }
}

/// The reason why a request is rejected. The connection closes, because the start of the next request is
/// unknown.
package struct HTTPRequestError: Error, Hashable, Sendable {
  package var status: HTTPStatus
  package var reason: String
}

/// Splits a client's bytes into HTTP/1.0 and HTTP/1.1 requests. It supports only GET and HEAD, which have no
/// body. OPTIONS counts as GET, because HAProxy checks servers with it.
package struct HTTPParser {
  /// The maximum size of a request line and its headers, in bytes.
  package static let headBytesMax = 16 << 10

  /// The bytes that have not been parsed, and the incomplete line before them.
  private var bytes: Bytes = []
  private var lineStart = 0
  private var position = 0
  private var headBytes = 0
  private var request: HTTPRequest?

  package init() {}

  /// Whether only a part of a request has arrived.
  package var isUnfinished: Bool { request != nil || lineStart < bytes.count }

  /// The memory use in bytes.
  package var heldBytes: Int { bytes.count }

  package mutating func append(_ new: Bytes) {
    bytes.removeFirst(lineStart)
    position -= lineStart
    lineStart = 0
    bytes += new
  }

  /// Returns the next request, or nil if it's incomplete.
  package mutating func next() throws(HTTPRequestError) -> HTTPRequest? {
    while position < bytes.count {
      position += 1
      headBytes += 1
      guard headBytes <= Self.headBytesMax else {
        throw HTTPRequestError(
          status: .headTooLarge, reason: "the request's headers exceed \(Self.headBytesMax) bytes")
      }
      guard bytes[position - 1] == UInt8(ascii: "\n") else { continue }
      var line = bytes[lineStart..<position - 1]
      lineStart = position
      if line.last == UInt8(ascii: "\r") { line.removeLast() }
      guard line.isEmpty else {
        try take(line)
        continue
      }
      // Empty lines before a request are ignored.
      guard let finished = request.take() else { continue }
      headBytes = 0
      return finished
    }
    return nil
  }

  private mutating func take(_ line: ArraySlice<UInt8>) throws(HTTPRequestError) {
    guard request != nil else {
      request = try Self.request(line)
      return
    }
    guard let colon = line.firstIndex(of: UInt8(ascii: ":")), colon > line.startIndex,
      !line[..<colon].contains(where: { $0 <= 0x20 })
    else {
      throw HTTPRequestError(
        status: .badRequest, reason: "a header line is malformed: it must be NAME: VALUE")
    }
    let value = Bytes(line[(colon + 1)...]).trimmed
    switch Self.lowered(line[..<colon]) {
    case "authorization":
      guard request?.authorization == nil else {
        throw HTTPRequestError(status: .badRequest, reason: "the request has two Authorization headers")
      }
      request?.authorization = value
    case "host": request?.host = Self.lowered(value)
    case "connection":
      let options = Self.lowered(value).split(separator: ",").map { Bytes($0.utf8).trimmed }
      if options.contains(Bytes("close".utf8)) {
        request?.isLast = true
      } else if options.contains(Bytes("keep-alive".utf8)) {
        request?.isLast = false
      }
    case "content-length" where value == [UInt8(ascii: "0")]: break
    case "content-length", "transfer-encoding":
      throw HTTPRequestError(status: .badRequest, reason: "a GET or HEAD request must not have a body")
    default: break
    }
  }

  private static func request(_ line: ArraySlice<UInt8>) throws(HTTPRequestError) -> HTTPRequest {
    let words = line.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
    guard words.count == 3, isVersion(words[2]), let path = path(of: words[1]) else {
      throw HTTPRequestError(
        status: .badRequest, reason: "a request must begin with METHOD /PATH HTTP/1.1")
    }
    guard isMethod(words[0]) else {
      throw HTTPRequestError(status: .badMethod, reason: "only GET and HEAD are served")
    }
    return HTTPRequest(
      isHead: words[0].elementsEqual("HEAD".utf8), path: path,
      isLast: words[2].last == UInt8(ascii: "0"),
      query: Bytes(words[1].drop { $0 != UInt8(ascii: "?") }.dropFirst()))
  }

  /// Returns the path of a target, which may be a whole URL, as for a proxy (RFC 9112, section 3.2).
  private static func path(of target: ArraySlice<UInt8>) -> String? {
    var path = target.prefix { $0 != UInt8(ascii: "?") }
    guard !path.elementsEqual("*".utf8) else { return "/livez" }
    if let scheme = ["http://", "https://"].first(where: { lowered(path.prefix($0.count)) == $0 }) {
      path = path.dropFirst(scheme.count).drop { $0 != UInt8(ascii: "/") }
      if path.isEmpty { return "/" }
    }
    return path.first == UInt8(ascii: "/") ? String(decoding: path, as: UTF8.self) : nil
  }

  private static func isMethod(_ word: some Sequence<UInt8>) -> Bool {
    word.elementsEqual("GET".utf8) || word.elementsEqual("HEAD".utf8) || word.elementsEqual("OPTIONS".utf8)
  }

  private static func isVersion(_ word: some Sequence<UInt8>) -> Bool {
    word.elementsEqual("HTTP/1.1".utf8) || word.elementsEqual("HTTP/1.0".utf8)
  }

  private static func lowered(_ text: some Collection<UInt8>) -> String {
    String(decoding: text, as: UTF8.self).lowercased()
  }

  /// Returns whether the first line of a connection is HTTP, or nil if more of it is needed.
  ///
  /// Only its end tells. `GET` is also a Redis command, and a web page can choose any method, such as `SET`.
  package static func speaksHTTP(_ bytes: Bytes) -> Bool? {
    if let first = bytes.first, !(0x61...0x7A).contains(first | 0x20) { return false }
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

extension Bytes {
  /// The bytes without leading and trailing spaces and tabs.
  fileprivate var trimmed: Bytes {
    func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }
    guard let first = firstIndex(where: { !isBlank($0) }), let last = lastIndex(where: { !isBlank($0) })
    else {
      return []
    }
    return Bytes(self[first...last])
  }
}
