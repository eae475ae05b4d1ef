/// The rule for choosing the keys to remove when the data is too large.
package enum EvictionPolicy: Int, CaseIterable, Sendable {
  case noEviction = 0
  case allKeysLRU = 1
  case volatileLRU = 2
  case allKeysRandom = 3
  case volatileRandom = 4
  case volatileTTL = 5
  /// These two need feature level 10.
  case allKeysLFU = 6
  case volatileLFU = 7

  /// The name in Redis.
  package var name: String {
    switch self {
    case .noEviction: "noeviction"
    case .allKeysLRU: "allkeys-lru"
    case .volatileLRU: "volatile-lru"
    case .allKeysRandom: "allkeys-random"
    case .volatileRandom: "volatile-random"
    case .volatileTTL: "volatile-ttl"
    case .allKeysLFU: "allkeys-lfu"
    case .volatileLFU: "volatile-lfu"
    }
  }

  /// Whether it removes only keys that have an expiry.
  package var isVolatile: Bool {
    self == .volatileLRU || self == .volatileRandom || self == .volatileTTL || self == .volatileLFU
  }
  var isRandom: Bool { self == .allKeysRandom || self == .volatileRandom }
  /// Whether it needs to know which keys are read, and whether also how often.
  @inlinable package var followsUse: Bool { self == .allKeysLRU || self == .volatileLRU || followsFrequency }
  @inlinable package var followsFrequency: Bool { self == .allKeysLFU || self == .volatileLFU }
}
