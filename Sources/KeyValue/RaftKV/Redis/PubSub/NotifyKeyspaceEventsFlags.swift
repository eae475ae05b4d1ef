import RaftCore

/// The key changes that `notify-keyspace-events` publishes. A message can go to the channel of the key, such
/// as `__keyspace@0__:key`, and to that of the event, such as `__keyevent@0__:del`. Each node notifies its
/// own clients.
struct NotifyKeyspaceEventsFlags: Equatable {
  private var classes: Set<UInt8> = []
  private static let known = Bytes("g$lshzxetdKEmnA".utf8)
  private static let all = Bytes("g$lshzxetd".utf8)

  init() {}

  /// Parses the letters, or returns nil if one of them is unknown.
  init?(_ letters: Bytes) {
    for letter in letters {
      guard Self.known.contains(letter) else { return nil }
      if letter == UInt8(ascii: "A") { classes.formUnion(Self.all) } else { classes.insert(letter) }
    }
  }

  var text: String {
    let hasAll = Self.all.allSatisfy(classes.contains)
    let rest = Self.known.filter { classes.contains($0) && !(hasAll && Self.all.contains($0)) }
    return (hasAll ? "A" : "") + String(decoding: rest, as: UTF8.self)
  }

  var isEmpty: Bool { !classes.contains(UInt8(ascii: "K")) && !classes.contains(UInt8(ascii: "E")) }

  /// Returns the messages for a notice, if it is enabled. For the owners of its namespace, that is database 0.
  func messages(of notice: KeyspaceNotice, forOwners: Bool = false) -> [(channel: Bytes, message: Bytes)] {
    let (event, name) = (notice.event, notice.name)
    guard classes.contains(notice.letter), let stored = event.namespace else { return [] }
    let namespace = forOwners ? NumberedDatabases.first : stored
    let database = NumberedDatabases.number(of: namespace).map { Bytes("\($0)".utf8) } ?? namespace
    var messages: [(Bytes, Bytes)] = []
    if classes.contains(UInt8(ascii: "K")) {
      messages.append(
        (Bytes("__keyspace@".utf8) + database + Bytes("__:".utf8) + event.key, Bytes(name.utf8)))
    }
    if classes.contains(UInt8(ascii: "E")) {
      messages.append(
        (Bytes("__keyevent@".utf8) + database + Bytes("__:".utf8) + Bytes(name.utf8), event.key))
    }
    return messages
  }
}
