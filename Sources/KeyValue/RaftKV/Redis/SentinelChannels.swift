import RaftCore

/// The channels on which Sentinel clients expect news. A node speaks only on ``NamedMaster/channel``.
enum SentinelChannels {
  /// The channels, and the patterns by which libraries subscribe to them.
  private static let names = set(
    "+switch-master +sentinel +slave +reboot +sdown -sdown +odown -odown +slave-reconf-done +replica-reconf-done"
  )
  private static let patterns = names.union(set("* switch-master [-+]sdown [-+]odown"))

  private static func set(_ text: String) -> Set<Bytes> {
    Set(text.utf8.split(separator: 0x20).map { Bytes($0) })
  }

  static func contains(_ name: Bytes) -> Bool { names.contains(name) }

  /// Whether a user may have a subscription for the sake of new leaders. Libraries give up if one of theirs is refused.
  static func admit(_ name: Bytes, isPattern: Bool, with userPermissions: UserPermissions) -> Bool {
    var meter = WorkMeter.forPermissions
    return (isPattern ? patterns : names).contains(name)
      && (try? userPermissions.checkChannel(NamedMaster.channel, isPattern: false, &meter)) != nil
  }
}
