import Foundation
import Synchronization
import Testing

/// The few tests with processes that `make test` runs. They run one after another. If they ran in parallel,
/// they would compete for the CPU, and starved clusters would elect leaders for no other reason.
@Suite("raftnode as a process", .serialized, .blocking, .compactMapIssues(FailureNote.note))
enum EndToEnd {}

/// Runs each job of a task on its own thread, so that tests can wait for sockets and processes. Tasks
/// normally share a few threads, which must not block.
final class BlockingExecutor: TaskExecutor {
  static let shared = BlockingExecutor()

  func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    Thread.detachNewThread { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
  }
}

/// Runs every test of a suite with the ``BlockingExecutor`` and a ``FailureNote``.
struct BlockingTrait: SuiteTrait, TestTrait, TestScoping {
  var isRecursive: Bool { true }

  func provideScope(
    for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
  ) async throws {
    try await withTaskExecutorPreference(BlockingExecutor.shared) {
      try await FailureNote.$current.withValue(FailureNote()) { try await function() }
    }
  }
}

extension Trait where Self == BlockingTrait {
  static var blocking: BlockingTrait { BlockingTrait() }
}

/// Records whether the running test has failed. If so, its nodes' logs are worth reading.
final class FailureNote: Sendable {
  @TaskLocal static var current: FailureNote?

  private let isFailed = Mutex(false)

  static var isFailed: Bool { current?.isFailed.withLock { $0 } ?? false }

  static func note(_ issue: Issue) -> Issue? {
    current?.isFailed.withLock { $0 = true }
    return issue
  }
}

/// An expected event didn't happen in time.
struct NeverHappened: Error, CustomStringConvertible {
  var description: String

  init(_ description: String) { self.description = description }
}

/// The time of a monotonic clock, in nanoseconds.
func monotonicNanoseconds() -> UInt64 {
  var time = timespec()
  clock_gettime(CLOCK_MONOTONIC, &time)
  return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}

/// Waits until `condition` returns a value, and checks it every 5 to 50 milliseconds. A long wait checks
/// less often, because each check takes CPU time from the nodes.
///
/// - Throws: ``NeverHappened`` with `what` after `seconds`, or what `condition` throws.
func eventually<Value>(
  _ what: @autoclosure () -> String, within seconds: Double = 30, _ condition: () throws -> Value?
) throws -> Value {
  let start = monotonicNanoseconds()
  let deadline = start + UInt64(seconds * 1e9)
  while true {
    if let value = try condition() { return value }
    guard monotonicNanoseconds() < deadline else {
      throw NeverHappened("within \(seconds) seconds it never happened that \(what())")
    }
    usleep(UInt32(min(50_000, 5_000 + (monotonicNanoseconds() - start) / 10_000)))
  }
}

/// Waits until `condition` is true. See ``eventually(_:within:_:)-(_,_,()->Value?)``.
func eventually(
  _ what: @autoclosure () -> String, within seconds: Double = 30, holds condition: () throws -> Bool
) throws {
  _ = try eventually(what(), within: seconds) { try condition() ? () : nil }
}

/// Random numbers that are the same in every run.
struct SeededRandom: RandomNumberGenerator {
  private var state: UInt64

  init(seed: UInt64) { state = seed }

  mutating func next() -> UInt64 {
    state &+= 0x9E37_79B9_7F4A_7C15
    var mixed = state
    mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
    mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
    return mixed ^ (mixed >> 31)
  }
}
