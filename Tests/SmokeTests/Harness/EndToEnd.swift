import Foundation
@_exported import RaftTestSupport
import Synchronization
import Testing

/// The few tests with processes that `make test` runs. They run one after another. If they ran in parallel,
/// they would compete for the CPU, and starved clusters would elect leaders for no other reason.
@Suite("raftnode as a process", .serialized, .realTime, .blocking, .compactMapIssues(FailureNote.note))
enum EndToEnd {}

typealias Port = ReservedPort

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
