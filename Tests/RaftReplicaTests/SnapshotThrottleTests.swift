import Testing

@testable import RaftReplica

@Suite("The writer of a snapshot")
struct SnapshotThrottleTests {
  /// Writes 400 chunks of a mebibyte that take 5 ms each. Returns the milliseconds until the end, and the mebibytes logged.
  private func write(loggingPerSecond rate: Int) -> (milliseconds: Int, logged: Int) {
    var now: UInt64 = 0
    var logged: Int { Int(now / 1_000_000) * rate / 1_000 }
    var throttle = SnapshotThrottle(loggedBytes: 7 << 30, at: now)
    for chunk in 1...400 {
      now += 5_000_000
      now += throttle.pause(afterWriting: chunk << 20, loggedBytes: 7 << 30 + logged, at: now)
    }
    return (Int(now / 1_000_000), logged >> 20)
  }

  @Test("never pauses while nobody writes")
  func idle() { #expect(write(loggingPerSecond: 0).milliseconds == 2_000) }

  @Test("leaves three quarters of the time to clients that write")
  func busy() { #expect(write(loggingPerSecond: 1 << 20).milliseconds == 8_000) }

  @Test("pauses only as long as the log grows by a quarter of the snapshot", arguments: [15, 25, 45])
  func fastLog(mebibytes: Int) {
    #expect((99...101).contains(write(loggingPerSecond: mebibytes << 20).logged))
  }

  @Test("never pauses if the log is faster still")
  func fasterLog() { #expect(write(loggingPerSecond: 100 << 20).milliseconds == 2_000) }

  @Test("doesn't hold up a stop after a chunk that took long")
  func slowChunk() {
    var throttle = SnapshotThrottle(loggedBytes: 0, at: 0)
    #expect(throttle.pause(afterWriting: 1 << 20, loggedBytes: 1, at: 9_000_000_000) == 50_000_000)
  }
}
