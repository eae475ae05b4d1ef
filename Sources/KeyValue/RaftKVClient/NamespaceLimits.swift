import RaftCore
import RaftReplica

/// The settings that a namespace has instead of the cluster's. Where a value is nil, the namespace follows the cluster.
public struct NamespaceLimits: Hashable, Sendable {
  /// The choice of keys to evict from a full namespace. Its raw value is the name in Redis.
  public struct Policy: RawRepresentable, Hashable, Sendable {
    /// The name, such as `allkeys-lru`.
    public let rawValue: String

    /// Creates a policy from its name.
    public init(rawValue: String) { self.rawValue = rawValue }

    /// Evicts nothing, not even for the cluster's limit, and rejects writes that may add data.
    public static let noEviction = Policy(rawValue: "noeviction")
    /// Evicts the least recently used keys.
    public static let allKeysLRU = Policy(rawValue: "allkeys-lru")
    /// Evicts the least frequently used keys.
    public static let allKeysLFU = Policy(rawValue: "allkeys-lfu")
    /// Evicts random keys.
    public static let allKeysRandom = Policy(rawValue: "allkeys-random")
    /// Evicts the least recently used keys that have a time to live.
    public static let volatileLRU = Policy(rawValue: "volatile-lru")
    /// Evicts the least frequently used keys that have a time to live.
    public static let volatileLFU = Policy(rawValue: "volatile-lfu")
    /// Evicts random keys that have a time to live.
    public static let volatileRandom = Policy(rawValue: "volatile-random")
    /// Evicts the keys that expire first.
    public static let volatileTTL = Policy(rawValue: "volatile-ttl")
  }

  /// The limit on the namespace's data in bytes, which is the setting `maxmemory`.
  public var maxMemory: Int?
  /// What happens beyond that limit or the cluster's, which is the setting `maxmemory-policy`.
  public var policy: Policy?
  /// The limit on the work of one command, transaction or script.
  public var workLimit: Duration?
  /// The limit on one reply in bytes.
  public var replyLimit: Int?

  /// Creates limits. Without arguments, the namespace follows the cluster in everything.
  public init(
    maxMemory: Int? = nil, policy: Policy? = nil, workLimit: Duration? = nil, replyLimit: Int? = nil
  ) {
    (self.maxMemory, self.policy, self.workLimit, self.replyLimit) = (
      maxMemory, policy, workLimit, replyLimit
    )
  }
}

extension KeyValueStore {
  /// Replaces all own limits of the store's namespace. With users, this needs an admin who isn't confined to namespaces.
  ///
  /// ```swift
  /// try await store.inNamespace("pages").setLimits(NamespaceLimits(maxMemory: 2 << 30, policy: .allKeysLRU))
  /// ```
  ///
  /// - Throws: ``KeyValueError``, with ``KeyValueError/Code/invalidArgument`` for a value outside its range, or if the
  ///   limits of all namespaces would rise beyond the cluster's capacity.
  public func setLimits(_ limits: NamespaceLimits, timeout: Duration? = nil) async throws(KeyValueError) {
    try await setLimits(limits, force: false, timeout: timeout)
  }

  /// Does the same as ``setLimits(_:timeout:)``. With `force`, the limits of all namespaces may exceed the cluster's capacity.
  /// None of them then reserves its room.
  public func setLimits(_ limits: NamespaceLimits, force: Bool, timeout: Duration? = nil)
    async throws(KeyValueError)
  {
    let values = JSONValue([
      ClusterSetting.dataLimit.name: limits.maxMemory.map { "\($0)" }.json,
      ClusterSetting.evictionPolicy.name: (limits.policy?.rawValue).json,
      ClusterSetting.workLimit.name: limits.workLimit.map { "\($0.millisecondsRoundedUp)" }.json,
      ClusterSetting.replyLimit.name: limits.replyLimit.map { "\($0)" }.json,
    ])
    let request = EncodedClientRequest("config", on: .write, needsSession: true).with("namespace", namespace)
    _ = try await perform(
      request.with("value", values).with("force", force ? true : Bool?.none), until: deadline(timeout))
  }

  /// Returns the own limits of the store's namespace.
  public func limits(timeout: Duration? = nil) async throws(KeyValueError) -> NamespaceLimits {
    let request = EncodedClientRequest("config", on: .read).with("namespace", namespace)
    let answer = try await perform(request, until: deadline(timeout))
    guard let data = answer.object("data").flatMap({ JSONValue($0.document) }) else { throw .unreadable }
    let own = answer["own"]?.elements?.compactMap(\.string) ?? []
    func text(_ setting: ClusterSetting) -> String? {
      own.contains(setting.name) ? data[setting.name]?.string : nil
    }
    func number(_ setting: ClusterSetting) -> Int? {
      text(setting).flatMap { try? setting.number(of: Bytes($0.utf8)) }
    }
    return NamespaceLimits(
      maxMemory: number(.dataLimit), policy: text(.evictionPolicy).map(NamespaceLimits.Policy.init),
      workLimit: number(.workLimit).map { .milliseconds($0) }, replyLimit: number(.replyLimit))
  }
}
