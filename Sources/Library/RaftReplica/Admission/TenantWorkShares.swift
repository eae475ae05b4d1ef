import RaftCore
import RaftStateMachine

/// Lets tenants take turns at the state machine, by the work that their writes do.
///
/// The log runs in order, so a write waits for all that has entered it earlier. Each tenant may therefore have only a *window* of
/// estimated work in flight. The measured work is charged afterwards, as a *debt*. As in deficit round robin, a tenant waits while
/// it is more than a window ahead of another one that waits too.
struct TenantWorkShares: Sendable {
  private struct Share {
    /// The estimated work, and the number, of the writes in flight.
    var units = 0
    var count = 0
    var debt = 0
    /// Whether the machine has lately done little but this node's writes of the tenant.
    var isAlone = false
    /// The measured work and the number of those writes since that was judged, and the work of all tenants and nodes before them.
    ///
    /// Counter-example to their estimates: a hundred scripts arrive while their cost is overrated. Each of three nodes then
    /// believes that it does all the work, and another tenant waits for six scripts.
    var ended = (units: 0, count: 0)
    var chargedBefore: Int
  }

  private var shares: [UInt64: Share] = [:]
  /// The keys of those.
  private var tenants: [UInt64] = []
  private var charged = 0

  /// Returns the debt from which those of some waiting tenants count.
  func lowestDebt(among waiting: some Sequence<UInt64>) -> Int {
    waiting.lazy.map { shares[$0]?.debt ?? 0 }.min() ?? .max
  }

  func admits(_ tenant: UInt64, window: Int, lowestDebt: Int) -> Bool {
    guard let share = shares[tenant] else { return true }
    // A second write keeps the machine busy while the next one is committed. If other tenants or nodes do that already, it would
    // only lengthen everybody's wait.
    return (share.units < window || share.count == 1 && share.isAlone) && share.debt - window < lowestDebt
  }

  mutating func grant(_ work: TenantCharge) {
    var share = shares[work.tenant] ?? Share(chargedBefore: charged)
    (share.units, share.count) = (share.units + work.units, share.count + 1)
    if shares.updateValue(share, forKey: work.tenant) == nil { tenants.append(work.tenant) }
  }

  mutating func release(_ work: TenantCharge) {
    guard var share = shares[work.tenant] else { return }
    (share.units, share.count) = (share.units - work.units, share.count - 1)
    share.ended.count += 1
    // Two writes in a row prove nothing, because they may have entered the log together.
    let isShared = charged &- share.chargedBefore > share.ended.units + share.ended.units / 3
    if isShared || share.ended.count == 4 {
      (share.isAlone, share.ended, share.chargedBefore) = (!isShared, (0, 0), charged)
    }
    shares[work.tenant] = share
  }

  /// Charges the work that the machine has done for the clients of all nodes.
  ///
  /// - Parameter isOwn: Whether that was for the clients of this node.
  mutating func charge(_ charges: [TenantCharge], isOwn: Bool, waiting: some Collection<UInt64>) {
    for charge in charges {
      charged &+= charge.units
      // Otherwise, its writes at other nodes could raise the debt faster than it falls, and those here would wait for good.
      guard var share = shares[charge.tenant], share.count > 0 else { continue }
      share.debt += charge.units
      if isOwn { share.ended.units += charge.units }
      shares[charge.tenant] = share
    }
    guard !tenants.isEmpty else { return }
    // Work that has kept nobody waiting is forgiven.
    forgive(lowestDebt(among: waiting))
    for tenant in tenants
    where shares[tenant]?.count == 0 && shares[tenant]?.debt == 0 && !waiting.contains(tenant) {
      shares[tenant] = nil
    }
    if shares.count < tenants.count { tenants = tenants.filter { shares[$0] != nil } }
  }

  /// Lowers all debts.
  mutating func forgive(_ units: Int) {
    guard units > 0 else { return }
    for tenant in tenants {
      let debt = shares[tenant]?.debt ?? 0
      shares[tenant]?.debt = debt - min(debt, units)
    }
  }
}
