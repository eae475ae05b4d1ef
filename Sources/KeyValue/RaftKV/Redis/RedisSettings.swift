import RaftCore
import RaftKVSupport

/// The settings that CONFIG SET can change. They apply to one node until it stops, except those of ``cluster``.
///
/// `@unchecked Sendable`: confined to the node's loop.
package final class RedisSettings: @unchecked Sendable {
  /// Redis settings for memory representations and background work. Programs set them, so the node accepts
  /// and returns them, but they have no effect here.
  private static let ignored = [
    ("activerehashing", "yes"), ("active-expire-effort", "1"), ("busy-reply-threshold", "5000"),
    ("hash-max-listpack-entries", "512"), ("hash-max-listpack-value", "64"),
    ("hash-max-ziplist-entries", "512"),
    ("hash-max-ziplist-value", "64"), ("hll-sparse-max-bytes", "3000"), ("hz", "10"),
    ("lazyfree-lazy-expire", "no"), ("lazyfree-lazy-server-del", "no"), ("lazyfree-lazy-user-del", "no"),
    ("list-compress-depth", "0"), ("list-max-listpack-size", "-2"), ("list-max-ziplist-size", "-2"),
    ("lua-time-limit", "5000"), ("set-max-intset-entries", "512"), ("stream-node-max-bytes", "4096"),
    ("stream-node-max-entries", "100"), ("zset-max-listpack-entries", "128"),
    ("zset-max-listpack-value", "64"),
    ("zset-max-ziplist-entries", "128"), ("zset-max-ziplist-value", "64"),
  ]

  private var remembered = RedisSettings.ignored
  /// Returns the settings of the cluster that this node has applied.
  var cluster: () -> ClusterSettings = { ClusterSettings() }
  /// Returns whether the node has begun to shut down.
  var isStopping: () -> Bool = { false }
  /// Returns the settings of namespaces that this node has applied.
  var namespaces: () -> NamespaceSettingsCache = { .empty }
  /// The values of `notify-keyspace-events` that were in use lately, by their numbers.
  private var parsedNotices: [Int: NotifyKeyspaceEventsFlags] = [:]
  /// The running time from which commands are added to the slow log, in microseconds. A negative value turns the
  /// log off.
  private(set) var slowMicroseconds: Int64 = 10_000 { didSet { timer?.slowMicroseconds = slowMicroseconds } }
  var timer: SlowLogTimer? { didSet { timer?.slowMicroseconds = slowMicroseconds } }
  private(set) var slowCountMax = 128
  /// The time after which the node drops an idle client, in seconds; 0 for never.
  private var idleSeconds = 0 { didSet { applyIdleSeconds?(idleSeconds) } }
  var applyIdleSeconds: ((Int) -> Void)?
  /// The latest slow commands.
  var slow = SlowLog()

  package init() {}

  /// Returns the changes that are published for a namespace with some settings of its own.
  func notices(for own: NamespaceSettings = NamespaceSettings()) -> NotifyKeyspaceEventsFlags {
    let bits = own[.notices] ?? cluster()[.notices]
    guard bits != 0 else { return NotifyKeyspaceEventsFlags() }
    if let known = parsedNotices[bits] { return known }
    if parsedNotices.count > NamespaceSettings.countMax { parsedNotices = [:] }
    let parsed = NotifyKeyspaceEventsFlags(Bytes(ClusterSetting.notices.text(of: bits).utf8))
    parsedNotices[bits] = parsed
    return parsed ?? NotifyKeyspaceEventsFlags()
  }

  /// The names of all settings, in order.
  static let names =
    (ignored.map(\.0) + ["notify-keyspace-events", "slowlog-log-slower-than", "slowlog-max-len", "timeout"])
    .sorted()

  /// Returns the value of a setting for such a namespace; nil if there is none of this name.
  func value(of name: String, for own: NamespaceSettings) -> String? {
    switch name {
    case "notify-keyspace-events": notices(for: own).text
    case "slowlog-log-slower-than": "\(slowMicroseconds)"
    case "slowlog-max-len": "\(slowCountMax)"
    case "timeout": "\(idleSeconds)"
    default: remembered.first { $0.0 == name }?.1
    }
  }

  /// Changes several settings at once, or none.
  ///
  /// - Returns: The error; nil if the settings were changed.
  func set(_ pairs: [(name: String, value: Bytes)]) -> String? {
    // A valid setting of the cluster is here because another one is invalid.
    let isValid = { (name: String, value: Bytes) in
      (try? ClusterSetting(named: name)?.number(of: value)) != nil
    }
    for (name, value) in pairs.filter({ !isValid($0.name, $0.value) }) + pairs {
      if let fault = fault(in: value, of: name) {
        return "ERR CONFIG SET failed (possibly related to argument '\(name)') - \(fault)"
      }
    }
    for (name, value) in pairs {
      let text = String(decoding: value, as: UTF8.self)
      switch name {
      case "slowlog-log-slower-than": slowMicroseconds = Int64(text) ?? slowMicroseconds
      case "slowlog-max-len": slowCountMax = Int(text) ?? slowCountMax
      case "timeout": idleSeconds = Int(text) ?? idleSeconds
      default: if let place = remembered.firstIndex(where: { $0.0 == name }) { remembered[place].1 = text }
      }
    }
    return nil
  }

  /// Returns the reason why the node can't give a setting a value by itself; nil if it can.
  func fault(in value: Bytes, of name: String) -> String? {
    if let setting = ClusterSetting(named: name) {
      guard setting.isOfRedis else { return "it is changed with: raftnode config set \(setting.name) VALUE" }
      do throws(CommandError) {
        _ = try setting.number(of: value)
        return "it can be changed only through the cluster's log"
      } catch {
        return error.text
      }
    }
    switch name {
    case "slowlog-log-slower-than", "slowlog-max-len", "timeout":
      guard let number = NumberText.integer(value) else {
        return "argument couldn't be parsed into an integer"
      }
      if name == "timeout" {
        return (0...Int64(Int32.max)).contains(number)
          ? nil : "argument must be between 0 and \(Int32.max) inclusive"
      }
      return (name.hasSuffix("len") ? 0...1_024 : -1...Int64.max).contains(number)
        ? nil : "argument must be in range"
    default:
      guard remembered.contains(where: { $0.0 == name }) else {
        return
          "it cannot be changed here: \(RedisConfDirectiveAdvice.advice(for: name) ?? "options are given to raftnode")"
      }
      return value.count <= 64 ? nil : "argument is too long"
    }
  }
}
