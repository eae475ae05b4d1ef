import Foundation
import RaftReplica
import Synchronization

/// A machine with timers and an outbox, as the guides teach it.
struct Workshop: TypedStateMachine {
  static let commands: [any TypedCommand<Workshop>.Type] = [
    Add.self, Rearm.self, Schedule.self, Ring.self, Post.self,
  ]
  var total = 0
  var posted = 0
  var rings = 0
  var timeouts = Table<Int, TimerID>()
  var timers = Timers<Workshop>()
  var events = Outbox<Int>()

  static var day: UInt64 { 86_400_000 }
}

/// Touches no timer.
struct Add: TypedCommand {
  static let name = "add"
  var amount: Int

  func apply(to shop: inout Workshop, at context: ApplyContext) -> Int {
    shop.total += amount
    return shop.total
  }
}

/// Cancels the caller's timer, and schedules another at any time of the next day but one.
struct Rearm: TypedCommand {
  static let name = "rearm"
  var caller: Int

  func apply(to shop: inout Workshop, at context: ApplyContext) {
    if let former = shop.timeouts[caller] { shop.timers.cancel(former) }
    let due = context.time + Workshop.day + (context.revision &* 0x9E37_79B9_7F4A_7C15) % Workshop.day
    shop.timeouts[caller] = shop.timers.schedule(Ring(due: due), at: due)
  }
}

/// Schedules timers, which are spread evenly over some milliseconds.
struct Schedule: TypedCommand {
  static let name = "schedule"
  var count: UInt64
  var delay: UInt64
  var spread: UInt64
  var isTimed = false

  func apply(to shop: inout Workshop, at context: ApplyContext) {
    for number in 0..<count {
      let due = context.time + delay + number * spread / count
      shop.timers.schedule(Ring(due: due, isTimed: isTimed), at: due)
    }
  }
}

struct Ring: TypedCommand {
  static let name = "ring"
  /// The lateness of each timed ring on the replica that has applied it first, in milliseconds, by its revision.
  static let lateness = Mutex<[UInt64: Double]>([:])

  var due: UInt64
  var isTimed = false

  func apply(to shop: inout Workshop, at context: ApplyContext) {
    shop.rings += 1
    guard isTimed else { return }
    let late = Date().timeIntervalSince1970 * 1_000 - Double(due)
    Self.lateness.withLock { $0[context.revision] = $0[context.revision] ?? late }
  }
}

/// Appends an event with the next number.
struct Post: TypedCommand {
  static let name = "post"

  func apply(to shop: inout Workshop, at context: ApplyContext) {
    shop.posted += 1
    shop.events.append(shop.posted)
  }
}
