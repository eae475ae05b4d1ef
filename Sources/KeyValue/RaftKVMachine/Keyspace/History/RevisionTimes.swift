import RaftCore

/// The times of past revisions, as far as a replica has applied them itself. It is exact to the second at first, and later to a
/// thirtieth of the age. It isn't part of the replicated state.
struct RevisionTimes: Sendable {
  private static var countMax: Int { 2_048 }

  /// The first revision of some seconds, in ascending order.
  private var samples: [(revision: UInt64, seconds: UInt64)] = []
  /// The latest time.
  private(set) var now: UInt64 = 0

  mutating func note(_ revision: UInt64, at seconds: UInt64) {
    guard seconds > now, revision > samples.last?.revision ?? 0 else { return }
    now = seconds
    samples.append((revision, seconds))
    if samples.count == Self.countMax { thin() }
  }

  private mutating func thin() {
    var kept: [(revision: UInt64, seconds: UInt64)] = []
    for sample in samples where sample.seconds - (kept.last?.seconds ?? 0) > (now - sample.seconds) / 64 {
      kept.append(sample)
    }
    samples = kept.suffix(Self.countMax * 7 / 8)
  }

  /// Returns the seconds from a revision to a time. What happened before the first sample counts from there.
  func seconds(since revision: UInt64, at time: UInt64) -> UInt64 {
    guard !samples.isEmpty else { return 0 }
    let later = (1..<samples.count).partitionPoint { samples[$0].revision > revision }
    return time - min(samples[later - 1].seconds, time)
  }
}
