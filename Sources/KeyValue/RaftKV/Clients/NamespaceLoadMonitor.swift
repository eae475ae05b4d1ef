import DequeModule
import RaftCore
import RaftServer
import RaftText
import RaftTransport

/// The work and the waits of one namespace in some time.
struct NamespaceLoad: Hashable, Sendable {
  let name: Bytes
  /// The work of its writes, which every node does, and of its reads, in microseconds as `work-limit` counts them.
  var writeWork: UInt64 = 0
  var readWork: UInt64 = 0
  /// The sum of its requests' waits, the longest one, and the longest that other commands have caused, in microseconds.
  var wait: UInt64 = 0
  var longestWait: UInt64 = 0
  var longestWaitForWork: UInt64 = 0

  var work: UInt64 { writeWork &+ readWork }

  mutating func add(_ other: NamespaceLoad) {
    (writeWork, readWork, wait) = (
      writeWork &+ other.writeWork, readWork &+ other.readWork, wait &+ other.wait
    )
    longestWait = max(longestWait, other.longestWait)
    longestWaitForWork = max(longestWaitForWork, other.longestWaitForWork)
  }

  /// Returns one load for each name, in the order of the names.
  static func sums(of loads: some Sequence<NamespaceLoad>) -> [NamespaceLoad] {
    var sums: [Bytes: NamespaceLoad] = [:]
    for load in loads { sums[load.name, default: NamespaceLoad(name: load.name)].add(load) }
    return sums.values.sorted { $0.name.lexicographicallyPrecedes($1.name) }
  }
}

/// Finds out which namespaces wait, and which do the work, in the whole cluster and over the last ten seconds.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class NamespaceLoadMonitor: @unchecked Sendable {
  private static var secondsMax: Int { 10 }
  /// The number of namespaces that a node tells the others about.
  private static var sharedCountMax: Int { 48 }

  private let traffic: NamespaceTraffic
  private var seconds: Deque<(loads: [NamespaceLoad], milliseconds: UInt64)> = []
  private var latest: (totals: [NamespaceWork.Totals], time: UInt64)?
  /// The loads of this node, per second.
  private var own: [NamespaceLoad] = []

  init(_ traffic: NamespaceTraffic) { self.traffic = traffic }

  /// Ends a second.
  func look(at replica: KeyValueReplica) {
    let (now, totals) = (replica.loop.milliseconds, replica.workTotals)
    let former = exchange(&latest, with: (totals, now))
    let recent = (former.map { Self.work(from: $0.totals, to: totals) } ?? []) + traffic.takeWaits()
    if seconds.count == Self.secondsMax { seconds.removeFirst() }
    seconds.append((recent, former.map { now - $0.time } ?? 0))
    // An idle node has nothing to add up.
    guard !recent.isEmpty || !own.isEmpty else { return }
    let span = max(seconds.reduce(0) { $0 + $1.milliseconds }, 1_000)
    own = NamespaceLoad.sums(of: seconds.lazy.flatMap(\.loads)).map { sum in
      var rate = sum
      (rate.writeWork, rate.readWork) = (sum.writeWork &* 1_000 / span, sum.readWork &* 1_000 / span)
      rate.wait = sum.wait &* 1_000 / span
      return rate
    }
    share(on: replica)
    guard own.contains(where: { $0.longestWaitForWork >= 1_000_000 }) else { return }
    let problem = Self.problem(waits: own, in: loads(of: replica), at: replica.currentStatus.address)
    if let problem { replica.raise(problem, for: 1_500) }
  }

  private static func work(from former: [NamespaceWork.Totals], to totals: [NamespaceWork.Totals])
    -> [NamespaceLoad]
  {
    guard former != totals else { return [] }
    let byName = Dictionary(former.map { ($0.name, $0) }) { first, _ in first }
    return totals.compactMap { total in
      guard case let before = byName[total.name], before != total else { return nil }
      // The totals start over with each snapshot that the node installs.
      return NamespaceLoad(
        name: total.name,
        writeWork: microseconds(ofUnits: total.writeUnits - min(total.writeUnits, before?.writeUnits ?? 0)),
        readWork: microseconds(ofUnits: total.readUnits - min(total.readUnits, before?.readUnits ?? 0)))
    }
  }

  static func microseconds(ofUnits units: UInt64) -> UInt64 {
    units / UInt64(TenantCharge.unitsPerMillisecond / 1_000)
  }

  /// Returns the loads of the whole cluster, per second.
  func loads(of replica: KeyValueReplica) -> [NamespaceLoad] {
    NamespaceLoad.sums(of: own + (replica.loadExchange?.loadsOfMembers ?? []))
  }

  // MARK: - Other members

  private func share(on replica: KeyValueReplica) {
    let local = own.filter { $0.wait > 0 || $0.readWork > 0 }.sorted {
      $0.wait &+ $0.readWork > $1.wait &+ $1.readWork
    }
    if !local.isEmpty { replica.loadExchange?.share(local.prefix(Self.sharedCountMax)) }
  }

  // MARK: - The problem

  /// Returns the problem of a node at which requests have waited for other commands for over a second.
  static func problem(waits own: [NamespaceLoad], in cluster: [NamespaceLoad], at address: String) -> Problem?
  {
    guard let longest = own.max(by: { $0.longestWaitForWork < $1.longestWaitForWork }),
      longest.longestWaitForWork >= 1_000_000, let busiest = cluster.max(by: { $0.work < $1.work }),
      busiest.work > 0
    else { return nil }
    func time(_ microseconds: UInt64) -> String { TextFormatting.time(microseconds / 1_000) }
    let percent = busiest.work * 100 / max(cluster.reduce(0) { $0 &+ $1.work }, 1)
    let others = cluster.filter { $0.name != longest.name && $0.longestWait >= 10_000 }.sorted {
      $0.longestWait > $1.longestWait
    }
    let rest = others.prefix(3).map { "\($0.name.quotedName) up to \(time($0.longestWait))" }
    return Problem(
      .namespaceWaiting, at: address,
      "Requests for the namespace \(longest.name.quotedName) wait up to \(time(longest.longestWaitForWork)) at \(address), "
        + "behind other commands."
        + (rest.isEmpty ? "" : " Other namespaces wait too: \(TextFormatting.list(rest)).")
        + " The namespace \(busiest.name.quotedName) does \(percent)% of the cluster's work."
        + (busiest.writeWork > busiest.readWork ? Problem.slowWritesRemark : ""),
      advice:
        "Find the slow commands of \(busiest.name.quotedName) with SLOWLOG GET at each node, and make them shorter, or send "
        + "fewer at once. A lower work-limit for that namespace makes its longer commands fail instead. To see all work and waits:",
      commands: [TextFormatting.command("raftnode", "namespaces", "--ip", address)])
  }
}

extension KeyValueReplica {
  /// The work of each namespace on this node.
  var workTotals: [NamespaceWork.Totals] { (shortcuts as? KeyValueFastPaths)?.work.totals ?? [] }
}
