import DequeModule
import RaftCore

/// Holds back the heavy writes of tenants while another voter has yet to apply the earlier ones. It has no I/O.
///
/// Counter-example to a window alone: a busy tenant keeps the fastest member at work all the time. A slightly slower member falls
/// further and further behind, and the clients of all other tenants wait there.
///
/// Each member tells the others its position after each *step* of work. Times are in milliseconds.
struct MemberPacer: Sendable {
  /// An applied index, and the work of the steps that have ended at it. The index alone would hide all but the first slow command
  /// of the next entry.
  struct Position: Hashable, Sendable {
    var index = LogIndex.zero
    var milliseconds: UInt64 = 0
  }

  /// The least work of a step.
  static var stepMilliseconds: Int { 10 }
  /// A member that lacks all of the remembered steps is catching up, or has failed, and nobody waits for it.
  private static var stepCountMax: Int { 16 }

  private let unitsPerMillisecond: Int
  private var steps: Deque<(position: Position, end: UInt64, milliseconds: UInt64)> = []
  /// The work since the last step, and the real time of that work and of the last step.
  private var units = 0
  private var time: (running: UInt64, last: UInt64) = (0, 0)
  private var members: [(id: NodeID, position: Position, roundTrip: UInt64)] = []

  init(unitsPerMillisecond: Int) { self.unitsPerMillisecond = unitsPerMillisecond }

  /// Notes this node's work. Returns its position if that ends a step.
  mutating func didApply(_ work: Int, in milliseconds: UInt64 = 0, through index: LogIndex, at now: UInt64)
    -> Position?
  {
    (units, time.running) = (units + work, time.running + milliseconds)
    guard units >= Self.stepMilliseconds * unitsPerMillisecond else { return nil }
    if steps.count == Self.stepCountMax { steps.removeFirst() }
    let length = UInt64(exchange(&units, with: 0) / unitsPerMillisecond)
    let earlier = steps.last.flatMap { $0.position.index == index ? $0.position.milliseconds : nil } ?? 0
    let position = Position(index: index, milliseconds: earlier + length)
    steps.append((position, now, length))
    time = (0, time.running)
    return position
  }

  mutating func note(_ member: NodeID, isAt position: Position, roundTrip: UInt64) {
    members = members.filter { $0.id != member && !isLeftBehind($0.position) }
    members.append((member, position, roundTrip))
  }

  private func isLeftBehind(_ position: Position) -> Bool {
    steps.count == Self.stepCountMax && position.index < steps[0].position.index
  }

  /// Returns the time until which heavy writes wait, unless a member reports first; nil if they needn't.
  ///
  /// The steps of two members end at different entries, so one that has applied everything may still seem to lack a short step.
  func holdsUntil(at now: UInt64) -> UInt64? {
    guard let last = steps.last else { return nil }
    // A member that is more than five times as slow falls behind, instead of setting the pace.
    let end = last.end + min(4 * max(last.milliseconds, time.last), 2_000)
    let isAnyBehind = members.contains { member in
      // The report of a distant member may be on its way. A round trip that is shorter than a step is worth waiting for.
      let due = steps.lazy.filter {
        $0.position.index >= member.position.index && $0.end + member.roundTrip <= now + $0.milliseconds
      }
      let work = due.reduce(0) { $0 + $1.milliseconds }
      let done = due.last { $0.position.index == member.position.index }
        .map { min($0.position.milliseconds, member.position.milliseconds) }
      return !isLeftBehind(member.position) && work >= (done ?? 0) + 2 * UInt64(Self.stepMilliseconds)
    }
    return isAnyBehind && now < end ? end : nil
  }
}
