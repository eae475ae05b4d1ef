import RaftCore
import RaftJSON
import RaftText

import struct RaftSystem.ByteArrayBuilder

/// The status codes that a node returns.
package enum HTTPStatus: Int, Sendable {
  case ok = 200
  case created = 201
  case noContent = 204
  case notModified = 304
  case badRequest = 400
  case unauthorized = 401
  case forbidden = 403
  case notFound = 404
  case badMethod = 405
  case timeout = 408
  case conflict = 409
  case gone = 410
  case conditionFailed = 412
  case tooLarge = 413
  case targetTooLong = 414
  case badMediaType = 415
  case badExpectation = 417
  case headTooLarge = 431
  case notImplemented = 501
  case unavailable = 503
  case outcomeUnknown = 504
  case badVersion = 505
  case dataFull = 507

  var phrase: String {
    switch self {
    case .ok: "OK"
    case .created: "Created"
    case .noContent: "No Content"
    case .notModified: "Not Modified"
    case .badRequest: "Bad Request"
    case .unauthorized: "Unauthorized"
    case .forbidden: "Forbidden"
    case .notFound: "Not Found"
    case .badMethod: "Method Not Allowed"
    case .timeout: "Request Timeout"
    case .conflict: "Conflict"
    case .gone: "Gone"
    case .conditionFailed: "Precondition Failed"
    case .tooLarge: "Content Too Large"
    case .targetTooLong: "URI Too Long"
    case .badMediaType: "Unsupported Media Type"
    case .badExpectation: "Expectation Failed"
    case .headTooLarge: "Request Header Fields Too Large"
    case .notImplemented: "Not Implemented"
    case .unavailable: "Service Unavailable"
    case .outcomeUnknown: "Gateway Timeout"
    case .badVersion: "HTTP Version Not Supported"
    case .dataFull: "Insufficient Storage"
    }
  }
}

/// The text of the `Date` field, which is formatted once a second.
package struct HTTPDate {
  private static let days = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"]
  private static let months = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
  ]

  private var seconds = UInt64.max
  private(set) var text = ""

  package init(milliseconds: UInt64) { advance(to: milliseconds) }

  /// Sets the time, in milliseconds since 1970.
  package mutating func advance(to milliseconds: UInt64) {
    guard milliseconds / 1_000 != seconds else { return }
    seconds = milliseconds / 1_000
    let time = CalendarTime(seconds: seconds)
    let parts = time.text().split { "-TZ".contains($0) }
    let (day, month) = (Self.days[Int(time.seconds / 86_400 % 7)], Self.months[(Int(parts[1]) ?? 1) - 1])
    text = "\(day), \(parts[2]) \(month) \(parts[0]) \(parts[3]) GMT"
  }
}

/// A response to an HTTP client.
package struct HTTPResponse {
  /// How the client finds the end of the body.
  package enum Framing: Sendable {
    case length
    /// The body follows later, in chunks or up to the end of the connection.
    case chunks
    case untilClosed
  }

  package var status: HTTPStatus
  var type: String
  package var body: Bytes
  /// The content that the browser may load and run.
  var policy = "default-src 'none'; frame-ancestors 'none'"
  /// The number in the `ETag`; nil for none.
  package var version: UInt64?
  package var framing = Framing.length
  private var furtherFields = ""

  package init(_ status: HTTPStatus, type: String, body: Bytes) {
    (self.status, self.type, self.body) = (status, type, body)
  }

  /// Creates a response with one line of text.
  package init(_ status: HTTPStatus, _ line: String) {
    self.init(status, type: "text/plain; charset=utf-8", body: Bytes("\(line)\n".utf8))
  }

  package init(_ json: JSONValue) { self.init(.ok, type: "application/json", body: json.text + [0x0A]) }

  /// Creates a response without content.
  package init(_ status: HTTPStatus, version: UInt64? = nil) {
    self.init(status, type: "", body: [])
    self.version = version
  }

  /// Returns the response with another header field. Its value must not come from a client.
  package func adding(_ name: String, _ value: String) -> Self {
    var response = self
    response.furtherFields += "\(name): \(value)\r\n"
    return response
  }

  /// Returns the bytes to send.
  package func encoded(withoutBody isHead: Bool, isLast: Bool, date: HTTPDate) -> Bytes {
    let textBytes = type.utf8.count + policy.utf8.count + furtherFields.utf8.count
    return Bytes(upTo: Self.fixedBytesMax + textBytes + (isHead ? 0 : body.count)) { head in
      head.append(text: "HTTP/1.1 ")
      head.append(decimal: UInt64(status.rawValue))
      head.append(" ", status.phrase)
      if !type.isEmpty { head.append("\r\nContent-Type: ", type) }
      switch framing {
      case .length where status == .noContent || status == .notModified, .untilClosed: break
      case .length:
        head.append(text: "\r\nContent-Length: ")
        head.append(decimal: UInt64(body.count))
      case .chunks: head.append(text: "\r\nTransfer-Encoding: chunked")
      }
      if let version {
        head.append(text: "\r\nETag: \"")
        head.append(decimal: version)
        head.append(text: "\"")
      }
      head.append("\r\nDate: ", date.text)
      head.append(text: "\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff")
      head.append("\r\nCross-Origin-Resource-Policy: same-origin\r\nContent-Security-Policy: ", policy)
      if status == .unauthorized {
        head.append(text: "\r\nWWW-Authenticate: Basic realm=\"raftnode\", charset=\"UTF-8\"")
      }
      head.append(isLast ? "\r\nConnection: close\r\n" : "\r\nConnection: keep-alive\r\n", furtherFields)
      head.append(text: "\r\n")
      if !isHead { head.append(body) }
    }
  }

  /// A bound on the size of a head without its type, its policy and its further fields.
  private static let fixedBytesMax = 448
}

extension ByteArrayBuilder {
  fileprivate mutating func append(_ start: StaticString, _ value: String) {
    append(text: start)
    var value = value
    value.withUTF8 { append(raw: UnsafeRawBufferPointer($0)) }
  }
}

extension HTTPResponse {
  /// The reason why a request with a foreign `Host` is refused.
  package static let foreignHost =
    "a web site may have pointed this host name at the node; call the node by its IP address"

  /// Creates the response for a connection that the node closes.
  package init(closing refusal: ClientRefusalReason) {
    switch refusal {
    case .tooManyClients: self.init(.unavailable, "this node has reached its limit of clients")
    case .plainText: self.init(.forbidden, "this node takes encrypted connections only; use https")
    case .memory, .memoryTimeout:
      self.init(.unavailable, "this node has reached its limit of memory for clients")
    }
  }
}
