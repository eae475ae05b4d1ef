import RaftCore

/// A bounded number of keys that may be evicted. Their names share one array, so sorting them counts no references.
struct EvictionCandidatePool {
  private struct Candidate {
    let rank: UInt64
    let name: Range<Int>
    let head: (StoredValue.Header, Int)
  }

  /// The room that some keys need.
  struct CapacityUsedByKeys {
    private(set) var count = 0
    private var nameBytes = 0
    private var valueBytes = 0

    /// The percentage of a pool that they fill.
    var percent: Int { max(count / 1_300, nameBytes / (40 << 10), valueBytes / (640 << 10)) }

    mutating func add(_ stored: Bytes, valueBytes: Int) {
      count += 1
      nameBytes += stored.count
      self.valueBytes += valueBytes
    }
  }

  /// The limits for one eviction.
  static var victimsMax: Int { 4_096 }
  private static var nameBytesMax: Int { 512 << 10 }

  private var candidates: ArraySlice<Candidate> = []
  private var names: Bytes = []
  private var load = CapacityUsedByKeys()
  /// The number of candidates up to the last victim of the latest choice.
  private var offered = 0

  var count: Int { candidates.count }
  /// The memory that it holds, in candidates. Those that have gone still count.
  var size: Int { load.count + names.count / 64 }
  var isFull: Bool { load.percent >= 100 }

  mutating func add(_ stored: Bytes, rank: UInt64, header: StoredValue.Header, valueBytes: Int) {
    let name = names.count..<names.count + stored.count
    candidates.append(Candidate(rank: rank, name: name, head: (header, valueBytes)))
    names += stored
    load.add(stored, valueBytes: valueBytes)
  }

  /// Orders the candidates, and keeps up to a number of the best.
  mutating func sort(keeping count: Int = .max) {
    candidates = candidates.sorted { $0.rank < $1.rank }.prefix(count)
  }

  /// Returns the highest rank of a similar age, which is two thirds.
  static func lastSimilar(to rank: UInt64, at now: UInt64) -> UInt64 { rank + (now - min(rank, now)) / 3 }

  /// Orders the candidates, but leaves those of a similar age in the order of their keys.
  ///
  /// Counter-example to sorting exactly: the data exceeds the cache, and every replica loads a block for each victim.
  mutating func sortRoughly(at now: UInt64) {
    var (ends, start) = ([UInt64](), candidates.lazy.map(\.rank).min() ?? now)
    while start < now {
      start = Self.lastSimilar(to: start, at: now) + 1
      ends.append(start)
    }
    var groups = [[Candidate]](repeating: [], count: ends.count + 1)
    for candidate in candidates {
      groups[ends.firstIndex { candidate.rank < $0 } ?? ends.count].append(candidate)
    }
    candidates.removeAll(keepingCapacity: true)
    for group in groups { candidates += group }
  }

  /// Returns the first candidates that free some bytes, without those that were used since they were ranked.
  ///
  /// They stay in the pool until they are gone. Counter-example to dropping them: their eviction is overtaken, and the
  /// next one takes younger keys.
  ///
  /// - Parameter average: The size that evicting a key frees on average.
  mutating func victims(
    freeing bytes: Int, average: Int, _ ranking: inout EvictionRanking, in store: borrowing Keyspace
  ) -> EvictionKeyList {
    // Victims go in order, so the last one tells about all.
    if let last = candidates.prefix(offered).last, store.backend.size(of: names[last.name]) == nil {
      candidates = candidates.dropFirst(offered)
    }
    offered = 0
    var (victims, freed, nameBytes, stored) = (EvictionKeyList(), 0, 0, Bytes())
    for place in candidates.indices.prefix(Self.victimsMax) {
      guard freed < bytes, nameBytes < Self.nameBytesMax else { break }
      let candidate = candidates[place]
      stored.replaceSubrange(stored.indices, with: names[candidate.name])
      // Lookups only pass the keys that other nodes have evicted. The eviction itself skips any later one that has changed.
      guard let (header, total) = victims.isEmpty ? store.backend.head(of: stored) : candidate.head,
        let rank = ranking.rank(of: stored, header, seed: 0),
        rank <= candidate.rank || ranking.policy.isRandom
      else {
        if victims.isEmpty { candidates.removeFirst() }
        continue
      }
      let key = names[candidate.name].dropFirst(ranking.prefix.count)
      victims.append(EvictionKeyList.Victim(namespace: ranking.namespace, key: key, version: header.version))
      // Only a packed record tells the size of a collection's members.
      let extra = total - header.length - StoredCollection.fixedBytes
      let hasMore =
        header.kind == .stream || header.isPaged
        || header.kind.isCollection && (extra == 0 || extra == BucketTable.fieldBytes)
      freed += max(stored.count + total + EvictionBatch.overheadBytes, hasMore ? average : 0)
      nameBytes += stored.count
      offered = place - candidates.startIndex + 1
    }
    return victims
  }
}
