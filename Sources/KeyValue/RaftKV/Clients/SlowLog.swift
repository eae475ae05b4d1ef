import RaftCore

/// The latest slow commands.
struct SlowLog {
  struct Entry {
    var id: Int64
    var seconds: UInt64
    var microseconds: UInt64
    var request: [Bytes]
    var client: String
    var name: Bytes
    var login: Login
    var namespace: Bytes
  }

  private(set) var entries: [Entry] = []
  private var next: Int64 = 0

  mutating func note(
    _ call: KeyValueCall, microseconds: UInt64, at seconds: UInt64, by client: String, _ name: Bytes,
    as login: Login, max: Int
  ) {
    let request = call.arguments
    let words = request.indices.prefix(32).map { Bytes(request.slice($0).prefix(128)) }
    entries.insert(
      Entry(
        id: next, seconds: seconds, microseconds: microseconds, request: words, client: client, name: name,
        login: login, namespace: call.namespace),
      at: 0)
    next += 1
    if entries.count > max { entries.removeLast(entries.count - max) }
  }

  mutating func removeAll() { entries = [] }

  func reply(_ count: Int) -> Reply {
    .array(
      entries.prefix(count).map { entry in
        .array([
          .integer(entry.id), .integer(Int64(clamping: entry.seconds)),
          .integer(Int64(clamping: entry.microseconds)),
          .array(entry.request.map { .bulk($0) }), .bulk(entry.client), .bulk(entry.name),
        ])
      })
  }
}
