/// A queue of future events, ordered by tick, and within a tick by when they were scheduled. The cost of
/// adding and removing events doesn't depend on the length of the queue.
struct EventWheel<Event> {
  private var slots: [[Event]]
  /// Events beyond the range of the wheel, unsorted. The wheel checks them once per turn.
  private var distant: [(tick: UInt64, event: Event)] = []
  private var now: UInt64 = 0
  private let size: UInt64

  init(size: Int = 1024) {
    self.size = UInt64(size)
    slots = Array(repeating: [], count: size)
  }

  /// Schedules an event for a future tick.
  mutating func schedule(_ event: Event, at tick: UInt64) {
    let tick = max(tick, now + 1)
    if tick < now + size {
      slots[Int(tick % size)].append(event)
    } else {
      distant.append((tick, event))
    }
  }

  /// Advances by one tick, and returns the events due then.
  mutating func advance() -> [Event] {
    now += 1
    if now % size == 0 { bringNear() }
    let position = Int(now % size)
    guard !slots[position].isEmpty else { return [] }
    let due = slots[position]
    slots[position] = []
    return due
  }

  private mutating func bringNear() {
    let waiting = distant
    distant = []
    for (tick, event) in waiting {
      if tick < now + size { slots[Int(tick % size)].append(event) } else { distant.append((tick, event)) }
    }
  }
}
