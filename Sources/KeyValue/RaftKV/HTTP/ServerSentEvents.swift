import RaftCore
import RaftServer

/// Turns the lines of a watch into server-sent events.
///
/// An event's ID is the revision up to which the client then has all changes. So the events of a revision get it only with their
/// last one, and a client that resumes gets all of them again. With sites, `@` and the cluster follow, because a revision means
/// nothing after a failover.
struct ServerSentEvents {
  /// The longest silence, in milliseconds. Proxies close idle connections, and only a write finds out that a client is gone.
  static let heartbeatMilliseconds: UInt64 = 15_000

  private let isChunked: Bool
  private var suffix = ""

  init(isChunked: Bool) { self.isChunked = isChunked }

  /// Returns where a watch continues after the event with an ID.
  static func position(after id: ArraySlice<UInt8>) throws(KeyAPIError) -> (from: UInt64, cluster: Bytes?) {
    let digits = id.prefix { $0 != UInt8(ascii: "@") }
    guard let revision = UInt64(String(decoding: digits, as: UTF8.self)), revision < .max else {
      throw KeyAPIError(.badWatch, "Last-Event-ID must be the ID of an event")
    }
    return (revision + 1, digits.count == id.count ? nil : Bytes(id.dropFirst(digits.count + 1)))
  }

  var head: HTTPResponse {
    var response = HTTPResponse(.ok, type: "text/event-stream", body: [])
    response.framing = isChunked ? .chunks : .untilClosed
    // Otherwise, nginx would hold the events back.
    return response.adding("X-Accel-Buffering", "no")
  }

  var heartbeat: Bytes { chunk(Bytes(":\n\n".utf8)) }

  /// The bytes that end the response.
  var end: Bytes { isChunked ? Bytes("0\r\n\r\n".utf8) : [] }

  mutating func events(for lines: Bytes) -> Bytes {
    var events = Bytes()
    for line in lines.split(separator: 0x0A) {
      events += fields(of: JSONSlice(lines, at: line.indices)).utf8
      events += "data: ".utf8
      events += line
      events += "\n\n".utf8
    }
    return chunk(events)
  }

  private mutating func fields(of line: JSONSlice) -> String {
    func id(_ revision: UInt64?) -> String { revision.map { "id: \($0)\(suffix)\n" } ?? "" }
    switch line["type"]?.string {
    case "event": return line["more"] == nil ? id(line["index"]?.integer()) : ""
    case "progress": return "event: progress\n" + id(line["index"]?.integer())
    default:
      guard let from = line["from"]?.integer(UInt64.self) else { return "event: end\n" }
      suffix = line["cluster"]?.string.map { "@" + $0 } ?? ""
      return "event: watch\n" + id(max(from, 1) - 1)
    }
  }

  private func chunk(_ content: Bytes) -> Bytes {
    guard isChunked, !content.isEmpty else { return content }
    return Bytes("\(String(content.count, radix: 16))\r\n".utf8) + content + [0x0D, 0x0A]
  }
}
