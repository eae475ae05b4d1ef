/// Says when the requests of a store have been failing for longer than a failover takes, and when they work again.
struct OutageReporter {
  /// The time before the first report, and that between later ones, in milliseconds.
  private static var delay: (first: UInt64, later: UInt64) { (3_000, 60_000) }

  /// Receives the latest obstacle, or nil at the end of a reported outage.
  var receiver: (@Sendable (String?) -> Void)?
  private var nextReport: UInt64?
  private var isReported = false

  mutating func noteFailure(_ obstacle: String, at now: UInt64) {
    let due = nextReport ?? now + Self.delay.first
    nextReport = now < due ? due : now + Self.delay.later
    guard now >= due else { return }
    isReported = true
    receiver?(obstacle)
  }

  mutating func noteSuccess() {
    if isReported { receiver?(nil) }
    (nextReport, isReported) = (nil, false)
  }
}

extension KeyValueStore {
  /// Calls `receiver` on the store's loop with the latest obstacle during an outage, and with nil after it.
  package func reportOutages(to receiver: @escaping @Sendable (String?) -> Void) {
    client.reportOutages(to: receiver)
  }
}
