import RaftReplica
import Synchronization

/// A machine whose holds lapse, and whose events tell of both.
struct Depot: TypedStateMachine, Equatable {
  static let commands: [any TypedCommand<Depot>.Type] = [
    Hold.self, Lapse.self, Release.self, Post.self, Limit.self,
  ]
  var holds = Table<Int, TimerID>()
  var timers = Timers<Depot>()
  var events = Outbox<String>()
  /// The holds that have lapsed, in their order, and the most by which one was late, in milliseconds.
  var lapsed: [Int] = []
  var lateness: Int64 = 0
  var posts = 0

  struct Refused: Error, Codable, Equatable {}

  /// Adds a hold for each number.
  struct Hold: TypedCommand {
    static let name = "hold"
    var numbers: Range<Int>
    var milliseconds: UInt64
    var fails = false

    func apply(to depot: inout Depot, at context: ApplyContext) throws(Refused) {
      let due = context.time + milliseconds
      for number in numbers {
        depot.holds[number] = depot.timers.schedule(Lapse(number: number, due: due), at: due)
      }
      if fails { throw Refused() }
    }
  }

  /// Throws for a negative number.
  struct Lapse: TypedCommand, Equatable {
    static let name = "lapse"
    var number: Int
    var due: UInt64

    func apply(to depot: inout Depot, at context: ApplyContext) throws(Refused) -> Int {
      depot.holds[number] = nil
      depot.events.append("lapsed \(number)")
      guard number >= 0 else { throw Refused() }
      depot.lapsed.append(context.time < due ? -1 : number)
      depot.lateness = max(depot.lateness, Int64(context.time) - Int64(due))
      return number
    }
  }

  /// Returns whether the hold hadn't lapsed.
  struct Release: TypedCommand {
    static let name = "release"
    var number: Int
    var fails = false

    func apply(to depot: inout Depot, at context: ApplyContext) throws(Refused) -> Bool {
      let wasHeld = depot.holds[number].map { depot.timers.cancel($0) } ?? false
      if fails { throw Refused() }
      return wasHeld
    }
  }

  struct Post: TypedCommand {
    static let name = "post"
    var texts: [String]
    var fails = false

    func apply(to depot: inout Depot, at context: ApplyContext) throws(Refused) {
      for text in texts { depot.events.append(text) }
      if fails { throw Refused() }
      depot.posts += 1
    }
  }

  struct Limit: TypedCommand {
    static let name = "limit"
    var count: Int
    var fails = false

    func apply(to depot: inout Depot, at context: ApplyContext) throws(Refused) {
      depot.events.limit = count
      if fails { throw Refused() }
    }
  }
}

/// The receiver of a ``Depot``'s events.
final class Broker: Sendable {
  struct Unavailable: Error {}

  private let state = Mutex((entries: [Outbox<String>.Entry](), calls: 0, isDown: false))

  /// All that it has accepted, with repeats.
  var entries: [Outbox<String>.Entry] { state.withLock { $0.entries } }
  var calls: Int { state.withLock { $0.calls } }
  var isDown: Bool {
    get { state.withLock { $0.isDown } }
    set { state.withLock { $0.isDown = newValue } }
  }

  /// The events without repeats.
  var events: [String] {
    var seen: Set<EventID> = []
    return entries.filter { seen.insert($0.id).inserted }.map(\.event)
  }

  func work(on replica: CodableReplica<Depot>, batchSize: Int = 1_000) async throws {
    try await replica.deliver(\.events, batchSize: batchSize) { [self] batch in try accept(batch) }.work()
  }

  func accept(_ batch: [Outbox<String>.Entry]) throws {
    try state.withLock { state in
      state.calls += 1
      guard !state.isDown else { throw Unavailable() }
      state.entries += batch
    }
  }
}
