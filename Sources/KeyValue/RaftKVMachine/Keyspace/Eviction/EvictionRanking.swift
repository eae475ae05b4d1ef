import RaftCore

/// The order in which a policy evicts the keys of a scope: the lowest rank goes first.
struct EvictionRanking {
  /// The bits of a rank that hold the last use if the number of uses comes first.
  private static var revisionBits: UInt64 { 44 }

  let policy: EvictionPolicy
  let scope: EvictionNamespaceScope
  private let recency: KeyAccessTable
  /// The namespace of the last key, which the next one usually shares, and the start of its stored keys.
  private(set) var namespace: Bytes = []
  private(set) var prefix = KeyLayout.storedKey(namespace: [], key: [])
  private var isInScope: Bool

  init(
    _ policy: EvictionPolicy, _ recency: KeyAccessTable, in scope: EvictionNamespaceScope = .all(except: [])
  ) {
    (self.policy, self.recency, self.scope, isInScope) = (policy, recency, scope, scope.contains([]))
  }

  /// Returns whether a stored key belongs to the scope.
  mutating func covers(_ stored: Bytes) -> Bool {
    if stored.lend({ stored in prefix.lend { stored.part(upTo: $0.count).equals($0) } }) { return isInScope }
    guard let name = KeyLayout.splitNamespace(stored) else { return false }
    (namespace, prefix) = (name.namespace, Bytes(stored[..<name.rest.startIndex]))
    isInScope = scope.contains(namespace)
    return isInScope
  }

  /// Returns the rank of a stored key, or nil if the policy spares it. `seed` selects one random order.
  mutating func rank(of stored: Bytes, _ header: StoredValue.Header, seed: UInt64) -> UInt64? {
    guard !policy.isVolatile || header.expiry != nil, covers(stored) else { return nil }
    switch policy {
    case .allKeysLRU, .volatileLRU: return max(header.version, recency.lastUse(of: digest(of: stored)))
    case .allKeysLFU, .volatileLFU:
      let use = recency.use(of: digest(of: stored))
      let last = max(header.version, use.revision)
      return use.count << Self.revisionBits | min(last, 1 << Self.revisionBits - 1)
    case .volatileTTL: return header.expiry
    case .allKeysRandom, .volatileRandom: return ByteHash.hash(stored, seed: seed)
    case .noEviction: return nil
    }
  }

  private func digest(of stored: Bytes) -> UInt64 {
    stored.lend { KeyAccessTable.digest(of: $0.part(from: prefix.count), in: namespace) }
  }
}

/// A uniform sample of any number of ranks.
struct EvictionRankSample {
  private static var countMax: Int { 1_024 }

  private var ranks: [UInt64] = []
  private var seen = 0
  private var random = RandomSource(seed: 1)

  mutating func add(_ rank: UInt64) {
    seen += 1
    guard ranks.count == Self.countMax else { return ranks.append(rank) }
    let place = Int.random(in: 0..<seen, using: &random)
    if place < ranks.count { ranks[place] = rank }
  }

  /// Returns the rank that ends the lowest `count` of some equal parts; nil if there are no ranks.
  func endOfLowest(_ count: Int = 1, of parts: Int) -> UInt64? {
    ranks.isEmpty ? nil : ranks.sorted()[min(ranks.count * max(count, 0) / max(parts, 1), ranks.count - 1)]
  }
}
