/// A rate limit for each origin of clients. It allows a burst of operations, and then a number of them per
/// second.
struct PerAddressRateLimit: Sendable {
  /// The number of operations allowed at once.
  let burst: UInt64
  /// The number of operations allowed per second after a burst.
  let perSecond: UInt64

  /// The time at which each origin will have paid for all of its operations, in milliseconds. Origins without
  /// debts are removed.
  private var debts: [UInt64: UInt64] = [:]
  private var sweepCount = 64

  init(burst: UInt64, perSecond: UInt64) {
    (self.burst, self.perSecond) = (burst, perSecond)
  }

  /// Counts one more operation of an origin at `now` milliseconds. Returns false if the limit doesn't allow
  /// it.
  mutating func admits(_ origin: UInt64, at now: UInt64) -> Bool {
    let paid = max(debts[origin] ?? 0, now)
    let price = 1_000 / perSecond
    guard paid - now <= (burst - 1) * price else { return false }
    debts[origin] = paid + price
    if debts.count > sweepCount {
      debts = debts.filter { $0.value > now }
      sweepCount = max(64, 2 * debts.count)
    }
    return true
  }

  /// Takes back one operation of an origin.
  mutating func refund(_ origin: UInt64) {
    if let debt = debts[origin] { debts[origin] = debt - min(debt, 1_000 / perSecond) }
  }
}
