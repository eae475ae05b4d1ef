import RaftCore
import RaftServer
import RaftText

/// Turns an HTTP request for keys into the fields of a JSON request, so that both protocols have the same checks. It takes the
/// body in parts, because a long one would hold up the loop.
///
/// Unlike those of a JSON client, the strings may have any bytes.
package struct KeyRequestReader {
  private enum Body {
    case none
    case string
    /// The parser has the start of an object before the value, so that it counts levels as in a request.
    case json(JSONParser)
  }

  private static let valueStart = Bytes(#"{"value":"#.utf8)

  private let request: HTTPRequest
  private let route: KeyRoute
  private let conditions: VersionConditions
  private var parameters: [(name: KeyRoute.Parameter, value: Bytes)] = []
  private var body = Body.none
  private let bodyBytesMax: Int
  private var bodyBytes = 0
  private var writer = JSONWriter(capacity: 200)
  private var members: [JSONDocument.Member] = []

  var heldBytes: Int { max(bodyBytes, writer.bytes.count) }

  package init(_ request: HTTPRequest, _ route: KeyRoute, options: JSONProtocolOptions) throws(KeyAPIError) {
    (self.request, self.route, conditions) = (request, route, try VersionConditions(request))
    let takesValue = route.action == .put || route.action == .merge || route.action == .putField
    let isJSON = takesValue ? try Self.hasJSON(request, for: route.action) : false
    bodyBytesMax = isJSON ? options.requestBytesMax : takesValue ? options.valueBytesMax : 0
    if isJSON {
      var parser = JSONParser(
        limits: JSONLimits(bytesMax: .max, nestingMax: options.nestingMax, membersMax: 1))
      _ = try? parser.parse(Self.valueStart)
      body = .json(parser)
    } else if takesValue {
      body = .string
      writer.write(raw: #"{"value":""#)
    }
    guard conditions.isEmpty || route.takesConditions || route.method == .get else {
      throw KeyAPIError(
        .badCondition, "this request has no If-Match or If-None-Match; a revert takes if_unchanged_since")
    }
    try readParameters()
    try check(bodyBytes: request.bodyLength ?? 0)
  }

  /// Returns whether the body is JSON, and not a string.
  private static func hasJSON(_ request: HTTPRequest, for action: KeyRoute.Action) throws(KeyAPIError) -> Bool
  {
    guard request[.contentRange] == nil else {
      throw KeyAPIError("bad_request", "a value is written as a whole, without Content-Range")
    }
    guard request.elements(of: .contentEncoding).allSatisfy({ $0 == "identity" }) else {
      throw KeyAPIError("bad_media_type", "the body must not have a Content-Encoding")
    }
    let type = request.mediaType
    guard action != .merge else {
      // As a merge patch, its list of operations would replace the document.
      guard type != "application/json-patch+json" else {
        throw KeyAPIError("bad_media_type", "a patch must be application/merge-patch+json")
      }
      return true
    }
    guard !type.utf8.starts(with: "multipart/".utf8) else {
      throw KeyAPIError("bad_media_type", "the body is the value itself, and can't be multipart")
    }
    return action == .put && (type == "application/json" || type.hasSuffix("+json"))
  }

  // MARK: - Parameters

  private mutating func readParameters() throws(KeyAPIError) {
    let key = request.encodedPath.dropFirst(route.path.count)
    if !key.isEmpty { parameters.append((.key, try Self.decoded(key, isInQuery: false))) }
    for pair in request.query.split(separator: UInt8(ascii: "&")) {
      let text = pair.prefix { $0 != UInt8(ascii: "=") }
      // A misspelled `ttl` or `namespace` must not go unnoticed.
      guard let name = route.parameters.first(where: { $0.rawValue.utf8.elementsEqual(text) }) else {
        let known = route.parameters.map(\.rawValue).joined(separator: ", ")
        throw KeyAPIError(
          "bad_parameter", "there is no parameter \(Bytes(text).quotedName); this request takes: \(known)")
      }
      guard self[name] == nil else { throw KeyAPIError("bad_parameter", "'\(name.rawValue)' is given twice") }
      parameters.append((name, try Self.decoded(pair.dropFirst(text.count + 1), isInQuery: true)))
    }
    guard !route.hasKey || self[.key] != nil else {
      throw KeyAPIError(.missingKey, "the path ends before the key; give it there, or as the parameter 'key'")
    }
    guard route.parameters.contains(.prefix), self[.prefix] == nil else { return }
    guard route.action != .revert else {
      throw KeyAPIError(.missingKey, "a revert needs a key or a 'prefix', which is empty for all keys")
    }
    parameters.append((.prefix, []))
  }

  private subscript(name: KeyRoute.Parameter) -> Bytes? { parameters.first { $0.name == name }?.value }

  private static func decoded(_ text: ArraySlice<UInt8>, isInQuery: Bool) throws(KeyAPIError) -> Bytes {
    guard let bytes = text.percentDecoded(isInQuery: isInQuery) else {
      throw KeyAPIError(
        "bad_parameter", "two hexadecimal digits must follow a '%'; write the sign itself as %25")
    }
    return bytes
  }

  // MARK: - The body

  private func check(bodyBytes count: Int) throws(KeyAPIError) {
    guard count > bodyBytesMax else { return }
    if case .none = body { throw KeyAPIError("bad_request", "this request takes no body; use the query") }
    throw KeyAPIError(.valueTooLarge, "the body exceeds the limit of \(bodyBytesMax) bytes")
  }

  package mutating func append(_ part: Bytes) throws(KeyAPIError) {
    bodyBytes += part.count
    try check(bodyBytes: bodyBytes)
    guard case .json(var parser) = body else { return writer.write(escaping: part) }
    // Otherwise, the parser's text would be shared, and copied for each part.
    body = .none
    try Self.parse(part, with: &parser, mayEnd: false)
    body = .json(parser)
  }

  private static func parse(_ part: Bytes, with parser: inout JSONParser, mayEnd: Bool) throws(KeyAPIError) {
    do throws(JSONError) { _ = try parser.parse(part) } catch {
      let reason = error.kind == .tooManyMembers ? "more follows the value" : error.reason
      let offset = max(error.offset - valueStart.count, 0)
      throw KeyAPIError(
        error.kind == .tooDeep ? .tooDeep : .malformedJSON,
        "the body isn't valid JSON: \(reason) at byte \(offset)")
    }
    guard parser.isComplete == mayEnd else {
      throw KeyAPIError(.malformedJSON, "the body isn't valid JSON: it must be one complete value")
    }
  }

  // MARK: - The request

  /// Returns the exchange for the request, once all of its body is appended.
  package mutating func finish(options: JSONProtocolOptions) throws(KeyAPIError) -> KeyExchange {
    members.reserveCapacity(parameters.count + 3)
    switch exchange(&body, with: .none) {
    case .none: writer.write(raw: "{")
    case .string: writer.write(raw: "\"")
    case .json(var parser):
      try Self.parse([UInt8(ascii: "}")], with: &parser, mayEnd: true)
      writer.bytes = exchange(&parser.text, with: [])
      writer.bytes.removeLast()
    }
    let start = Self.valueStart.count
    if writer.bytes.count > 1 {
      members.append(.init(name: 1..<start - 1, value: start..<writer.bytes.count))
    }
    let keepsLifetime = route.action == .put && self[.ttl]?.elementsEqual("keep".utf8) == true
    let kind = route.action == .get && self[.at] != nil ? .getAt : route.kind
    add("type") { $0.write(kind.rawValue) }
    for (name, value) in parameters where name != .ttl || !keepsLifetime {
      add(name.rawValue) {
        name.mayBeLiteral && Self.isLiteral(value) ? $0.write(raw: value) : $0.write(string: value)
      }
    }
    if route.action == .watch, let id = request[.lastEventID], !id.isEmpty {
      let (from, cluster) = try ServerSentEvents.position(after: id)
      add("from") { $0.write(from) }
      if let cluster { add("cluster") { $0.write(string: cluster) } }
    }
    writer.write(raw: "}")
    let document = JSONDocument(text: exchange(&writer.bytes, with: []), members: members)
    if route.action == .merge { try Self.checkIsMergePatch(document["value"]) }
    let fields = JSONRequestFieldReader(document: document, options: options)
    do throws(RequestRefusal) {
      return try KeyExchange(route.action, kind, fields, conditions, keepsLifetime: keepsLifetime)
    } catch {
      throw KeyAPIError(error)
    }
  }

  /// Refuses a JSON Patch (RFC 6902) under any media type. As a merge patch, its list would become the value.
  private static func checkIsMergePatch(_ patch: JSONSlice?) throws(KeyAPIError) {
    guard let first = patch?.elements?.first, first.kind == .object, first["op"] != nil, first["path"] != nil
    else { return }
    throw KeyAPIError(
      "bad_patch",
      #"the body is a list of operations (RFC 6902); send a merge patch, such as {"size":20}"#)
  }

  private mutating func add(_ name: String, _ value: (inout JSONWriter) -> Void) {
    writer.name(text: name)
    let start = writer.bytes.count
    value(&writer)
    members.append(.init(name: start - name.utf8.count - 3..<start - 1, value: start..<writer.bytes.count))
  }

  /// Whether a value is meant as a number or a Boolean. The reader of its field checks it.
  private static func isLiteral(_ value: Bytes) -> Bool {
    value.elementsEqual("true".utf8) || value.elementsEqual("false".utf8)
      || (value.first ?? 0) &- 0x30 < 10 && value.allSatisfy("0123456789.eE+-".utf8.contains)
  }
}

extension JSONWriter {
  fileprivate mutating func write(string content: Bytes) {
    write(raw: "\"")
    write(escaping: content)
    write(raw: "\"")
  }
}
