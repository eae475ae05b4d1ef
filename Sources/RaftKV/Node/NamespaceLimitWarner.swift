import RaftCore
import RaftServer
import RaftText
import RaftTransport

/// Tells operators if the limits of namespaces don't protect them. The problems name no node, so `status` shows each once.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class NamespaceLimitWarner: @unchecked Sendable {
  private var nextLook: UInt64 = 0

  /// Checks at most twice a second.
  func look(at replica: KeyValueReplica) {
    guard replica.loop.milliseconds >= nextLook else { return }
    nextLook = replica.loop.milliseconds + 500
    guard let figures = replica.knownFigures else { return }
    let capacity = figures.settings.dataBytesMax(own: replica.dataSize.lastingLimit)
    for problem in Self.problems(of: figures, capacity: capacity, at: replica.currentStatus.address) {
      replica.raise(problem, for: 2_500)
    }
  }

  /// - Parameter capacity: The limit on all data; nil if there is none.
  static func problems(of figures: KeyspaceFigures, capacity: Int?, at address: @autoclosure () -> String)
    -> [Problem]
  {
    var problems: [Problem] = []
    let limited = figures.namespaces.compactMap { record in record.settings.bytesMax.map { (record, $0) } }
    let fixed = limited.filter { record, _ in !record.mayEvict(inheriting: figures.settings.policy) }
    let full = fixed.filter { record, limit in record.usage.bytes > limit }
    let almostFull = fixed.filter { record, limit in (limit - limit / 10...limit).contains(record.usage.bytes)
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
            + "One namespace can therefore take the room of another.",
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
    let commands = shown.compactMap { record, limit -> String? in
      // A name with control characters could act on the operator's terminal.
      let name = record.name.legible(upTo: 200)
      guard Bytes(name.utf8) == record.name else { return nil }
      let doubled = size(2 * min(max(limit, record.usage.bytes), 1 << 49))
      return TextFormatting.command(
        "raftnode", "config", "set", "maxmemory", doubled, "--namespace=\(name)", "--ip", address)
    }
    return Problem(
      kind, at: nil,
      (namespaces.count == 1 ? "The namespace \(list) is " : "The namespaces \(list) are ") + effect,
      advice:
        "Delete keys, give a cache a maxmemory-policy that evicts, or raise the limit\(commands.isEmpty ? "." : ":")",
      commands: commands)
  }

  private static func size(_ bytes: Int) -> String { NamespaceUsage.text(bytes: bytes) }
}
