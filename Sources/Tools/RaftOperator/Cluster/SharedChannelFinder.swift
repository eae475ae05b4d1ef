import RaftCore
import RaftJSON
import RaftKVMachine
import RaftKVSupport
import RaftServer
import RaftText

/// Finds the users who are confined to different namespaces, but reach the same channel. Only owners have channels of their
/// own, so one application's broadcast, such as Celery's shutdown, also reaches the others.
struct SharedChannelFinder {
  private static let namesMax = 6

  /// The confined users who can log in, and may use channels.
  private let users: [User]

  /// - Parameter reply: The answer to a request for the list of users.
  init(_ reply: NodeReply) {
    users = (reply.fields["data"]?.objects ?? []).compactMap { row in
      var user = User(name: Bytes((row["user"]?.string ?? "").utf8))
      let rules = (row["rules"]?.string ?? "").utf8.split(separator: 0x20).map { Bytes($0) }
      guard row["on"]?.bool == true, rules.contains(where: { $0.first == UInt8(ascii: "&") }),
        (try? user.apply(rules)) != nil, !user.flags.contains(.allDatabases), !user.databases.isEmpty,
        user.ownedNamespace == nil, let permissions = UserTable(only: user)[user.name]?.userPermissions,
        ["publish", "spublish", "subscribe", "ssubscribe", "psubscribe"].contains(where: {
          permissions.allows($0)
        })
      else { return nil }
      return user
    }
  }

  var note: String? {
    let channels = users.map { $0.channels.map { (text: $0, pattern: GlobPattern($0)) } }
    func share(_ one: Int, _ other: Int) -> Bool {
      guard Set(users[one].databases).isDisjoint(with: users[other].databases) else { return false }
      return channels[one].contains { own in channels[other].contains { Self.overlap(own, $0) } }
    }
    let names = users.indices.filter { one in users.indices.contains { share(one, $0) } }.map {
      users[$0].name.legibleWord
    }
    guard !names.isEmpty else { return nil }
    let more = names.count > Self.namesMax ? ["\(names.count - Self.namesMax) more"] : []
    return
      "The users \(Words.list(names.prefix(Self.namesMax) + more)) are confined to different namespaces, but share "
      + "Pub/Sub channels. To give a namespace its own, use: raftnode user add NAME --role owner --namespace NAMESPACE"
  }

  /// Whether a channel matches both patterns. It tries what each pattern spells out, and one's start with the other's end.
  private static func overlap(
    _ one: (text: Bytes, pattern: GlobPattern), _ other: (text: Bytes, pattern: GlobPattern)
  ) -> Bool {
    let (first, second) = (
      one.text.filter { $0 != UInt8(ascii: "*") }, other.text.filter { $0 != UInt8(ascii: "*") }
    )
    return one.text == other.text
      || [first, second, first + second, second + first].contains {
        one.pattern.matches($0) && other.pattern.matches($0)
      }
  }
}
