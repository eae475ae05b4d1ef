/// The rules by which a state on disk is flushed before its buffer is full. The defaults are those of an embedded replica.
package struct FlushPacing: Hashable, Sendable {
  /// The size in bytes from which changes may be enough for a flush.
  package var earlyBytes = Int.max
  /// Whether a restart may take a few seconds instead of one, and longer on a slow node, so that the node writes less.
  package var savesWrites = false

  /// Returns the number of records that a restart reads in about two seconds, or in up to four for much data, whose
  /// compactions cost the most. Counter-example to going by the time that applying took: the records were in a cache, which
  /// a restart doesn't have.
  private static func recordsMax(data: Int) -> Int { min(max(data >> 13, 100_000), 170_000) }

  /// Returns whether changes are enough for a flush. Every few files rewrite older data, so larger files save writes only if
  /// there is much of it, or if the changes replace each other. Counter-example to ignoring that: clients keep renewing
  /// 20 MB of sessions, and the node writes nearly all of them every second.
  ///
  /// - Parameters:
  ///   - changes: The memory of the unwritten changes, in bytes.
  ///   - records: Their number.
  ///   - data: The size of all data, in bytes.
  ///   - logged: The size of the entries that made the changes, in bytes.
  func isEnough(changes: Int, records: Int, data: Int, logged: Int = 0) -> Bool {
    changes >= earlyBytes
      && (changes >= max(data / 4, logged / 4 * 3) || records >= Self.recordsMax(data: data))
  }

  /// Returns the twentieths by which a member overstates its changes, so that members with large buffers flush in turns.
  ///
  /// Counter-example to equal limits: all members apply the same entries, so they flush and merge at the same moment,
  /// and no majority is left that answers quickly.
  ///
  /// - Parameter place: The member's position in the configuration.
  func lead(ofMemberAt place: Int) -> Int { earlyBytes == .max ? 0 : place % 5 }

  /// Returns whether a restart would take too long to apply the changes again. Counter-example to counting only entries and
  /// bytes: after 3,000 scripts of 10 ms, a restart takes half a minute.
  func isCostly(milliseconds: Int) -> Bool {
    milliseconds >= 1_000 && (!savesWrites || milliseconds >= 3_500)
  }
}
