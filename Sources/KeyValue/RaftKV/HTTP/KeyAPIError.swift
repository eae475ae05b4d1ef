import RaftCore
import RaftServer

/// An error of the HTTP API for keys that the JSON protocol hasn't written. It has the same form, and nothing was executed.
package struct KeyAPIError: Error {
  let code: String
  let message: String
  private var type = RequestRefusal.unknownType
  /// The current version of the key, for a condition that doesn't hold.
  private var version: UInt64?

  init(_ code: String, _ message: String) { (self.code, self.message) = (code, message) }

  init(_ code: RequestRefusal.Code, _ message: String) { self.init(code.rawValue, message) }

  init(_ refusal: RequestRefusal) {
    // The advice of the JSON protocol doesn't apply.
    let needsLogin = refusal.message == RequestRefusal.loginRequired
    self.init(
      refusal.code,
      needsLogin ? "this needs a login: use basic authentication, as with curl --user" : refusal.message)
    type = refusal.type
  }

  static let notFound = KeyAPIError("not_found", "there is no such key")

  static func conditionFailed(version: UInt64?) -> Self {
    var error = Self("condition_failed", "the condition does not hold")
    error.version = version
    return error
  }

  var response: HTTPResponse {
    var writer = JSONWriter()
    writer.writeError(type: type, code: code, message: message, mayBeExecuted: false) {
      if let version { $0.field("version", version) }
    }
    return HTTPResponse(HTTPStatus(code: code), json: writer)
  }
}

extension HTTPStatus {
  /// Creates the status for an error whose request was not executed.
  fileprivate init(code: String) {
    self =
      switch code {
      case "login_required", "wrong_password": .unauthorized
      case "forbidden", "cross_site": .forbidden
      case "not_found", "no_such_route": .notFound
      case "bad_method": .badMethod
      case "not_text", "wrong_type", "not_a_document", "no_such_path", "document_too_deep", "no_versions",
        "namespace_closed", "refused", "skipped":
        .conflict
      case "not_kept", "compacted": .gone
      case "condition_failed": .conditionFailed
      case _ where code.hasSuffix("too_large"): .tooLarge
      case "bad_media_type": .badMediaType
      case _ where code.hasPrefix("bad_") || code.hasPrefix("missing_") || code == "too_deep": .badRequest
      case "not_implemented": .notImplemented
      case "data_full": .dataFull
      default: .unavailable
      }
  }
}

extension HTTPResponse {
  init(_ status: HTTPStatus = .ok, json writer: consuming JSONWriter) {
    writer.write(raw: "\n")
    self.init(status, type: "application/json", body: writer.bytes)
  }

  /// Creates the response whose body is an answer of the JSON protocol.
  init(relaying line: Bytes) {
    let answer = JSONSlice(line, at: 0..<line.count - 1)
    let error = answer["error"]
    if error?["message"]?.string == RequestRefusal.loginRequired, let type = answer["type"]?.copiedText {
      self = KeyAPIError(RequestRefusal(.loginRequired, RequestRefusal.loginRequired, type: type)).response
      return
    }
    let status = error.map {
      $0["outcome"]?.string == "unknown" ? .outcomeUnknown : HTTPStatus(code: $0["code"]?.string ?? "")
    }
    self.init(status ?? .ok, type: "application/json", body: line)
  }
}
