import RaftCore
import RaftServer
import RaftText
import RaftTransport

/// Says who uses what, for `raftnode namespaces`, the metrics and the status page. All share one measurement of the sizes,
/// which runs on another thread.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class NamespaceUsageReporter: @unchecked Sendable {
  struct Row {
    let name: Bytes
    var keys = 0
    var bytes = 0
    var isExact = true
    /// Its own settings, and the policy that applies to it.
    var own = NamespaceSettings()
    var policy = EvictionPolicy.noEviction
    /// These three are counts of this node.
    var requests: UInt64 = 0
    var hits: UInt64 = 0
    var misses: UInt64 = 0
    var activity: NamespaceEventCounters.Counts
    /// The load of the whole cluster per second, and that of this node since its start.
    var load: NamespaceLoad
    var totals: NamespaceLoad

    /// Returns it with its name in some form.
    func json(named name: JSONValue) -> JSONValue {
      JSONValue(inOrder: [
        "name": name, "keys": keys, "bytes": bytes, "exact": isExact, "limit": own.bytesMax.json,
        "policy": policy.name,
        "own_policy": own.policy != nil, "requests": requests, "hits": hits, "misses": misses,
        "evicted": activity.evicted, "rejected": activity.rejected,
        "work_us_per_second": load.work, "wait_us_per_second": load.wait, "longest_wait_us": load.longestWait,
      ])
    }
  }

  private let traffic: NamespaceTraffic
  private let monitor: NamespaceLoadMonitor?
  private var sizes: [NamespaceSizeReport]?
  /// The start of the last measurement, and the rest that it has earned, in milliseconds.
  private var latest: (start: UInt64, rest: UInt64)?
  /// The handlers that wait for a measurement; nil if none is running.
  private var waiting: [() -> Void]?

  init(_ traffic: NamespaceTraffic, _ monitor: NamespaceLoadMonitor?) {
    (self.traffic, self.monitor) = (traffic, monitor)
  }

  var hasMeasured: Bool { sizes != nil }
  /// Whether some namespaces may be missing.
  var isIncomplete: Bool { sizes?.count ?? 0 >= NamespaceSizeReport.countMax }

  /// Measures the sizes unless they are younger than `age`. Then it calls the handler, or after `timeout` if that is sooner.
  func refresh(on replica: KeyValueReplica, age: UInt64, timeout: UInt64, then handler: @escaping () -> Void)
  {
    let (loop, start) = (replica.loop, replica.loop.milliseconds)
    if waiting == nil, let latest, start < latest.start + max(latest.rest, age) { return handler() }
    guard waiting?.count ?? 0 < 1_000 else { return handler() }
    let pending = RunOnceCallback(handler)
    let timer = loop.schedule(after: timeout) { pending.run() }
    let isFirst = waiting == nil
    waiting =
      (waiting ?? []) + [
        {
          timer.cancel()
          pending.run()
        }
      ]
    guard isFirst else { return }
    replica.readStaleSoon(Login.keyHolder.marking(.run([NamespaceSizeReport.call]))) { [self] answer in
      // Among very long values, a measurement is slow, and so must be rare.
      let duration = loop.milliseconds - start
      if case .success(.replies(let replies)) = answer {
        (sizes, latest) = (
          replies.first.map(NamespaceSizeReport.list), (start, duration < 20 ? 0 : min(50 * duration, 30_000))
        )
      }
      for handler in waiting.take() ?? [] { handler() }
    }
  }

  /// Returns the namespaces that a user may know of, in the order of their names. Clients choose most names, which may tell about
  /// their data, so those need the permission for NAMESPACES.
  func rows(for userPermissions: UserPermissions?, of replica: KeyValueReplica) -> [Row] {
    let (figures, busy) = (replica.knownFigures ?? KeyspaceFigures.unknown, monitor?.loads(of: replica) ?? [])
    var loads = Dictionary(busy.map { ($0.name, $0) }) { first, _ in first }
    let work = Dictionary(replica.workTotals.map { ($0.name, $0) }) { first, _ in first }
    var records = Dictionary(figures.namespaces.map { ($0.name, $0) }) { first, _ in first }
    func row(_ name: Bytes, _ size: NamespaceSizeReport?) -> Row {
      let totals = NamespaceLoad(
        name: name, writeWork: NamespaceLoadMonitor.microseconds(ofUnits: work[name]?.writeUnits ?? 0),
        readWork: NamespaceLoadMonitor.microseconds(ofUnits: work[name]?.readUnits ?? 0),
        wait: (traffic[name]?.waitNanoseconds ?? 0) / 1_000)
      var row = Row(
        name: name, policy: figures.settings.policy, activity: figures.activity[name],
        load: loads.removeValue(forKey: name) ?? NamespaceLoad(name: name), totals: totals)
      if let size { (row.keys, row.bytes, row.isExact) = (size.keys, size.bytes, size.isExact) }
      if let record = records.removeValue(forKey: name) {
        (row.own, row.policy) = (record.settings, record.settings.policy ?? row.policy)
        if record.isMeasured { (row.bytes, row.isExact) = (record.usage.bytes, true) }
      }
      if let counts = traffic[name] {
        (row.requests, row.hits, row.misses) = (counts.requests, counts.hits, counts.misses)
      }
      return row
    }
    var rows = (sizes ?? []).map { row($0.name, $0) }
    rows += figures.namespaces.filter { !$0.settings.isEmpty && records[$0.name] != nil }.map {
      row($0.name, nil)
    }
    // A script can keep a node busy without a single key.
    rows += busy.filter { loads[$0.name] != nil && $0.work >= 10_000 }.map { row($0.name, nil) }
    let seesNames = userPermissions?.allows("namespaces") ?? true
    return rows.filter { row in
      (seesNames || !row.own.isEmpty || row.name == userPermissions?.ownedNamespace
        || NumberedDatabases.number(of: row.name, among: figures.settings[.databases]) != nil)
        && userPermissions?.allows(namespace: row.name) ?? true
    }.sorted { $0.name.lexicographicallyPrecedes($1.name) }
  }
}

/// A handler that runs at most once.
///
/// `@unchecked Sendable`: confined to the node's loop.
private final class RunOnceCallback: @unchecked Sendable {
  private var handler: (() -> Void)?

  init(_ handler: @escaping () -> Void) { self.handler = handler }

  func run() { handler.take()?() }
}

extension KeyValueReplica {
  /// The figures that this node has at once; nil if it has no data yet.
  var knownFigures: KeyspaceFigures? {
    var figures: KeyspaceFigures?
    read(.figures, .stale, within: nil) { answer in
      if case .success(.figures(let known)) = answer { figures = known }
    }
    return figures
  }
}
