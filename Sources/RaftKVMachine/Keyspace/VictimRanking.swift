import RaftCore

/// The order in which a policy evicts keys: the lowest rank goes first.
struct VictimRanking {
  let policy: EvictionPolicy
  private let recency: KeyRecency
  /// The namespace of the last key, which the next one usually shares, and the start of its stored keys.
  private(set) var namespace: Bytes = []
  private(set) var prefix = KeyLayout.storedKey(namespace: [], key: [])

  init(_ policy: EvictionPolicy, _ recency: KeyRecency) { (self.policy, self.recency) = (policy, recency) }

  /// Returns the rank of a stored key, or nil if the policy spares it. `seed` selects one random order.
  mutating func rank(of stored: Bytes, _ header: StoredValue.Header, seed: UInt64) -> UInt64? {
    guard !policy.isVolatile || header.expiry != nil else { return nil }
    if !stored.lend({ stored in prefix.lend { stored.part(upTo: $0.count).equals($0) } }) {
      guard let name = KeyLayout.splitNamespace(stored) else { return nil }
      (namespace, prefix) = (name.namespace, Bytes(stored[..<name.rest.startIndex]))
    }
    switch policy {
    case .allKeysLRU, .volatileLRU:
      let digest = stored.lend { KeyRecency.digest(of: $0.part(from: prefix.count), in: namespace) }
      return max(header.version, recency.lastUse(of: digest))
    case .volatileTTL: return header.expiry
    case .allKeysRandom, .volatileRandom: return ByteHash.hash(stored, seed: seed)
    case .noEviction: return nil
    }
  }
}

extension EvictionPolicy {
  var isRandom: Bool { self == .allKeysRandom || self == .volatileRandom }
}

/// A uniform sample of any number of ranks.
struct RankSample {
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
