import RaftCore
import RaftServer

/// An operation of the HTTP API for keys, as `openapi.yaml` describes it.
package struct KeyRoute: Sendable {
  enum Action: Sendable {
    case list, get, put, merge, delete, members
    case getField, putField, deleteField, setLifetime, removeLifetime
    case history, eraseVersions, diff, revert, watch, namespaces, describe
  }

  /// A parameter of the query. Most become the field of the same name in a JSON request.
  enum Parameter: String, Sendable {
    case key, namespace, prefix, delimiter, match, values, limit, cursor, consistency
    case at, ttl, path, field, from, to
    case ifUnchangedSince = "if_unchanged_since"

    /// Whether its value may be a number or a Boolean.
    var mayBeLiteral: Bool { [.values, .limit, .at, .ttl, .from, .to, .ifUnchangedSince].contains(self) }
  }

  static let root = Bytes("/v1/".utf8)

  let method: HTTPMethod
  /// The path, or its part before the key.
  let path: Bytes
  let action: Action
  /// The JSON request whose errors and answer it has.
  let kind: JSONRequest.Kind
  let parameters: [Parameter]

  /// Whether a key follows the path.
  var hasKey: Bool { path.last == UInt8(ascii: "/") }

  /// Whether it follows `If-Match` and `If-None-Match`.
  var takesConditions: Bool {
    switch action {
    case .get, .put, .merge, .delete, .putField, .deleteField, .setLifetime, .removeLifetime: true
    default: false
    }
  }

  private init(
    _ method: HTTPMethod, _ name: String, _ action: Action, _ kind: JSONRequest.Kind, _ own: [Parameter] = []
  ) {
    (self.method, path, self.action, self.kind) = (method, Self.root + name.utf8, action, kind)
    let hasNamespace = action != .namespaces && action != .describe
    parameters = (name.hasSuffix("/") ? [.key] : []) + (hasNamespace ? [.namespace] : []) + own
  }

  /// All routes, the most frequent first.
  static let all = [
    KeyRoute(.get, "keys/", .get, .get, [.at, .consistency]),
    KeyRoute(.put, "keys/", .put, .put, [.ttl]),
    KeyRoute(.delete, "keys/", .delete, .delete),
    KeyRoute(.patch, "keys/", .merge, .merge, [.path]),
    KeyRoute(
      .get, "keys", .list, .scan, [.prefix, .delimiter, .match, .values, .limit, .cursor, .consistency]),
    KeyRoute(.get, "members/", .members, .get, [.limit, .cursor]),
    KeyRoute(.get, "fields/", .getField, .get, [.field]),
    KeyRoute(.put, "fields/", .putField, .put, [.field]),
    KeyRoute(.delete, "fields/", .deleteField, .delete, [.field]),
    KeyRoute(.put, "ttl/", .setLifetime, .put, [.ttl]),
    KeyRoute(.delete, "ttl/", .removeLifetime, .delete),
    KeyRoute(.get, "history/", .history, .history, [.cursor]),
    KeyRoute(.delete, "history/", .eraseVersions, .eraseVersions),
    KeyRoute(.get, "diff/", .diff, .diff, [.from, .to]),
    KeyRoute(.get, "diff", .diff, .diff, [.prefix, .from, .to, .cursor]),
    KeyRoute(.post, "revert/", .revert, .revert, [.to, .ifUnchangedSince]),
    KeyRoute(.post, "revert", .revert, .revert, [.prefix, .to, .ifUnchangedSince]),
    KeyRoute(.get, "watch/", .watch, .watch, [.from, .values]),
    KeyRoute(.get, "watch", .watch, .watch, [.prefix, .from, .values]),
    KeyRoute(.get, "namespaces", .namespaces, .namespaces, [.limit, .cursor, .consistency]),
    KeyRoute(.get, "openapi.yaml", .describe, .get),
  ]

  private func covers(_ other: ArraySlice<UInt8>) -> Bool {
    hasKey ? other.starts(with: path) : other.elementsEqual(path)
  }

  /// Returns the route of a request, or nil if it has none.
  package static func route(of request: HTTPRequest) -> KeyRoute? {
    let (method, path) = (request.isHead ? .get : request.method, request.encodedPath)
    return all.first { $0.method == method && $0.covers(path) }
  }

  /// Returns the response to a request that has no route.
  static func response(toUnrouted request: HTTPRequest) -> HTTPResponse {
    let methods = all.filter { $0.covers(request.encodedPath) }.map(\.method)
    guard request.method != nil else {
      return KeyAPIError("not_implemented", "there is no such method").response
    }
    guard !methods.isEmpty else {
      return KeyAPIError("no_such_route", "there is no such path; /v1/openapi.yaml lists them").response
    }
    let allowed = (methods.flatMap { $0 == .get ? [.get, .head] : [$0] } + [HTTPMethod.options]).map(
      \.rawValue)
    let list = allowed.joined(separator: ", ")
    let response =
      request.method == .options
      ? HTTPResponse(.noContent) : KeyAPIError("bad_method", "the methods of this path are \(list)").response
    return response.adding("Allow", list)
  }
}
