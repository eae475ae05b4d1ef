import RaftCore

/// The vertical layout of a diagram. Time runs downwards.
///
/// Ticks without events take little room, and busy ticks take as much as they need. The events of one host in
/// one tick are stacked in order. An arrival is always below the point where its message was sent.
struct DiagramTimeline {
  /// The distance between two events of a host.
  static let step = 11.0
  /// The height of the first event.
  static let top = 18.0
  /// The maximum height of a span of ticks without events.
  static let gapMax = 60.0

  /// The height of each event, in pixels from the top.
  private(set) var heights: [Double] = []
  /// The event that caused each event. For an arrival or a loss, that's the sending of the message. For the
  /// first event of a violation, it's the preceding event.
  private(set) var causes: [Int?] = []
  /// The height at which each tick begins. Ticks and heights are both ascending.
  private(set) var ticks: [(tick: UInt64, height: Double)] = []
  /// The height of the lowest event.
  private(set) var bottom = top

  private var sent: [UInt64: Int] = [:]
  /// The last event on each line.
  private var last: [(index: Int, height: Double)?]
  private var floor = top
  private let columns: DiagramColumns

  init(of events: ArraySlice<RunEvent>, columns: DiagramColumns) {
    self.columns = columns
    last = Array(repeating: nil, count: columns.lines)
    let events = Array(events)
    for index in events.indices { place(index, events) }
  }

  private mutating func place(_ index: Int, _ events: [RunEvent]) {
    let event = events[index]
    open(event.tick)
    let line = columns.line(of: event.node)
    let below = max(floor, last[line].map { $0.height + Self.step } ?? floor)
    var height = below
    var cause: Int?
    switch event.kind {
    case .sent(let message, _, _, _):
      sent[message] = index
      // A message to several nodes leaves from a single point.
      if let before = last[line], before.height >= floor, case .sent = events[before.index].kind {
        height = before.height
      }
    case .arrived(let message, _):
      cause = sent[message]
      if let cause { height = max(below, heights[cause] + Self.step) }
    case .lost(let message):
      cause = sent[message]
      // A message lost in transit takes no room in a host's column.
      height = max(floor, cause.map { heights[$0] + Self.step } ?? floor)
    case .violation:
      height = bottom + Self.step
      floor = height + Self.step
      cause = events[..<index].lastIndex { !$0.isViolation }
    default: break
    }
    if event.isOfHost { last[line] = (index, height) }
    heights.append(height)
    causes.append(cause)
    bottom = max(bottom, height)
  }

  /// Begins a tick below all previous events.
  private mutating func open(_ tick: UInt64) {
    guard let before = ticks.last else {
      ticks.append((tick, floor))
      return
    }
    guard tick > before.tick else { return }
    let gap = min(Self.gapMax, 0.6 * Double(tick - before.tick))
    floor = bottom + max(Self.step, gap)
    ticks.append((tick, floor))
  }

  /// Returns the height of a tick, even if nothing happens in it.
  func height(of tick: UInt64) -> Double {
    let low = ticks.indices.partitionPoint { ticks[$0].tick > tick }
    guard low > 0 else { return 0 }
    guard low < ticks.count else { return tick == ticks[low - 1].tick ? ticks[low - 1].height : bottom }
    let (before, after) = (ticks[low - 1], ticks[low])
    let part = Double(tick - before.tick) / Double(after.tick - before.tick)
    return before.height + part * (after.height - before.height)
  }
}

extension RunEvent {
  var isViolation: Bool {
    if case .violation = kind { return true }
    return false
  }

  /// Whether the event belongs to a host. A loss happens between two hosts, and a violation concerns the
  /// whole cluster.
  var isOfHost: Bool {
    switch kind {
    case .lost, .violation: false
    default: true
    }
  }

  /// Whether the event shows that the process is running.
  var isOfProcess: Bool {
    switch kind {
    case .lost, .violation, .fault: false
    default: true
    }
  }
}
