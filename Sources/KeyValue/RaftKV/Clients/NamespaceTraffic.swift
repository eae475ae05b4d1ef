import RaftCore

/// The requests that this node's clients have sent to each namespace since it started.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class NamespaceTraffic: @unchecked Sendable {
  /// The counts of one namespace. A connection holds those of its own, so a request needs no lookup.
  ///
  /// `@unchecked Sendable`: confined to the node's loop.
  final class Counts: @unchecked Sendable {
    var requests: UInt64 = 0
    var hits: UInt64 = 0
    var misses: UInt64 = 0
    /// The time that its requests have waited for their start, in nanoseconds.
    private(set) var waitNanoseconds: UInt64 = 0
    /// That sum at the last ``NamespaceTraffic/takeWaits()``, the longest wait since, and the longest that other work has caused.
    fileprivate var recent: (before: UInt64, longest: UInt64, longestForWork: UInt64) = (0, 0, 0)

    /// Counts the wait of a request.
    ///
    /// - Parameter busy: The time for which commands and reads have run meanwhile.
    @inline(__always)
    func add(wait: UInt64, busy: @autoclosure () -> UInt64 = 0) {
      waitNanoseconds &+= wait
      if wait > recent.longest { recent.longest = wait }
      // An election or a slow disk has a problem of its own.
      if wait >= 1_000_000_000, busy() >= wait / 2 {
        recent.longestForWork = max(recent.longestForWork, wait)
      }
    }

    @inline(__always)
    func add(_ tally: CompletedRequestCounts) {
      requests &+= UInt64(truncatingIfNeeded: tally.reads &+ tally.writes)
      hits &+= UInt64(truncatingIfNeeded: tally.hits)
      misses &+= UInt64(truncatingIfNeeded: tally.misses)
    }
  }

  /// The number of namespaces beyond which only numbered ones, and those with settings, get counts of their own.
  private static var countMax: Int { 4_096 }

  var hasSettings: (Bytes) -> Bool = { _ in false }
  private var byName: [Bytes: Counts] = [:]
  /// The counts that all other namespaces share.
  private let others = Counts()

  /// Returns the counts of a namespace, and creates them if there is room.
  func counts(of namespace: Bytes) -> Counts {
    if let known = byName[namespace] { return known }
    let isChosen =
      hasSettings(namespace)
      || NumberedDatabases.number(of: namespace, among: NumberedDatabases.countMax) != nil
    guard byName.count < (isChosen ? 2 : 1) * Self.countMax,
      (1...NamespaceSettings.nameBytesMax).contains(namespace.count)
    else { return others }
    let counts = Counts()
    byName[namespace] = counts
    return counts
  }

  subscript(namespace: Bytes) -> Counts? { byName[namespace] }

  /// Returns the waits since the last call, in any order.
  func takeWaits() -> [NamespaceLoad] {
    byName.compactMap { name, counts in
      guard counts.recent.longest > 0 else { return nil }
      let (before, longest, longestForWork) = exchange(&counts.recent, with: (counts.waitNanoseconds, 0, 0))
      return NamespaceLoad(
        name: name, wait: (counts.waitNanoseconds &- before) / 1_000, longestWait: longest / 1_000,
        longestWaitForWork: longestForWork / 1_000)
    }
  }
}
