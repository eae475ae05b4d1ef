import Foundation

/// The result of callers that each repeat a call for some time.
struct Load {
  typealias Call = @Sendable (_ caller: Int) async throws -> Void

  var calls = 0
  var seconds = 0.0
  /// The CPU time of the whole process, with all replicas.
  var cpuSeconds = 0.0

  var rate: Double { Double(calls) / seconds }
  var microsecondsPerCall: Double { cpuSeconds * 1e6 / Double(calls) }

  init(callers: Int = 64, for duration: Duration, _ call: @escaping Call) async throws {
    let (start, cpu) = (ContinuousClock.now, Self.cpuSeconds())
    calls = try await withThrowingTaskGroup(of: Int.self) { group in
      for caller in 0..<callers {
        group.addTask {
          var count = 0
          while ContinuousClock.now < start + duration {
            try await call(caller)
            count += 1
          }
          return count
        }
      }
      return try await group.reduce(0, +)
    }
    (seconds, cpuSeconds) = ((.now - start) / .seconds(1), Self.cpuSeconds() - cpu)
  }

  /// Runs two calls in turns, so that both meet the same noise, and returns the round of each with the median rate.
  static func compare(_ one: @escaping Call, _ other: @escaping Call) async throws -> (Load, Load) {
    var rounds: [(Load, Load)] = []
    for _ in 0..<6 {
      rounds.append(
        (try await Load(for: .milliseconds(700), one), try await Load(for: .milliseconds(700), other)))
    }
    // The first round only warms up.
    func median(_ loads: [Load]) -> Load { loads.dropFirst().sorted { $0.rate < $1.rate }[2] }
    return (median(rounds.map(\.0)), median(rounds.map(\.1)))
  }

  private static func cpuSeconds() -> Double {
    var time = timespec()
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
    return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
  }
}
