import Foundation
import Synchronization

/// The callers, and the count of their acknowledged requests.
final class Load: Sendable {
  /// Makes the requests of one call, and returns a counter that each command raises.
  typealias Call = @Sendable (_ caller: Int, _ number: Int) async throws -> Int

  let callers: Int
  /// Whether each line of the input orders a number of calls from each caller. Otherwise, they call until the input ends.
  private let isStepped: Bool
  private let isReading: Bool
  private let acknowledged = Atomic(0)
  private let isEnding = Atomic(false)

  init(callers: Int, isStepped: Bool, isReading: Bool) {
    (self.callers, self.isStepped, self.isReading) = (callers, isStepped, isReading)
  }

  /// The number of acknowledged commands.
  var commands: Int { isReading ? 0 : acknowledged.load(ordering: .relaxed) }

  /// Repeats a call of `perCall` requests in each caller's task.
  func run(perCall: Int = 1, _ call: @escaping Call) async throws {
    let (orders, input) = AsyncStream.makeStream(of: Int.self)
    Thread.detachNewThread { [self] in
      while let line = readLine() { if isStepped { input.yield(Int(line) ?? 0) } else { report() } }
      isEnding.store(true, ordering: .relaxed)
      input.finish()
    }
    guard isStepped else { return try await run(0..<Int.max, perCall: perCall, call) }
    var done = 0
    for await count in orders {
      try await run(done..<done + count, perCall: perCall, call)
      done += count
      report()
    }
  }

  private func run(_ numbers: Range<Int>, perCall: Int, _ call: @escaping Call) async throws {
    let growth = isReading ? 0 : perCall
    try await withThrowingDiscardingTaskGroup { group in
      for caller in 0..<callers / perCall {
        group.addTask { [self] in
          var (last, number) = (0, numbers.lowerBound)
          while number < numbers.upperBound, !isEnding.load(ordering: .relaxed) {
            let total = try await call(caller, number)
            if total < last + growth { fail("a reply lacks an earlier command of its caller") }
            (last, number) = (total, number + 1)
            acknowledged.add(perCall, ordering: .relaxed)
          }
        }
      }
    }
  }

  private func report() {
    FileHandle.standardOutput.write(Data("\(acknowledged.load(ordering: .relaxed))\n".utf8))
  }
}
