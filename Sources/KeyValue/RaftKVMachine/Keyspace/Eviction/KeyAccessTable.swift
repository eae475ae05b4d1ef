import RaftCore

/// The revisions at which keys were last used, and how often. It's bounded, and not part of the replicated state.
///
/// A key has one bucket of slots. If that is full, the table doubles. At its largest size, the bucket forgets its
/// oldest use instead, and that key is then as old as its last write.
package struct KeyAccessTable: Sendable {
  private struct Slot {
    var use = KeyAccessCount(word: 0)
    /// The revision of the last use; 0 if this slot and the rest of its bucket are free.
    var revision: UInt64 = 0
    /// The minute up to which the number of uses has decayed.
    ///
    /// Counter-example to decaying by the time since the last use: a key that is read every five seconds stays hot for good.
    var minute: UInt64 = 0

    /// Returns the minutes that have begun since the last decay.
    func minutes(until current: UInt64) -> UInt64 { current - min(minute, current) }

    func count(at minute: UInt64) -> UInt64 { use.count(after: minutes(until: minute)) }
  }

  private static var bucketSlots: Int { 16 }
  private let slotsMax: Int
  private var slots = [Slot](repeating: Slot(), count: bucketSlots)
  private(set) var times = RevisionTimes()
  /// The minute of the latest revision.
  private var minute: UInt64 = 0

  /// Creates an empty table. By default, it grows to 24 MiB.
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

  /// Notes the first revision of a second.
  mutating func note(_ revision: UInt64, atSeconds seconds: UInt64) {
    times.note(revision, at: seconds)
    minute = times.now / 60
  }

  /// Notes that a key was used at a revision, and adds to its number of uses.
  mutating func note(_ digest: UInt64, at revision: UInt64, adding count: UInt64 = 0) {
    let (bucket, new) = (bucket(of: digest), KeyAccessCount(digest, count: count))
    var oldest = bucket.lowerBound
    for place in bucket {
      let slot = slots[place]
      if slot.use.digest == new.digest || slot.revision == 0 {
        let use = KeyAccessCount(digest, count: slot.count(at: minute) + count)
        slots[place] = Slot(use: use, revision: max(revision, slot.revision), minute: minute)
        return
      }
      if slot.revision < slots[oldest].revision { oldest = place }
    }
    guard slots.count < slotsMax else {
      slots[oldest] = Slot(use: new, revision: revision, minute: minute)
      return
    }
    let former = slots
    slots = [Slot](repeating: Slot(), count: 2 * former.count)
    for slot in former where slot.revision > 0 {
      note(slot.use.digest, at: slot.revision, adding: slot.count(at: minute))
    }
    note(digest, at: revision, adding: count)
  }

  /// Returns the slot of a key, which is free if no use is known.
  private func slot(of digest: UInt64) -> Slot {
    let wanted = KeyAccessCount(digest, count: 0).digest
    for place in bucket(of: digest) where slots[place].use.digest == wanted || slots[place].revision == 0 {
      return slots[place]
    }
    return Slot()
  }

  /// Returns the revision of a key's last use, and what is left of the number of its uses; 0 if none is known.
  func use(of digest: UInt64) -> (revision: UInt64, count: UInt64) {
    let slot = slot(of: digest)
    return (slot.revision, slot.count(at: minute))
  }

  /// Returns the revision of a key's last use; 0 if none is known.
  func lastUse(of digest: UInt64) -> UInt64 { slot(of: digest).revision }

  /// Returns the logarithmic counter that a key has in Redis.
  ///
  /// - Parameters:
  ///   - reads: The uses that haven't been added yet.
  ///   - idleSeconds: The time since its last use or write.
  ///   - seconds: The current time.
  func counter(of digest: UInt64, adding reads: UInt64, idleSeconds: UInt64, at seconds: UInt64) -> UInt64 {
    let (slot, current) = (slot(of: digest), max(seconds / 60, minute))
    let counter = KeyAccessCount.firstCounter + KeyAccessCount.steps(after: slot.count(at: current) + reads)
    // Once no uses are left, the counter of an idle key falls below that of a new one.
    let (minutes, steps) = (slot.minutes(until: current), KeyAccessCount.steps(after: slot.use.count))
    let idleMinutes = seconds / 60 - (seconds - idleSeconds) / 60
    return counter - min(slot.revision == 0 ? .max : minutes - min(steps, minutes), idleMinutes, counter)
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

  /// Returns what is left of the number after some minutes. As in Redis, each takes one from the logarithmic counter.
  func count(after minutes: UInt64) -> UInt64 {
    guard minutes > 0, count > 0 else { return count }
    let steps = Self.steps(after: count)
    guard minutes <= steps else { return 0 }
    // The part of the next step that is done stays. Otherwise, a key would lose the uses of each minute too.
    let (left, surplus) = (steps - minutes, count - min(Self.count(for: steps), count))
    return Self.count(for: left) + surplus * (10 * left + 1) / (10 * steps + 1)
  }

  /// Returns the uses after which the counter of Redis has risen by some steps, on average. Step `n` takes `10n + 1` of them.
  static func count(for steps: UInt64) -> UInt64 { 5 * steps * steps - 4 * steps }

  /// The inverse, rounded down.
  static func steps(after count: UInt64) -> UInt64 {
    count == 0 ? 0 : min(UInt64((4 + Double(16 + 20 * count).squareRoot()) / 10), stepsMax)
  }
}
