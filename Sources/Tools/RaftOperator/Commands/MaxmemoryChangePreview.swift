import RaftCore
import RaftJSON
import RaftKVMachine
import RaftProcess
import RaftServer
import RaftText

/// Says what a change of `maxmemory` or its policy would do to the data, so that `config` can ask first.
///
/// A namespace inherits the cluster's policy, so a change of the cluster can empty a namespace, and so can a reset.
struct MaxmemoryChangePreview {
  /// A namespace's size and its own settings.
  private struct NamespaceSizeAndSettings {
    let name: JSONValue
    let title: String
    let bytes: Int
    var limit: Int?
    var policy: String?
  }

  private let bytes: Int
  private var limit: Int
  private var policy: String
  private var parts: [NamespaceSizeAndSettings]

  /// Reads the settings and sizes.
  private init(asking node: NodeConnectionOptions) throws {
    let settings = try node.ask(NodeRequest("config")).fields["data"]
    limit = settings?[ClusterSetting.dataLimit.name]?.string.flatMap { Int($0) } ?? 0
    policy = settings?[ClusterSetting.evictionPolicy.name]?.string ?? EvictionPolicy.noEviction.name
    bytes = min(max(try node.ask(.status)["data_bytes"]?.integer(Int.self) ?? 0, 0), 1 << 56)
    parts = (NamespaceUsageRow.list(in: try node.ask(.usage)) ?? []).map {
      NamespaceSizeAndSettings(
        name: $0.name, title: $0.title, bytes: $0.bytes, limit: $0.limit, policy: $0.ownPolicy)
    }
  }

  /// Asks at a terminal if changes would evict more than half of some data, or make a namespace reject writes.
  ///
  /// - Parameter changes: The new values as nodes take them; nil resets one.
  static func confirm(
    _ changes: [(setting: ClusterSetting, text: String?)], of namespace: String?,
    at node: NodeConnectionOptions,
    with confirmation: ConfirmationPrompt
  ) throws {
    let changes = changes.filter { $0.setting == .dataLimit || $0.setting == .evictionPolicy }
    guard confirmation.isNeeded, !changes.isEmpty else { return }
    var forecast = try MaxmemoryChangePreview(asking: node)
    let before = forecast.consequences
    for (setting, text) in changes { forecast.set(setting, to: text, of: namespace) }
    let new = forecast.consequences.filter { !before.contains($0) }
    guard !new.isEmpty else { return }
    let more =
      new.count > 5 ? ["The same holds for \(TextFormatting.count(new.count - 5, "more namespace"))."] : []
    try confirmation.ask((new.prefix(5) + more).joined(separator: "\n"))
  }

  private mutating func set(_ setting: ClusterSetting, to text: String?, of namespace: String?) {
    let number = text.flatMap { Int($0) } ?? 0
    guard let namespace else {
      if setting == .dataLimit { limit = number } else { policy = text ?? policy }
      return
    }
    guard let slot = parts.firstIndex(where: { $0.name == namespace.json }) else { return }
    if setting == .dataLimit {
      parts[slot].limit = number > 0 ? number : nil
    } else {
      parts[slot].policy = text
    }
  }

  private var consequences: [String] {
    let own = parts.compactMap { part -> String? in
      guard let limit = part.limit else { return nil }
      let (subject, policy) = ("The namespace \(part.title)", part.policy ?? policy)
      guard policy == EvictionPolicy.noEviction.name else {
        return Self.eviction(from: subject, of: part.bytes, to: limit, by: policy)
      }
      guard part.bytes > limit else { return nil }
      return Self.start(subject, part.bytes, limit) + "it rejects all writes that add data."
    }
    return [consequenceForCluster].compactMap(\.self) + own
  }

  private var consequenceForCluster: String? {
    let evicting = ([policy] + parts.compactMap(\.policy)).filter { $0 != EvictionPolicy.noEviction.name }
    guard limit > 0, let first = evicting.first else { return nil }
    let text = Self.eviction(from: "The data", of: bytes, to: limit, by: first)
    let spared = parts.filter { ($0.policy ?? policy) == EvictionPolicy.noEviction.name && $0.bytes > 0 }
    guard !spared.isEmpty else { return text }
    return text.map { "\($0) It spares \(TextFormatting.count(spared.count, "namespace")) with noeviction." }
  }

  /// Describes an eviction of more than half of some data; returns nil for a smaller one.
  private static func eviction(from subject: String, of bytes: Int, to limit: Int, by policy: String)
    -> String?
  {
    guard limit < bytes / 2 else { return nil }
    let share = "\(policy.hasPrefix("volatile") ? "up to" : "about") \(100 - limit * 100 / bytes)%"
    return start(subject, bytes, limit) + "\(Bytes(policy.utf8).legibleWord) evicts \(share) of it."
  }

  private static func start(_ subject: String, _ bytes: Int, _ limit: Int) -> String {
    "\(subject) has \(TextFormatting.bytes(UInt64(bytes))). With a maxmemory of \(QuantityParser.text(bytes: limit)), "
  }
}
