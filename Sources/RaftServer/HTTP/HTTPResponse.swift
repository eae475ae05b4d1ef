import RaftCore
import RaftJSON

/// The status codes that a node returns.
package enum HTTPStatus: Int, Sendable {
  case ok = 200
  case badRequest = 400
  case unauthorized = 401
  case forbidden = 403
  case notFound = 404
  case badMethod = 405
  case timeout = 408
  case headTooLarge = 431
  case unavailable = 503

  var phrase: String {
    switch self {
    case .ok: "OK"
    case .badRequest: "Bad Request"
    case .unauthorized: "Unauthorized"
    case .forbidden: "Forbidden"
    case .notFound: "Not Found"
    case .badMethod: "Method Not Allowed"
    case .timeout: "Request Timeout"
    case .headTooLarge: "Request Header Fields Too Large"
    case .unavailable: "Service Unavailable"
    }
  }
}

/// A response to an HTTP client.
package struct HTTPResponse {
  var status: HTTPStatus
  var type: String
  var body: Bytes
  /// The content that the browser may load and run.
  var policy = "default-src 'none'; frame-ancestors 'none'"

  init(_ status: HTTPStatus, type: String, body: Bytes) {
    (self.status, self.type, self.body) = (status, type, body)
  }

  /// Creates a response with one line of text.
  package init(_ status: HTTPStatus, _ line: String) {
    self.init(status, type: "text/plain; charset=utf-8", body: Bytes("\(line)\n".utf8))
  }

  package init(_ json: JSONValue) { self.init(.ok, type: "application/json", body: json.text + [0x0A]) }

  /// Returns the bytes to send.
  package func encoded(withoutBody isHead: Bool = false, isLast: Bool) -> Bytes {
    var fields = [
      "HTTP/1.1 \(status.rawValue) \(status.phrase)", "Content-Type: \(type)",
      "Content-Length: \(body.count)",
      "Cache-Control: no-store", "X-Content-Type-Options: nosniff", "Content-Security-Policy: \(policy)",
      "Connection: \(isLast ? "close" : "keep-alive")",
    ]
    if status == .unauthorized { fields.append("WWW-Authenticate: Basic realm=\"raftnode\"") }
    if status == .badMethod { fields.append("Allow: GET, HEAD") }
    return Bytes("\(fields.joined(separator: "\r\n"))\r\n\r\n".utf8) + (isHead ? [] : body)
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
