import RaftCore

/// The latest requests that a node has rejected because of missing permissions, for `ACL LOG`. It holds no
/// passwords.
struct DenialLog: Sendable {
  /// A rejected request, or several similar ones.
  struct Entry: Sendable {
    var reason: String
    /// `toplevel`, or `multi` in a transaction.
    var context: String
    /// The command, or the key.
    var object: String
    var user: Bytes
    /// The client, in the format of `CLIENT INFO`.
    var client: String
    /// The time of the most recent one, in microseconds since 1970.
    var time: UInt64
    var count: Int64 = 1
    /// The number of the entry, and the time of its first request.
    var origin: (id: Int64, time: UInt64) = (0, 0)

    fileprivate func isLike(_ other: Entry) -> Bool {
      (reason, context, object, user) == (other.reason, other.context, other.object, other.user)
        && time < other.time &+ 60_000_000
    }
  }

  private static let entriesMax = 128
  private static let objectBytesMax = 256

  /// The entries, most recent first.
  private var entries: [Entry] = []
  private var nextID: Int64 = 0
  /// The number of rejected requests by reason, including those whose entries are gone.
  var totals: [String: UInt64] = [:]

  mutating func note(_ entry: Entry) {
    totals[entry.reason, default: 0] &+= 1
    var entry = entry
    entry.object = String(decoding: entry.object.utf8.prefix(Self.objectBytesMax), as: UTF8.self)
    entry.user = Bytes(entry.user.prefix(Self.objectBytesMax))
    if let position = entries.firstIndex(where: { $0.isLike(entry) }) {
      entry.origin = entries[position].origin
      entry.count += entries.remove(at: position).count
    } else {
      entry.origin = (nextID, entry.time)
      nextID += 1
    }
    entries.insert(entry, at: 0)
    if entries.count > Self.entriesMax { entries.removeLast() }
  }

  /// Returns the name to record for a failed login. An unknown name with a colon may be `NAME:PASSWORD`, as curl takes it.
  static func name(ofFailedLogin name: Bytes, among users: UserTable?) -> Bytes {
    guard users?[name] == nil, let colon = name.firstIndex(of: UInt8(ascii: ":")) else { return name }
    return Bytes(name[...colon]) + "(redacted)".utf8
  }

  mutating func removeAll() { entries = [] }

  /// Returns the reply to `ACL LOG`.
  func reply(count: Int, at time: UInt64) -> Reply {
    .array(
      entries.prefix(count).map { entry in
        let milliseconds = (time - min(time, entry.time)) / 1_000
        let fraction = String(milliseconds % 1_000 + 1_000).dropFirst()
        return .map([
          .init(.bulk("count"), .integer(entry.count)), .init(.bulk("reason"), .bulk(entry.reason)),
          .init(.bulk("context"), .bulk(entry.context)), .init(.bulk("object"), .bulk(entry.object)),
          .init(.bulk("username"), .bulk(entry.user)),
          .init(.bulk("age-seconds"), .double("\(milliseconds / 1_000).\(fraction)")),
          .init(.bulk("client-info"), .bulk(entry.client)),
          .init(.bulk("entry-id"), .integer(entry.origin.id)),
          .init(.bulk("timestamp-created"), .integer(Int64(entry.origin.time / 1_000))),
          .init(.bulk("timestamp-last-updated"), .integer(Int64(entry.time / 1_000))),
        ])
      })
  }
}
