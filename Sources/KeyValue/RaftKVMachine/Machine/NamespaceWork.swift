import RaftCore
import RaftStateMachine
import Synchronization

/// The work that the commands of each namespace have done on this replica, in the units of ``WorkMeter``. No result depends on
/// it. Any thread may use this object.
package final class NamespaceWork: Sendable {
  package struct Totals: Hashable, Sendable {
    package let name: Bytes
    /// The work of the log's commands, which every replica does, and that of this node's reads.
    package var writeUnits: UInt64 = 0
    package var readUnits: UInt64 = 0
  }

  private struct State {
    var totals: [Totals] = []
    var positions: [Bytes: Int] = [:]
    var charges: [TenantCharge] = []
  }

  /// The work from which the machine reports what it has done since the last report. All of that counts toward the latest
  /// command's namespace, which is right on average. Looking at the namespace of each `SET` would add a fiftieth to its time.
  static var stepUnits: Int { 64 << 10 }
  /// The most namespaces with totals, and the most charges that wait for the replica.
  private static var countMax: Int { 4_096 }

  private let state = Mutex(State())
  private let applied = Atomic(0)
  package let costs = MeasuredCommandCosts()

  /// The work of all commands in the log so far.
  package var appliedUnits: Int { applied.load(ordering: .relaxed) }
  /// The namespaces that have done work, in the order of their first report.
  package var totals: [Totals] { state.withLock { $0.totals } }
  var namespaceCount: Int { state.withLock { $0.totals.count } }

  /// Returns the number that stands for a namespace in queues.
  package static func tenant(of namespace: Bytes) -> UInt64 {
    KeyAccessTable.digest(namespace: namespace, key: [])
  }

  @inline(never)
  func add(_ units: Int, to namespace: Bytes, isRead: Bool) {
    if !isRead { applied.wrappingAdd(units, ordering: .relaxed) }
    // The node's own commands have no namespace.
    guard !namespace.isEmpty else { return }
    state.withLock { state in
      if !isRead { Self.charge(units, to: Self.tenant(of: namespace), in: &state.charges) }
      guard let position = Self.position(of: namespace, in: &state) else { return }
      if isRead {
        state.totals[position].readUnits &+= UInt64(units)
      } else {
        state.totals[position].writeUnits &+= UInt64(units)
      }
    }
  }

  private static func charge(_ units: Int, to tenant: UInt64, in charges: inout [TenantCharge]) {
    if charges.last?.tenant == tenant {
      charges[charges.count - 1].units &+= units
    } else if charges.count < countMax {
      charges.append(TenantCharge(tenant: tenant, units: units))
    }
  }

  private static func position(of namespace: Bytes, in state: inout State) -> Int? {
    if let known = state.positions[namespace] { return known }
    guard namespace.count <= NamespaceSettings.nameBytesMax else { return nil }
    // Starting over looks like a restart. Keeping the first names would hide a busy namespace that comes later.
    if state.totals.count == countMax { (state.totals, state.positions) = ([], [:]) }
    state.positions[namespace] = state.totals.count
    state.totals.append(Totals(name: namespace))
    return state.totals.count - 1
  }

  /// Moves the work of the log's commands since the last call into an empty list.
  func takeCharges(into list: inout [TenantCharge]) { state.withLock { swap(&$0.charges, &list) } }
}

extension KeyValueMachine {
  /// Counts the work of a command or of a query.
  @inline(__always)
  mutating func count(work units: Int, in namespace: @autoclosure () -> Bytes, isRead: Bool) {
    if isRead {
      unreportedUnits.read &+= units
      guard unreportedUnits.read >= NamespaceWork.stepUnits else { return }
      work.add(exchange(&unreportedUnits.read, with: 0), to: namespace(), isRead: true)
    } else {
      unreportedUnits.write &+= units
      guard unreportedUnits.write >= NamespaceWork.stepUnits else { return }
      work.add(exchange(&unreportedUnits.write, with: 0), to: namespace(), isRead: false)
    }
  }
}
