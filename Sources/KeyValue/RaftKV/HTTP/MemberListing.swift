import RaftCore
import RaftKVSupport
import RaftServer
import RaftText

/// Reads one page of a value of any type. It first looks up the key's kind and version, and then runs the commands of that kind.
///
/// So the contents may be newer than the version, but never older. A write that requires the version replaces nothing unseen.
struct MemberListing {
  /// The size of a page of a string or a document.
  private static let stringBytes = 256 << 10

  private let namespace: Bytes
  private let key: Bytes
  private let limit: Int
  private let cursor: String?
  private var head = StoredValue(kind: .string, payload: [])
  /// The position of the page, if the kind has positions.
  private var offset = 0

  init(_ fields: JSONRequestFieldReader) throws(RequestRefusal) {
    (namespace, key, limit) = (try fields.namespace(), try fields.key(), try fields.limit())
    cursor = fields.document["cursor"]?.string
  }

  var firstOperation: ClientOperation {
    .read(
      .page(
        PageQuery(namespace: namespace, from: key, to: key + [0], limit: 1, bytesMax: 1, hasValues: false)))
  }

  private var count: Int { head.kind == .string || head.kind == .json ? Self.stringBytes : limit }

  /// Returns the read of the contents, the length and the lifetime.
  ///
  /// - Parameter found: The key's value without its payload; nil if it is absent.
  mutating func operation(for found: StoredValue?) throws(KeyAPIError) -> ClientOperation {
    guard let found else { throw .notFound }
    head = found
    let numbers = (cursor ?? "0").split(separator: "-", omittingEmptySubsequences: false).map { UInt64($0) }
    guard numbers.allSatisfy({ $0 != nil }), numbers.count <= (head.kind == .stream ? 2 : 1) else {
      throw KeyAPIError(.badScan, "a 'cursor' must come from the reply to the previous request")
    }
    offset = Int(min(numbers[0] ?? 0, 1 << 53))
    let (range, scan) = (["\(offset)", "\(offset + count - 1)"], [cursor ?? "0", "count", "\(limit)"])
    let (length, command, options): (String, String, [String]) =
      switch head.kind {
      case .string, .json: ("strlen", "getrange", range)
      case .list: ("llen", "lrange", range)
      case .sortedSet: ("zcard", "zrange", range + ["withscores"])
      case .hash: ("hlen", "hscan", scan)
      case .set: ("scard", "sscan", scan)
      case .stream: ("xlen", "xrange", [cursor.map { "(" + $0 } ?? "-", "+", "count", "\(limit)"])
      case .bloomFilter: ("bf.card", "bf.info", [])
      }
    let calls = [(command, options), (length, []), ("pttl", [])].map { name, options in
      KeyValueCall(namespace: namespace, arguments: [Bytes(name.utf8), key] + options.map { Bytes($0.utf8) })
    }
    return .read(.transaction(calls, watched: []))
  }

  func response(to replies: [Reply]) throws(KeyAPIError) -> HTTPResponse {
    guard replies.count == 3, case .integer(let length) = replies[1], case .integer(let left) = replies[2],
      left != -2
    else { throw .notFound }
    var writer = JSONWriter()
    writer.object(type: "members") {
      $0.field("kind", head.kind.jsonName)
      $0.field("version", head.version)
      $0.field("ttl") { $0.write(seconds: UInt64(exactly: left)) }
      $0.field("length", UInt64(clamping: length))
      $0.name("data")
      let next = writeMembers(in: replies[0], of: Int(length), to: &$0)
      $0.field("cursor", plain: next)
    }
    return HTTPResponse(json: writer)
  }

  /// Writes the array of members, and returns the cursor of the next page.
  private func writeMembers(in reply: Reply, of length: Int, to writer: inout JSONWriter) -> Bytes? {
    var words = reply.leaves[...]
    var next = offset + count < length ? Bytes("\(offset + count)".utf8) : nil
    if head.kind == .hash || head.kind == .set { next = words.popFirst().flatMap { $0 == [0x30] ? nil : $0 } }
    switch (head.kind, reply) {
    case (.stream, .array(let entries)):
      writer.array(entries.map(\.leaves)) { writer, entry in
        writer.object {
          $0.field("id", plain: entry.first)
          $0.field("fields") { $0.write(fields: entry.dropFirst()) }
        }
      }
      return entries.count < limit ? nil : entries.last?.leaves.first
    case (.hash, _), (.bloomFilter, _): writer.write(fields: words)
    case (.sortedSet, _):
      writer.array(words.pairs) { writer, pair in
        writer.object {
          $0.write(value: pair.0)
          $0.field("score", plain: pair.1)
        }
      }
    default:
      writer.array(Array(words.enumerated())) { writer, element in
        writer.object {
          if head.kind == .list { $0.field("index", UInt64(offset + element.offset)) }
          $0.write(value: element.element)
        }
      }
    }
    return head.kind == .bloomFilter ? nil : next
  }
}

extension ArraySlice<Bytes> {
  fileprivate var pairs: [(Bytes, Bytes)] {
    stride(from: startIndex, to: endIndex - 1, by: 2).map { (self[$0], self[$0 + 1]) }
  }
}

extension JSONWriter {
  fileprivate mutating func write(value: Bytes) { field("value", or: "value_base64", bytes: value) }

  fileprivate mutating func write(fields words: ArraySlice<Bytes>) {
    array(words.pairs) { writer, pair in
      writer.object {
        $0.field("field", or: "field_base64", bytes: pair.0)
        $0.write(value: pair.1)
      }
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
