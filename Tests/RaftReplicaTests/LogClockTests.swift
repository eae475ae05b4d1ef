import RaftCore
import Testing

@testable import RaftReplica

@Suite("The leaders' timestamps in the log")
struct LogClockTests {
  private static let start: UInt64 = 1_700_000_000_000

  /// A clock that starts at `start`, and advances in ticks of 10 milliseconds.
  private struct Run {
    var clock: LogClock
    var passed: UInt64 = 0
    /// The error of the time of day.
    var error: Int64 = 0

    /// Starts with a time in the log that is ahead of the time of day.
    init(ahead: Int64 = 0) {
      let moment = MonotonicAndWallTime(ticks: Ticks(500), wallMilliseconds: LogClockTests.start)
      clock = LogClock(startingAt: moment, tickMilliseconds: 10)
      clock.set(to: UInt64(Int64(LogClockTests.start) + ahead), at: moment)
    }

    var truth: Int64 { Int64(LogClockTests.start + passed) }
    var moment: MonotonicAndWallTime {
      MonotonicAndWallTime(ticks: Ticks(500 + passed / 10), wallMilliseconds: UInt64(truth + error))
    }
    /// The error of the timestamps.
    var stampError: Int64 { Int64(clock.time(at: moment)) - truth }

    mutating func pass(_ milliseconds: UInt64, step: UInt64 = 10) {
      for _ in 0..<(milliseconds / step) {
        passed += step
        clock.advance(to: moment)
      }
    }
  }

  @Test("without clock adjustments, timestamps equal the time of day", arguments: [1, 3, 10, 70, 5_000])
  func undisturbed(_ step: UInt64) {
    var run = Run()
    for _ in 0..<200 {
      run.pass(step, step: step)
      #expect(run.stampError == 0)
    }
  }

  @Test("an adjusted clock makes timestamps run a tenth faster or slower", arguments: [1, -1] as [Int64])
  func jumps(_ direction: Int64) {
    var run = Run()
    run.pass(10_000)
    run.error = direction * 3_600_000
    #expect(run.stampError == direction * 250)
    run.pass(10_000)
    #expect(run.stampError == direction * 1_250)
    run.pass(3_600_000)
    #expect(run.stampError == direction * 361_250)
    // The clock is corrected.
    run.error = 0
    run.pass(3_610_000)
    #expect(run.stampError == 0)
  }

  @Test(
    "it continues from the last leader's time without a jump, however wrong that is", arguments: [1, -1])
  func goesOn(_ direction: Int64) {
    var run = Run(ahead: direction * 3_600_000)
    #expect(run.stampError == direction * 3_600_000)
    run.pass(10_000)
    #expect(run.stampError == direction * 3_599_000)
    run.pass(40_000_000, step: 1_000)
    #expect(run.stampError == 0)
  }

  @Test("until the time in the log is known, the clock shows the time of day")
  func notSet() {
    var clock = LogClock(
      startingAt: MonotonicAndWallTime(ticks: .zero, wallMilliseconds: 5_000), tickMilliseconds: 10)
    let moment = MonotonicAndWallTime(ticks: Ticks(1), wallMilliseconds: 9_000_000)
    clock.advance(to: moment)
    #expect(clock.time(at: moment) == 9_000_000)
  }

  @Test("a small correction applies at once")
  func smallCorrection() {
    var run = Run()
    run.error = 200
    #expect(run.stampError == 200)
    run.pass(10_000)
    run.error = 0
    #expect(run.stampError == 0)
  }

  @Test("extreme times do not trap")
  func extremes() {
    for wall in [0, UInt64.max] {
      var clock = LogClock(
        startingAt: MonotonicAndWallTime(ticks: .zero, wallMilliseconds: wall), tickMilliseconds: 1_000)
      for ticks in [1, 1 << 40, UInt64.max / 2, UInt64.max] {
        for other in [0, wall, UInt64.max] {
          let moment = MonotonicAndWallTime(ticks: Ticks(ticks), wallMilliseconds: other)
          clock.advance(to: moment)
          _ = clock.time(at: moment)
          clock.set(to: wall, at: moment)
        }
      }
    }
  }
}
