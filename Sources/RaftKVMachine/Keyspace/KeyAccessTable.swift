import RaftCore

/// The revisions at which keys were last used, and how often. It's bounded, and not part of the replicated state.
///
/// A key has one bucket of slots. If that is full, the table doubles. At its largest size, the bucket forgets its
/// oldest use instead, and that key is then as old as its last write.
package struct KeyAccessTable: Sendable {
  private struct Slot {
    var use = KeyAccessCount(word: 0)
    /// 0 if this slot and the rest of its bucket are free.
    var revision: UInt64 = 0
  }

  private static var bucketSlots: Int { 16 }
  private let slotsMax: Int
  private var slots = [Slot](repeating: Slot(), count: bucketSlots)
  var times = RevisionTimes()

  /// Creates an empty table. By default, it grows to 16 MiB.
  init(slotsMax: Int = 1 << 20) { self.slotsMax = slotsMax }

  /// Returns the number that stands for a key.
  package static func digest(namespace: Bytes, key: Bytes) -> UInt64 { digest(of: key, in: namespace) }

  static func digest(of key: some ByteString, in namespace: Bytes) -> UInt64 {
    key.lend { ByteHash.hash(borrowed: $0, seed: ByteHash.hash(namespace, seed: 0)) }
  }

  private func bucket(of digest: UInt64) -> Range<Int> {
    let start = Int(truncatingIfNeeded: digest) & (slots.count - Self.bucketSlots)
    return start..<start + Self.bucketSlots
  }

  /// Notes that a key was used at a revision, and adds to its number of uses.
  mutating func note(_ digest: UInt64, at revision: UInt64, adding count: UInt64 = 0) {
    let (bucket, new) = (bucket(of: digest), KeyAccessCount(digest, count: count))
    var oldest = bucket.lowerBound
    for place in bucket {
      let slot = slots[place]
      if slot.use.digest == new.digest || slot.revision == 0 {
        let use = KeyAccessCount(digest, count: decayed(slot.use.count, since: slot.revision) + count)
        slots[place] = Slot(use: use, revision: max(revision, slot.revision))
        return
      }
      if slot.revision < slots[oldest].revision { oldest = place }
    }
    guard slots.count < slotsMax else {
      slots[oldest] = Slot(use: new, revision: revision)
      return
    }
    let former = slots
    slots = [Slot](repeating: Slot(), count: 2 * former.count)
    for slot in former where slot.revision > 0 {
      note(slot.use.digest, at: slot.revision, adding: slot.use.count)
    }
    note(digest, at: revision, adding: count)
  }

  /// Returns the revision of a key's last use, and the number of its uses then; 0 if none is known.
  func use(of digest: UInt64) -> (revision: UInt64, count: UInt64) {
    let wanted = KeyAccessCount(digest, count: 0).digest
    for place in bucket(of: digest) where slots[place].use.digest == wanted || slots[place].revision == 0 {
      return (slots[place].revision, slots[place].use.count)
    }
    return (0, 0)
  }

  /// Returns the revision of a key's last use; 0 if none is known.
  func lastUse(of digest: UInt64) -> UInt64 { use(of: digest).revision }

  /// Returns what is left of a number of uses. As in Redis, each idle minute takes one from its logarithmic counter.
  func decayed(_ count: UInt64, since revision: UInt64) -> UInt64 {
    guard count > 0, revision < times.recentFrom else { return count }
    let (minutes, steps) = (
      times.seconds(since: revision, at: times.now) / 60, KeyAccessCount.steps(after: count)
    )
    return minutes == 0 ? count : KeyAccessCount.count(for: steps - min(minutes, steps))
  }
}

/// A key and a number of its uses, in one word: the low 44 bits of its digest, and above them the number.
struct KeyAccessCount {
  private static var digestBits: UInt64 { 44 }
  /// The counter of a new key in Redis, and its highest.
  static var firstCounter: UInt64 { 5 }
  private static var stepsMax: UInt64 { 255 - firstCounter }

  let word: UInt64

  init(word: UInt64) { self.word = word }

  init(_ digest: UInt64, count: UInt64) {
    word = digest & (1 << Self.digestBits - 1) | min(count, Self.count(for: Self.stepsMax)) << Self.digestBits
  }

  var digest: UInt64 { word & (1 << Self.digestBits - 1) }
  var count: UInt64 { word >> Self.digestBits }

  /// Returns the uses after which the counter of Redis has risen by some steps, on average. Step `n` takes `10n + 1` of them.
  static func count(for steps: UInt64) -> UInt64 { 5 * steps * steps - 4 * steps }

  /// The inverse, rounded down.
  static func steps(after count: UInt64) -> UInt64 {
    count == 0 ? 0 : min(UInt64((4 + Double(16 + 20 * count).squareRoot()) / 10), stepsMax)
  }
}
