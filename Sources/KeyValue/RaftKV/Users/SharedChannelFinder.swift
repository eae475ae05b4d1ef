import RaftCore
import RaftServer
import RaftText

/// Finds the users who are confined to different namespaces, but reach the same channel. Only owners have channels of their
/// own, so one application's broadcast, such as Celery's shutdown, also reaches the others.
struct SharedChannelFinder {
  private static let namesMax = 6
  /// The most patterns that are compared with each other, because that runs on the node's loop.
  private static let patternsMax = 128
  private static let commands = ["publish", "spublish", "subscribe", "ssubscribe", "psubscribe"]

  private struct Grant {
    let user: User
    let text: Bytes
    let pattern: GlobPattern
    /// The pattern without its stars.
    let letters: Bytes
  }

  private var grants: [Grant] = []

  init(_ users: UserTable) {
    for user in users.all where user.isOn && !user.databases.isEmpty && user.ownedNamespace == nil {
      guard let permissions = users[user.name]?.userPermissions,
        Self.commands.contains(where: { permissions.allows($0) })
      else { continue }
      // Sentinel's channels, such as `+switch-master`, are meant for all, and no client can publish on them.
      for text in user.channels.prefix(Self.patternsMax - grants.count) where text.first != UInt8(ascii: "+")
      {
        let letters = text.filter { $0 != UInt8(ascii: "*") }
        grants.append(Grant(user: user, text: text, pattern: GlobPattern(text), letters: letters))
      }
    }
  }

  /// The note for `status`; nil if no such users share a channel.
  var note: String? {
    var names: [String] = []
    for grant in grants where names.last != grant.user.name.legibleWord {
      if grants.contains(where: { Self.share(grant, $0) }) { names.append(grant.user.name.legibleWord) }
    }
    guard !names.isEmpty else { return nil }
    let more = names.count > Self.namesMax ? ["\(names.count - Self.namesMax) more"] : []
    return
      "The users \(TextFormatting.list(names.prefix(Self.namesMax) + more)) are confined to different namespaces, but share "
      + "Pub/Sub channels. To give a namespace its own, use: raftnode user add NAME --role owner --namespace NAMESPACE"
  }

  /// Whether the users have no namespace in common, and a channel matches both patterns. It tries what each pattern spells out,
  /// and one's start with the other's end.
  private static func share(_ one: Grant, _ other: Grant) -> Bool {
    guard !one.user.databases.contains(where: other.user.databases.contains) else { return false }
    return one.text == other.text
      || [one.letters, other.letters, one.letters + other.letters, other.letters + one.letters].contains {
        one.pattern.matches($0) && other.pattern.matches($0)
      }
  }
}
