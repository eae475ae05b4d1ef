import RaftCore
import RaftServer
import RaftText

/// Answers one request of the status page for keys or a value. It runs ordinary commands in queries, as the viewer's
/// user. So it can't write, and the machine checks the current permissions.
struct KeyBrowser {
  /// The bytes that are shown of a key or a member, and of a string at a time.
  private static let nameBytesMax = 1_024
  private static let stringBytesMax = 16 << 10
  /// The number of members to ask for at a time.
  private static let memberCount = 100

  let replica: KeyValueReplica
  let viewer: StatusPageViewer
  let request: HTTPRequest
  let send: (HTTPResponse) -> Void

  private var cursor: String { String(decoding: request.parameter("cursor") ?? [0x30], as: UTF8.self) }

  func answer() {
    if let obstacle = viewer.obstacleToKeys { return send(HTTPResponse(.forbidden, obstacle)) }
    let namespace = request.parameter("namespace") ?? NumberedDatabases.first
    guard let key = request.parameter("key") else { return list(namespace) }
    run([Self.call("type", key, in: namespace)]) { replies in
      guard case .status(let type)? = replies.first, type != "none" else {
        return send(HTTPResponse(.notFound, "This key does not exist."))
      }
      show(key, of: type, in: namespace)
    }
  }

  // MARK: - Keys

  private func list(_ namespace: Bytes) {
    let count = request.parameter("sparse") == nil ? "50" : "500"
    let words = ["scan", cursor, "count", count, "match"].map { Bytes($0.utf8) }
    let pattern = request.parameter("match") ?? Bytes("*".utf8)
    run([KeyValueCall(namespace: namespace, arguments: words + [pattern])]) { replies in
      let found = replies.flatMap(\.leaves)
      // SCAN also names keys that its user may not touch.
      let calls = found.dropFirst().map { Self.call("type", $0, in: namespace) }.filter(viewer.may)
      run(calls) { types in
        let keys = zip(calls, types).map { call, type in
          JSONValue([
            "name": Bytes(call.arguments.slice(1).prefix(Self.nameBytesMax + 8)).legible(
              upTo: Self.nameBytesMax),
            "cut": call.arguments.length(of: 1) > Self.nameBytesMax, "type": Self.text(type.leaves.first),
          ])
        }
        send(HTTPResponse(JSONValue(["keys": keys, "cursor": Self.text(found.first)])))
      }
    }
  }

  // MARK: - Values

  private func show(_ key: Bytes, of type: String, in namespace: Bytes) {
    guard let start = ["string", "list", "zset"].contains(type) ? UInt32(cursor).map({ Int($0) }) : 0 else {
      return send(HTTPResponse(.badRequest, "The cursor must be 0, or come from an earlier answer."))
    }
    let (count, end) = (
      "\(Self.memberCount)", start + (type == "string" ? Self.stringBytesMax : Self.memberCount)
    )
    let range = ["\(start)", "\(end - 1)"]
    let (length, command, options): (String, String, [String]) =
      switch type {
      case "string": ("strlen", "getrange", range)
      case "list": ("llen", "lrange", range)
      case "zset": ("zcard", "zrange", range + ["withscores"])
      case "hash": ("hlen", "hscan", [cursor, "count", count])
      case "set": ("scard", "sscan", [cursor, "count", count])
      case "stream": ("xlen", "xrange", [cursor, "+", "count", count])
      default: ("exists", "bf.info", [])
      }
    let calls = [(command, options), (length, []), ("pttl", [])].map { Self.call($0, key, $1, in: namespace) }
    run(calls) { replies in
      guard case .integer(let length) = replies[1], case .integer(let left) = replies[2], left != -2 else {
        return send(HTTPResponse(.notFound, "This key does not exist."))
      }
      let (rows, next) = Self.rows(of: type, in: replies[0], rangeCursor: end < length ? "\(end)" : "0")
      send(
        HTTPResponse(
          JSONValue(["type": type, "length": length, "ttl_ms": left, "rows": rows, "cursor": next])))
    }
  }

  /// Returns the cells of a part of a value, and the cursor of the next part, which is 0 at the end.
  private static func rows(of type: String, in reply: Reply, rangeCursor: String) -> ([[String]], String) {
    var words = reply.leaves[...]
    var next = type == "list" || type == "zset" ? rangeCursor : "0"
    switch (type, reply) {
    case ("string", _): return ([words.map { $0.legible(upTo: stringBytesMax, isProse: true) }], rangeCursor)
    case ("stream", .array(let entries)):
      let rows = entries.map(\.leaves).map { entry in
        let fields = entry.dropFirst().prefix(nameBytesMax).lazy.map { $0.prefix(nameBytesMax) }
        return [text(entry.first), text(Bytes(fields.joined(separator: [0x20]).prefix(nameBytesMax + 8)))]
      }
      return (rows, rows.count < memberCount ? "0" : "(" + (rows.last?.first ?? ""))
    case ("hash", _), ("set", _): next = text(words.popFirst())
    default: break
    }
    let width = type == "list" || type == "set" ? 1 : 2
    let starts = stride(from: words.startIndex, to: words.endIndex, by: width)
    return (starts.map { words[$0...].prefix(width).map(text) }, next)
  }

  private static func text(_ bytes: Bytes?) -> String {
    bytes?.legible(upTo: nameBytesMax, isProse: true) ?? ""
  }

  // MARK: - Commands

  private static func call(_ name: String, _ key: Bytes, _ options: [String] = [], in namespace: Bytes)
    -> KeyValueCall
  {
    KeyValueCall(namespace: namespace, arguments: [Bytes(name.utf8), key] + options.map { Bytes($0.utf8) })
  }

  /// Passes a reply for each call to `body`, or sends the first error. One query may answer only some calls.
  private func run(_ calls: [KeyValueCall], after known: [Reply] = [], then body: @escaping ([Reply]) -> Void)
  {
    guard known.count < calls.count else { return body(known) }
    replica.read(viewer.login.marking(.run(Array(calls[known.count...]))), .linearizable, within: 4_000) {
      answer in
      if case .failure(.notExecuted(.deadline)) = answer {
        return send(
          HTTPResponse(
            .unavailable, "This took too long, and was stopped. Try a simpler pattern, or try again later."))
      }
      guard case .success(.replies(let replies)) = answer, !replies.isEmpty else {
        return send(HTTPResponse(.unavailable, "The node can't answer a read now. Try again later."))
      }
      for case .error(let text) in replies {
        return send(
          HTTPResponse(calls.allSatisfy(viewer.may) ? .badRequest : .forbidden, Self.text(Bytes(text.utf8))))
      }
      run(calls, after: known + replies, then: body)
    }
  }
}

extension Reply {
  /// The strings and numbers in the reply, without its structure.
  fileprivate var leaves: [Bytes] {
    switch self {
    case .bulk(let bytes): [bytes]
    case .status(let text), .double(let text): [Bytes(text.utf8)]
    case .integer(let number): [Bytes("\(number)".utf8)]
    case .array(let parts), .set(let parts): parts.flatMap(\.leaves)
    case .map(let pairs), .pairs(let pairs), .streams(let pairs):
      pairs.flatMap { $0.key.leaves + $0.value.leaves }
    case .null, .nullArray, .error, .boolean, .verbatim: [[]]
    }
  }
}
