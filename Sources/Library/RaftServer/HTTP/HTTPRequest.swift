import RaftCore
import RaftText

/// The methods of RFC 9110, and `PATCH`.
package enum HTTPMethod: String, CaseIterable, Sendable {
  case get = "GET"
  case put = "PUT"
  case head = "HEAD"
  case delete = "DELETE"
  case patch = "PATCH"
  case post = "POST"
  case options = "OPTIONS"
  case trace = "TRACE"
  case connect = "CONNECT"

  /// Whether a request only reads.
  package var isSafe: Bool { self == .get || self == .head || self == .options }
}

/// The head of an HTTP request. It refers to the bytes in which it arrived, so that parsing copies nothing.
package struct HTTPRequest: Sendable {
  /// The header fields that a node reads.
  package enum Field: String, CaseIterable, Sendable {
    case host
    case authorization
    case contentLength = "content-length"
    case contentType = "content-type"
    case origin
    case lastEventID = "last-event-id"
    case fetchSite = "sec-fetch-site"
    case fetchDestination = "sec-fetch-dest"
    case contentRange = "content-range"
    // These are lists, so they may be repeated.
    case connection
    case expect
    case transferEncoding = "transfer-encoding"
    case contentEncoding = "content-encoding"
    case ifMatch = "if-match"
    case ifNoneMatch = "if-none-match"
    case forwarded
    case forwardedFor = "x-forwarded-for"
    case realIP = "x-real-ip"
    case via

    fileprivate var isList: Bool {
      switch self {
      case .connection, .expect, .transferEncoding, .contentEncoding, .ifMatch, .ifNoneMatch: true
      default: isOfProxy
      }
    }

    fileprivate var isOfProxy: Bool {
      self == .forwarded || self == .forwardedFor || self == .realIP || self == .via
    }
  }

  private static let methods = HTTPMethod.allCases.map { (name: Bytes($0.rawValue.utf8), method: $0) }
  private static let fieldsByLength = (0..<32).map { length in
    Field.allCases.map { (name: Bytes($0.rawValue.utf8), field: $0) }.filter { $0.name.count == length }
  }

  private let bytes: Bytes
  private var fields: [(field: Field, value: Range<Int>)] = []
  private var pathRange = 0..<0
  private var queryRange = 0..<0
  /// The host in the target, if that is a whole URL.
  private var authority: Range<Int>?

  /// Nil for a method that the node doesn't know.
  package private(set) var method: HTTPMethod?
  /// Whether the client speaks HTTP/1.0, and so knows no chunks.
  package private(set) var isVersion10 = false
  /// Whether the connection closes after the response.
  package private(set) var isLast = false
  /// The size of the body in bytes; nil if it comes in chunks.
  package private(set) var bodyLength: Int? = 0
  /// Whether the client waits for a `100 Continue` before it sends the body.
  package private(set) var expectsContinue = false

  /// Whether the client wants only the header.
  package var isHead: Bool { method == .head }
  package var hasBody: Bool { bodyLength != 0 }
  /// Whether the request shows signs of a proxy. By default, nginx adds no header. Before 1.29.7, it speaks HTTP/1.0, which
  /// browsers and client libraries don't.
  package var mayBeForwarded: Bool { isVersion10 || fields.contains { $0.field.isOfProxy } }

  /// The path as it was sent, and the part of the target after the question mark.
  package var encodedPath: ArraySlice<UInt8> { bytes[pathRange] }
  package var query: ArraySlice<UInt8> { bytes[queryRange] }

  /// The path, without the query. `OPTIONS *` asks whether the server is there.
  package var path: String {
    if encodedPath.first == UInt8(ascii: "*") { return "/livez" }
    return pathRange.isEmpty ? "/" : String(decoding: encodedPath, as: UTF8.self)
  }

  /// The name and port by which the client has called the node; empty if it names none.
  package var host: ArraySlice<UInt8> { authority.map { bytes[$0] } ?? self[.host] ?? [] }

  /// The media type of the body in lower case, without its parameters; empty if there is none.
  package var mediaType: String {
    self[.contentType]?.prefix { $0 != UInt8(ascii: ";") }.trimmedBlanks.loweredText ?? ""
  }

  /// Returns the value of a field. The lines of a list are joined by commas.
  package subscript(field: Field) -> ArraySlice<UInt8>? {
    var value: ArraySlice<UInt8>?
    for line in fields where line.field == field {
      value = value.map { $0 + [UInt8(ascii: ",")] + bytes[line.value] } ?? bytes[line.value]
    }
    return value
  }

  /// Returns the elements of a list, in lower case.
  package func elements(of field: Field) -> [String] {
    guard let list = self[field] else { return [] }
    return list.split(separator: UInt8(ascii: ",")).map(\.trimmedBlanks.loweredText).filter { !$0.isEmpty }
  }

  /// Returns the decoded value of a parameter of the query; nil if there is none.
  package func parameter(_ name: String) -> Bytes? {
    let start = Bytes("\(name)=".utf8)
    let pair = query.split(separator: UInt8(ascii: "&")).first { $0.starts(with: start) }
    return pair?.dropFirst(start.count).percentDecoded(isInQuery: true)
  }

  // MARK: - Parsing

  /// Reads a head, which ends with an empty line.
  init(head: Range<Int>, in bytes: Bytes) throws(HTTPRequestError) {
    self.bytes = bytes
    fields.reserveCapacity(4)
    var start = head.lowerBound
    while true {
      var end = start
      while !bytes[end].isForbiddenInField { end += 1 }
      let next = bytes[end] == 0x0D ? end + 2 : end + 1
      guard bytes[next - 1] == 0x0A else {
        throw HTTPRequestError(.badRequest, "the request's head has a control character")
      }
      guard end > start else { break }
      if start == head.lowerBound { try read(requestLine: start..<end) } else { try read(field: start..<end) }
      start = next
    }
    try checkHost()
    try readFraming()
  }

  private mutating func read(requestLine range: Range<Int>) throws(HTTPRequestError) {
    let line = bytes[range]
    let name = line.prefix(while: \.isTokenCharacter)
    let target = line.dropFirst(name.count + 1).prefix { $0 > 0x20 && $0 != UInt8(ascii: "#") }
    let version = line[target.endIndex...]
    guard !name.isEmpty, !target.isEmpty, line[name.endIndex] == 0x20, version.count == 9,
      version.starts(with: " HTTP/".utf8), version[version.endIndex - 2] == UInt8(ascii: "."),
      version[version.endIndex - 1] &- 0x30 < 10
    else { throw Self.malformedLine }
    guard version[version.endIndex - 3] == UInt8(ascii: "1") else {
      throw HTTPRequestError(.badVersion, "only HTTP/1.1 and HTTP/1.0 are served")
    }
    isVersion10 = version.last == UInt8(ascii: "0")
    method = Self.methods.first { $0.name.elementsEqual(name) }?.method
    var path = target.prefix { $0 != UInt8(ascii: "?") }
    queryRange = target[path.endIndex...].dropFirst().indices
    if path.first != UInt8(ascii: "/"), method != .options || !target.elementsEqual("*".utf8) {
      // The target is a whole URL, as for a proxy (RFC 9112, section 3.2).
      guard let scheme = ["http://", "https://"].first(where: { path.prefix($0.count).loweredText == $0 })
      else { throw Self.malformedLine }
      let host = path.dropFirst(scheme.count).prefix { $0 != UInt8(ascii: "/") }
      guard !host.isEmpty else { throw Self.malformedLine }
      (authority, path) = (host.indices, path[host.endIndex...])
    }
    pathRange = path.indices
  }

  private static var malformedLine: HTTPRequestError {
    HTTPRequestError(.badRequest, "a request must begin with METHOD /PATH HTTP/1.1")
  }

  private mutating func read(field line: Range<Int>) throws(HTTPRequestError) {
    // It works with positions, because counting the references of slices would take most of the time.
    var colon = line.lowerBound
    while bytes[colon].isTokenCharacter { colon += 1 }
    guard colon > line.lowerBound, bytes[colon] == UInt8(ascii: ":") else {
      throw HTTPRequestError(.badRequest, "a header line is malformed: it must be NAME: VALUE")
    }
    guard let field = field(named: line.lowerBound..<colon) else { return }
    guard field.isList || !fields.contains(where: { $0.field == field }) else {
      throw HTTPRequestError(.badRequest, "the request has two \(field.rawValue) headers")
    }
    guard fields.count < 64 else { throw HTTPRequestError(.headTooLarge, "a header is repeated too often") }
    fields.append((field, bytes[colon + 1..<line.upperBound].trimmedBlanks.indices))
  }

  private func field(named name: Range<Int>) -> Field? {
    guard name.count < Self.fieldsByLength.count else { return nil }
    // No other character of a token differs from a small letter or a hyphen only in that bit.
    return Self.fieldsByLength[name.count].first { known in
      known.name.indices.allSatisfy { known.name[$0] == bytes[name.lowerBound + $0] | 0x20 }
    }?.field
  }

  private func checkHost() throws(HTTPRequestError) {
    guard isVersion10 || self[.host] != nil else {
      throw HTTPRequestError(.badRequest, "a request of HTTP/1.1 must have a Host header")
    }
    guard host.allSatisfy(\.isHostCharacter),
      authority == nil || (self[.host] ?? []).allSatisfy(\.isHostCharacter)
    else {
      throw HTTPRequestError(.badRequest, "the host must be a name or an address, with an optional port")
    }
  }

  /// Decides where the request and its connection end. Whatever a proxy might read in another way is an error.
  private mutating func readFraming() throws(HTTPRequestError) {
    let options = elements(of: .connection)
    isLast = options.contains("close") || isVersion10 && !options.contains("keep-alive")
    if let digits = self[.contentLength] {
      guard digits.allSatisfy({ $0 &- 0x30 < 10 }), let length = Int(String(decoding: digits, as: UTF8.self))
      else { throw HTTPRequestError(.badRequest, "Content-Length must be a number of bytes") }
      bodyLength = length
    }
    if self[.transferEncoding] != nil {
      let codings = elements(of: .transferEncoding)
      guard !isVersion10, self[.contentLength] == nil, codings.last == "chunked" else {
        throw HTTPRequestError(
          .badRequest, "Transfer-Encoding needs HTTP/1.1, must end with chunked, and excludes Content-Length")
      }
      guard codings.count == 1 else {
        throw HTTPRequestError(.notImplemented, "the only transfer coding is chunked")
      }
      bodyLength = nil
    }
    guard !hasBody || method != .get && method != .head else {
      throw HTTPRequestError(.badRequest, "a GET or HEAD request must not have a body")
    }
    let expectations = isVersion10 ? [] : elements(of: .expect)
    guard expectations.allSatisfy({ $0 == "100-continue" }) else {
      throw HTTPRequestError(.badExpectation, "the only expectation is 100-continue")
    }
    expectsContinue = !expectations.isEmpty
  }
}
