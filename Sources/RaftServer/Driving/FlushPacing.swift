/// The amounts of changes and of time after which a state on disk is flushed.
enum FlushPacing {
  /// Returns whether changes that don't fill their buffer are large enough for a flush, which they are at a quarter of the
  /// data. Every fourth file rewrites older data, so larger files save writes only if there is much of it.
  ///
  /// - Parameters:
  ///   - changes: The memory of the unwritten changes, in bytes.
  ///   - log: The size of their entries, which is larger if the same keys change again and again.
  ///   - data: The size of all data.
  ///   - least: ``ReplicaOptions/earlyFlushBytes``.
  static func isEnough(changes: Int, log: Int, data: Int, least: Int) -> Bool {
    max(changes, log / 4) >= max(least, data / 4)
  }

  /// Returns whether a restart would take too long to apply the changes again. Counter-example to counting only entries and
  /// bytes: after 3,000 scripts of 10 ms, a restart takes half a minute.
  ///
  /// Entries that change 8 MB a second are left to fill their buffer. Counter-example to going by time alone: a slower node
  /// writes smaller files, compacts more often, and gets slower still.
  static func isCostly(changes: Int, milliseconds: Int) -> Bool {
    milliseconds >= 4_000 && milliseconds >= changes / 8_000
  }
}
