import RaftSimulation

/// The time of a run, its future events, and its findings.
///
/// An event may run further events before it returns, which is how a thread is held up while the world goes on.
package final class SimulationTimeline {
  private struct Event {
    let time: UInt64
    let number: Int
    let action: () -> Void

    func precedes(_ other: Event) -> Bool { (time, number) < (other.time, other.number) }
  }

  /// The time in nanoseconds.
  package private(set) var now = UInt64.milliseconds(1_000)
  /// The time that has passed on all clocks without being simulated, in nanoseconds.
  package var skipped: UInt64 = 0
  /// The true time of day, in milliseconds since 1970.
  package var calendar: Int { 1_800_000_000_000 + Int((now + skipped) / 1_000_000) }
  package var report = NodeSimulationReport()
  /// Receives a line for each request, reply, fault and event of a node.
  package var log: ((String) -> Void)?
  /// A binary heap.
  private var events: [Event] = []
  private var lastNumber = 0
  private(set) var hasDroppedEvents = false

  package init() {}

  package func count(_ feature: NodeSimulationFeature) { report.counts[feature, default: 0] += 1 }

  package func note(_ text: @autoclosure () -> String) { log?("\(now / 1_000) µs: \(text())") }

  /// Reports a broken rule.
  package func fail(_ rule: String) {
    note("BROKEN: \(rule)")
    report.violations.append(rule)
  }

  package func after(_ nanoseconds: UInt64, _ action: @escaping () -> Void) { at(now + nanoseconds, action) }

  package func at(_ time: UInt64, _ action: @escaping () -> Void) {
    lastNumber += 1
    events.append(Event(time: time, number: lastNumber, action: action))
    var child = events.count - 1
    while child > 0, events[child].precedes(events[(child - 1) / 2]) {
      events.swapAt(child, (child - 1) / 2)
      child = (child - 1) / 2
    }
  }

  /// Runs events until a time, or until a condition holds. Returns whether it does.
  @discardableResult
  package func run(until end: UInt64, or isDone: () -> Bool = { false }) -> Bool {
    while !isDone() {
      guard runNext(until: end) else {
        now = max(now, end)
        return false
      }
    }
    return true
  }

  /// Runs the next event, unless it comes after a time. Returns whether it has.
  func runNext(until end: UInt64) -> Bool {
    guard let time = events.first?.time, time <= end else { return false }
    now = max(now, time)
    removeFirst().action()
    return true
  }

  /// Drops all future events, and what they hold.
  package func end() {
    hasDroppedEvents = true
    // A loop that is released here wakes its thread, which adds an event.
    while !events.isEmpty {
      let dropped = exchange(&events, with: [])
      withExtendedLifetime(dropped) {}
    }
  }

  private func removeFirst() -> Event {
    events.swapAt(0, events.count - 1)
    let first = events.removeLast()
    var parent = 0
    while 2 * parent + 1 < events.count {
      var child = 2 * parent + 1
      if child + 1 < events.count, events[child + 1].precedes(events[child]) { child += 1 }
      guard events[child].precedes(events[parent]) else { break }
      events.swapAt(parent, child)
      parent = child
    }
    return first
  }
}
