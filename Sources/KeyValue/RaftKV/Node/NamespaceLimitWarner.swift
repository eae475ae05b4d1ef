import RaftCore
import RaftServer
import RaftText
import RaftTransport

/// Tells operators if the limits of namespaces don't protect them. The problems name no node, so `status` shows each once.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class NamespaceLimitWarner: @unchecked Sendable {
  private var nextLook: UInt64 = 0
  private let sizes = NamespaceUsageReporter(NamespaceTraffic(), nil)

  /// Checks at most twice a second.
  func look(at replica: KeyValueReplica) {
    guard replica.loop.milliseconds >= nextLook else { return }
    nextLook = replica.loop.milliseconds + 500
    guard let figures = replica.knownFigures else { return }
    let capacity = figures.settings.dataBytesMax(own: replica.dataSize.lastingLimit)
    for problem in Self.problems(of: figures, capacity: capacity, at: replica.currentStatus.address) {
      replica.raise(problem, for: 2_500)
    }
    guard let capacity,
      let spare = Self.spareBytes(in: figures, capacity: capacity, dataBytes: replica.dataSize.bytes)
    else { return }
    let isReserved = (replica.shortcuts as? KeyValueFastPaths)?.room.holds(in: capacity) == true
    // Only this rare case needs the sizes of all namespaces.
    sizes.refresh(on: replica, age: 5_000, timeout: 400) { [weak self, weak replica] in
      guard let replica, let rows = self?.sizes.rows(for: nil, of: replica),
        let problem = Self.problem(
          ofUnlimitedAmong: rows, spareBytes: spare, isReserved: isReserved, at: replica.currentStatus.address
        )
      else { return }
      replica.raise(problem, for: 2_500)
    }
  }

  /// Returns the room that the limits of namespaces leave to those without one, once these use four fifths of it.
  ///
  /// - Parameter dataBytes: The size that `capacity` limits. In memory, it exceeds the size that namespaces count.
  static func spareBytes(in figures: KeyspaceFigures, capacity: Int, dataBytes: Int) -> Int? {
    let limited = figures.namespaces.filter { $0.settings.bytesMax != nil }
    let promised = limited.reduce(0) { $0 + ($1.settings.bytesMax ?? 0) }
    guard !limited.isEmpty, promised <= capacity, limited.allSatisfy(\.isMeasured) else { return nil }
    let unlimited = figures.bytes - limited.reduce(0) { $0 + $1.usage.bytes - $1.usage.codeBytes }
    let spare = max(capacity - promised - max(dataBytes - figures.bytes, 0), 0)
    // If the limits add up to the capacity, a few keys elsewhere are no cause for alarm.
    return unlimited >= max(spare - spare / 5, capacity / 50) ? spare : nil
  }

  /// - Parameter isReserved: Whether the limits reserve their room, which they don't if they exceed the capacity.
  static func problem(
    ofUnlimitedAmong rows: [NamespaceUsageReporter.Row], spareBytes: Int, isReserved: Bool, at address: String
  ) -> Problem? {
    guard let largest = rows.filter({ $0.own.bytesMax == nil }).max(by: { $0.bytes < $1.bytes }),
      // A cache gives way by itself, unless other caches may be chosen first.
      largest.policy == .noEviction || largest.policy.isVolatile
        || !isReserved && rows.contains(where: { $0.own.bytesMax != nil && $0.policy != .noEviction })
    else { return nil }
    let commands =
      command(limiting: largest.name, to: max(spareBytes >> 20, 1) << 20, at: address).map { [$0] } ?? []
    let effect =
      isReserved
      ? "Beyond that, their writes that add data are rejected."
      : "The others may therefore lose keys or writes below their limits."
    return Problem(
      .namespaceUnlimited, at: nil,
      "The namespace \(largest.name.quotedName) has no maxmemory, and holds \(size(largest.bytes)). The limits of the other "
        + "namespaces leave only \(size(spareBytes)) for those without one. \(effect)",
      advice:
        "Give the cluster more room, delete keys, or give that namespace a limit\(commands.isEmpty ? "." : ":")",
      commands: commands)
  }

  /// - Parameter capacity: The limit on all data; nil if there is none.
  static func problems(of figures: KeyspaceFigures, capacity: Int?, at address: @autoclosure () -> String)
    -> [Problem]
  {
    var problems: [Problem] = []
    let limited = figures.namespaces.compactMap { record in record.settings.bytesMax.map { (record, $0) } }
    let fixed = limited.filter { record, _ in !record.mayEvict(inheriting: figures.settings.policy) }
    let full = fixed.filter { record, limit in record.usage.bytesWithoutVersions > limit }
    let almostFull = fixed.filter { record, limit in
      (limit - limit / 10...limit).contains(record.usage.bytesWithoutVersions)
    }
    if !full.isEmpty {
      let effect = "full, and can't evict. Writes that add data are rejected."
      problems.append(problem(.namespaceFull, of: full, effect, at: address()))
    }
    if !almostFull.isEmpty {
      let effect = "almost full, and can't evict. Beyond the limit, writes that add data are rejected."
      problems.append(problem(.namespaceAlmostFull, of: almostFull, effect, at: address()))
    }
    let sum = limited.reduce(0) { $0 + $1.1 }
    if let capacity, sum > capacity {
      problems.append(
        Problem(
          .limitsExceedCapacity, at: nil,
          "The maxmemory of all namespaces adds up to \(size(sum)), but the cluster can hold only \(size(capacity)). "
            + "The limits therefore reserve nothing, and one namespace can take the room of another.",
          advice: "Lower the limits of namespaces, or give the cluster more room. To see the limits:",
          commands: [TextFormatting.command("raftnode", "namespaces", "--ip", address())]))
    }
    return problems
  }

  private static func problem(
    _ kind: ProblemKind, of namespaces: [(NamespaceRecord, Int)], _ effect: String, at address: String
  ) -> Problem {
    let shown = namespaces.prefix(3)
    let names = shown.map { record, limit in
      "\(record.name.quotedName) (\(size(record.usage.bytes)) of \(size(limit)))"
    }
    let list = TextFormatting.list(names + (namespaces.count > 3 ? ["\(namespaces.count - 3) more"] : []))
    let commands = shown.compactMap { record, limit in
      command(limiting: record.name, to: 2 * min(max(limit, record.usage.bytes), 1 << 49), at: address)
    }
    return Problem(
      kind, at: nil,
      (namespaces.count == 1 ? "The namespace \(list) is " : "The namespaces \(list) are ") + effect,
      advice:
        "Delete keys, give a cache a maxmemory-policy that evicts, or raise the limit\(commands.isEmpty ? "." : ":")",
      commands: commands)
  }

  /// Returns nil for a name with control characters, which could act on the operator's terminal.
  private static func command(limiting namespace: Bytes, to bytes: Int, at address: String) -> String? {
    let name = namespace.legible(upTo: 200)
    guard Bytes(name.utf8) == namespace else { return nil }
    return TextFormatting.command(
      "raftnode", "config", "set", "maxmemory", size(bytes), "--namespace=\(name)", "--ip", address)
  }

  private static func size(_ bytes: Int) -> String { NamespaceUsage.text(bytes: bytes) }
}
