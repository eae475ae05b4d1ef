/// The clock of a ``TestCluster``. Pass it to code that would otherwise sleep on `ContinuousClock`.
///
/// Whenever all tasks wait, it jumps to the next event.
public struct SimulatedClock: Clock {
  /// A moment of a run.
  public struct Instant: InstantProtocol {
    let offset: Swift.Duration

    public func advanced(by duration: Swift.Duration) -> Instant { Instant(offset: offset + duration) }
    public func duration(to other: Instant) -> Swift.Duration { other.offset - offset }
    public static func < (one: Instant, other: Instant) -> Bool { one.offset < other.offset }
  }

  let scheduler: TaskScheduler

  public var now: Instant { Instant(offset: .nanoseconds(scheduler.timeline.now)) }
  public var minimumResolution: Swift.Duration { .nanoseconds(1) }

  /// Waits until a moment.
  ///
  /// - Throws: `CancellationError` if the task is cancelled, or the run has ended.
  public func sleep(until deadline: Instant, tolerance: Swift.Duration? = nil) async throws {
    let (alarm, bell) = AsyncStream.makeStream(of: Void.self)
    scheduler.perform { [scheduler] in
      guard scheduler.whenBroken != nil else { return bell.finish() }
      // Counter-example to taking no time: a loop sleeps until a past moment, and the time limit never comes.
      let time = max(deadline.offset.wholeNanoseconds, scheduler.timeline.now + 1_000)
      scheduler.timeline.at(time) { bell.yield() }
    }
    for await _ in alarm { return try Task.checkCancellation() }
    throw CancellationError()
  }
}

extension Duration {
  /// The duration rounded up; 0 if it is negative, and at most 136 years.
  var wholeNanoseconds: UInt64 {
    let (seconds, attoseconds) = min(max(self, .zero), .seconds(1 << 32)).components
    return UInt64(seconds * 1_000_000_000 + (attoseconds + 999_999_999) / 1_000_000_000)
  }
}
