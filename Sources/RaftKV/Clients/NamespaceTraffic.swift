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
    /// The requests at the last look, and the time until which the namespace counts as in use.
    fileprivate var seenRequests: UInt64 = 0
    fileprivate var usedUntil: UInt64 = 0

    @inline(__always)
    func add(_ tally: CompletedRequestCounts) {
      requests &+= UInt64(truncatingIfNeeded: tally.reads &+ tally.writes)
      hits &+= UInt64(truncatingIfNeeded: tally.hits)
      misses &+= UInt64(truncatingIfNeeded: tally.misses)
    }
  }

  /// The number of namespaces beyond which only numbered ones, and those with settings, get counts of their own.
  private static var countMax: Int { 4_096 }
  /// The time for which a namespace counts as in use after a request, and the time between two looks, in milliseconds.
  private static var usedMilliseconds: UInt64 { 60_000 }
  private static var lookMilliseconds: UInt64 { 20 }

  var hasSettings: (Bytes) -> Bool = { _ in false }
  private var byName: [Bytes: Counts] = [:]
  /// The same counts, after those that all other namespaces share.
  private var all = [Counts()]
  private var latestLook = (next: UInt64(0), areSeveral: false)

  /// Returns the counts of a namespace, and creates them if there is room.
  func counts(of namespace: Bytes) -> Counts {
    if let known = byName[namespace] { return known }
    let isChosen =
      hasSettings(namespace)
      || NumberedDatabases.number(of: namespace, among: NumberedDatabases.countMax) != nil
    guard all.count < (isChosen ? 2 : 1) * Self.countMax, namespace.count <= NamespaceSettings.nameBytesMax
    else {
      return all[0]
    }
    all.append(Counts())
    byName[namespace] = all[all.count - 1]
    return all[all.count - 1]
  }

  subscript(namespace: Bytes) -> Counts? { byName[namespace] }

  /// Returns whether more than one namespace has had requests lately. Only bulk writes ask, so other requests don't pay for it.
  func areSeveralInUse(at now: UInt64) -> Bool {
    guard now >= latestLook.next else { return latestLook.areSeveral }
    var used = 0
    for counts in all {
      if exchange(&counts.seenRequests, with: counts.requests) != counts.requests {
        counts.usedUntil = now + Self.usedMilliseconds
      }
      if now < counts.usedUntil { used += 1 }
    }
    latestLook = (now + Self.lookMilliseconds, used > 1)
    return used > 1
  }
}
