/// Commands that wait for a time, as a field of a ``TypedStateMachine``. See <doc:TimersAndOutboxes>.
///
/// The cluster runs each of them once, in the order of their times, and never early. Like a ``Table``, the field undoes the
/// changes of a command that throws, lives on disk with ``ReplicaStore/database(_:)``, and is a plain value outside a replica.
public struct Timers<State: TypedStateMachine>: Sendable {
  /// It must be the first stored property, because a replica finds its name through the address.
  private var waiting = Table<TimerID, AnyTypedCommand<State>>()
  /// The number of the next timer. It doesn't roll back, because a field that doesn't either may have kept the ID.
  private var next: UInt64 = 0

  /// Creates a value without timers.
  public init() {}

  /// The number of waiting timers.
  ///
  /// - Complexity: O(1).
  public var count: Int { waiting.count }

  /// Whether no timer waits.
  public var isEmpty: Bool { waiting.isEmpty }

  /// Lets a command run once ``ApplyContext/time`` has reached a time, and returns the ID that cancels it.
  ///
  /// - Parameters:
  ///   - command: The command. Nobody gets its reply. If it throws, its changes roll back, and it doesn't run again.
  ///   - time: The time in milliseconds, such as `context.time + 30_000`. If it has passed, the command runs soon.
  /// - Precondition: ``TypedStateMachine/commands`` lists the command.
  /// - Complexity: O(log n).
  @discardableResult
  public mutating func schedule<Command: TypedCommand<State>>(_ command: Command, at time: UInt64) -> TimerID
  {
    // Otherwise, no snapshot of the state could be written.
    precondition(
      Command.isListed, "a timer's command must be in \(State.self).commands, and \(Command.self) isn't")
    let id = TimerID(time: time, number: next)
    next &+= 1
    waiting[id] = AnyTypedCommand(command)
    return id
  }

  /// Removes a timer. Returns false if it has run or was cancelled before.
  @discardableResult
  public mutating func cancel(_ id: TimerID) -> Bool { waiting.removeValue(forKey: id) != nil }

  /// Removes the first timer if it is due at a time, and returns its command. A replica does that by itself, so this is
  /// for unit tests.
  public mutating func removeFirst(dueAt time: UInt64) -> (any TypedCommand<State>)? {
    guard let first = due(at: time).first else { return nil }
    cancel(first.key)
    return first.value.value
  }

  /// The bound spares a database the search through cancelled timers of later times.
  func due(at time: UInt64) -> Table<TimerID, AnyTypedCommand<State>>.Rows {
    waiting[...TimerID(time: time, number: .max)]
  }
}

extension Timers: Sequence {
  /// A waiting timer.
  public typealias Element = (id: TimerID, command: any TypedCommand<State>)

  /// Visits the timers in the order in which they will run.
  public func makeIterator() -> AnyIterator<Element> {
    var rows = waiting.makeIterator()
    return AnyIterator { rows.next().map { ($0.key, $0.value.value) } }
  }
}

extension Timers: Codable {}

extension Timers: Equatable {
  /// Returns whether both have the same timers, with commands that encode alike.
  public static func == (one: Timers, other: Timers) -> Bool {
    one.count == other.count
      && one.waiting.elementsEqual(other.waiting) {
        $0.key == $1.key
          && (try? CodableValueTree(encoding: $0.value)) == (try? CodableValueTree(encoding: $1.value))
      }
  }
}

extension Timers: CustomStringConvertible {
  /// The first timers.
  public var description: String { waiting.description }
}

/// The name of a timer, which is unique within its ``Timers``. Store it in a row to cancel the timer later.
public struct TimerID: Codable, Hashable, Comparable, Sendable, CustomStringConvertible {
  // The names and the order of these properties are the format of stored keys.

  /// The time from which the timer is due.
  public let time: UInt64
  let number: UInt64

  /// Returns whether a timer runs before another.
  public static func < (one: TimerID, other: TimerID) -> Bool {
    (one.time, one.number) < (other.time, other.number)
  }

  public var description: String { "timer \(number) at \(time)" }
}

/// ``Timers`` as reflection finds them.
protocol AnyTimers {}

extension Timers: AnyTimers {}
