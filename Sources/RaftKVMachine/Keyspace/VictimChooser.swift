import RaftCore
import RaftStore
import Synchronization

/// The revisions at which keys were last read, at any node. It's approximate, bounded, and not part of the replicated
/// state.
package struct KeyRecency: Sendable {
  /// The number of keys in each of the two generations. When the newer one is full, the older one is forgotten.
  private static let generationMax = 1 << 18

  private var newer: [UInt64: UInt64] = [:]
  private var older: [UInt64: UInt64] = [:]

  /// Returns the number that stands for a key.
  package static func digest(namespace: Bytes, key: Bytes) -> UInt64 {
    ByteHash.hash(key, seed: ByteHash.hash(namespace, seed: 0))
  }

  mutating func note(_ digest: UInt64, at revision: UInt64) {
    if newer.count >= Self.generationMax { older = exchange(&newer, with: [:]) }
    newer[digest] = revision
  }

  /// Returns the revision of the last read or write.
  func lastUse(of key: WatchedKey) -> UInt64 {
    let digest = Self.digest(namespace: key.namespace, key: key.key)
    return max(key.version, newer[digest] ?? older[digest] ?? 0)
  }
}

/// Chooses the keys to evict. The choice belongs to one node, and the log names its result.
///
/// Keys can only be visited in order, so each choice continues where the last one stopped. The best candidates that
/// weren't needed stay for the next choice. Counter-example to forgetting them: all popular keys have the same prefix,
/// and a choice among neighbours finds no others.
final class VictimChooser: Sendable {
  private struct Candidate {
    let key: WatchedKey
    let bytes: Int
    let expiry: UInt64
  }

  private struct State {
    var recency = KeyRecency()
    var policy = EvictionPolicy.noEviction
    /// The stored key at which the next scan starts.
    var hand: Bytes = []
    var pool: [Candidate] = []
  }

  /// The number of keys to look at for each one to evict, and the limits for one choice.
  private static let sampleFactor = 16
  private static let sampleRange = 256...8_192
  private static let sampleBytesMax = 256 << 20
  private static let victimsMax = 2_048
  private static let nameBytesMax = 512 << 10
  private static let poolMax = 4_096

  private let state = Mutex(State())

  func noteUse(of digests: [UInt64], at revision: UInt64) {
    state.withLock { for digest in digests { $0.recency.note(digest, at: revision) } }
  }

  /// Returns the eviction that frees some bytes, or a part of them; nil if the policy allows none.
  func choose(freeing bytes: Int, by policy: EvictionPolicy, in store: Keyspace) -> Eviction? {
    guard policy != .noEviction else { return nil }
    let average = max(store.counts.bytes, 0) / max(store.counts.keys, 1) + Eviction.overheadBytes
    let wanted = min(bytes / average + 1, Self.victimsMax) * Self.sampleFactor
    let count = min(max(wanted, Self.sampleRange.lowerBound), Self.sampleRange.upperBound)
    let victims = state.withLock { state in
      if state.policy != policy || policy == .volatileTTL {
        (state.policy, state.hand, state.pool) = (policy, [], [])
      }
      var seen: Set<[Bytes]> = []
      let candidates = (Self.sample(count, &state, store) + state.pool)
        .filter { seen.insert([$0.key.namespace, $0.key.key]).inserted }
      let ranked = candidates.map { (Self.rank(of: $0, state, seed: store.revision), $0) }
        .sorted { $0.0 < $1.0 }.map(\.1)
      let taken = Self.count(toFree: bytes, among: ranked)
      state.pool = Array(ranked.dropFirst(taken).prefix(Self.poolMax))
      return ranked.prefix(taken).map(\.key)
    }
    guard !victims.isEmpty || store.hasGarbage else { return nil }
    return Eviction(revision: store.revision, bytes: bytes, victims: victims)
  }

  /// Returns the number of candidates to evict. It's at most an eighth of them, or the choice would be none.
  private static func count(toFree bytes: Int, among ranked: [Candidate]) -> Int {
    var (taken, freed, nameBytes) = (0, 0, 0)
    for candidate in ranked.prefix(min(ranked.count / 8 + 1, victimsMax)) {
      guard freed < bytes, nameBytes < nameBytesMax else { break }
      taken += 1
      freed += candidate.bytes
      nameBytes += candidate.key.namespace.count + candidate.key.key.count
    }
    return taken
  }

  /// Returns a number that is lower for a key that should go earlier.
  private static func rank(of candidate: Candidate, _ state: State, seed: UInt64) -> UInt64 {
    switch state.policy {
    case .allKeysLRU, .volatileLRU: state.recency.lastUse(of: candidate.key)
    case .volatileTTL: candidate.expiry
    case .allKeysRandom, .volatileRandom, .noEviction: ByteHash.hash(candidate.key.key, seed: seed)
    }
  }

  /// Returns the next keys that the policy may evict. After the last key, it continues with the first one.
  private static func sample(_ count: Int, _ state: inout State, _ store: Keyspace) -> [Candidate] {
    let table = state.policy.isVolatile ? StoredTable.expiries : .values
    let start = state.hand.isEmpty ? table.prefix : state.hand
    var (found, bytes) = ([Candidate](), 0)
    var next: Bytes?
    for (lower, upper) in [(start, table.end), (table.prefix, start)] where next == nil && lower != upper {
      store.backend.scan(from: lower, to: upper, upTo: StoredValue.headRange.count) { key, value in
        guard found.count < count, bytes < sampleBytesMax else {
          next = key
          return false
        }
        let stored =
          table == .values ? key : StoredTable.values.prefix + key.dropFirst(StoredTable.prefixBytes + 8)
        guard let head = table == .values ? value : store.backend.part(StoredValue.headRange, of: stored),
          let header = StoredValue.Header(head.bytes), let name = KeyLayout.split(stored)
        else { return true }
        // The index also lists hashes of which only fields expire.
        guard table == .values || header.expiry != nil else { return true }
        bytes += head.total
        found.append(
          Candidate(
            key: WatchedKey(namespace: name.namespace, key: name.key, version: header.version),
            bytes: stored.count + head.total + Eviction.overheadBytes, expiry: header.expiry ?? .max))
        return true
      }
    }
    // If the scan saw all keys, the pool can only add those that are gone.
    if next == nil { state.pool = [] }
    state.hand = next ?? []
    return found
  }
}
