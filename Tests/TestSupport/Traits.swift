import Foundation
import Testing

// `Scripts/test.py` finds `long`, `slow`, `heavy` and `realTime` in the sources, to put each test into its phase.

extension Trait where Self == ConditionTrait {
  /// Marks a test that is too long for every change. It runs only if `RAFTNODE_TEST_LONG` is set.
  package static var long: Self {
    .enabled(
      if: ProcessInfo.processInfo.environment["RAFTNODE_TEST_LONG"] != nil, "RAFTNODE_TEST_LONG=1 runs it")
  }

  /// Marks a test that needs something which only Linux has.
  package static func linux(for need: String) -> Self {
    #if os(Linux)
    .enabled(if: true)
    #else
    .disabled("it needs \(need)")
    #endif
  }
}

extension Tag {
  /// A test that takes over a second, but is worth that for every change. `.ci/run` runs it, and `make test` doesn't.
  @Tag package static var slow: Self
  /// An end-to-end test that asks too much of a debug build.
  @Tag package static var heavy: Self
}

extension Trait where Self == RealTimeTrait {
  /// Marks tests with real timers or a time limit. In a parallel run, they take turns, after the others.
  package static var realTime: Self { Self() }
}

/// Keeps a test from waiting for a thread while its clocks run.
///
/// Counter-example: `swift test` starts all tests at once, on one thread for each processor. A test takes a lock for
/// a second, and its next line waits for a minute behind tests that only compute.
package struct RealTimeTrait: SuiteTrait, TestTrait, TestScoping {
  private static let turns = Turns()
  /// A test gets the trait twice if its suite has it too.
  @TaskLocal private static var hasTurn = false

  package var isRecursive: Bool { true }

  /// The scope is a whole function, because the time limit of a case starts before the scope of that case.
  package func scopeProvider(for test: Test, testCase: Test.Case?) -> Self? {
    test.isSuite || testCase != nil ? nil : self
  }

  package func provideScope(
    for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
  ) async throws {
    if Self.hasTurn { return try await function() }
    await Self.turns.begin()
    // Each yield lets all waiting tasks go first, and a test needs only a few steps to reach its body.
    await Task { for _ in 0..<100 { await Task.yield() } }.value
    var failure: (any Error)?
    do { try await Self.$hasTurn.withValue(true) { try await function() } } catch { failure = error }
    await Self.turns.end()
    if let failure { throw failure }
  }
}

private actor Turns {
  private var isTaken = false
  private var waiting: [CheckedContinuation<Void, Never>] = []

  func begin() async {
    if isTaken { await withCheckedContinuation { waiting.append($0) } }
    isTaken = true
  }

  func end() {
    if waiting.isEmpty { isTaken = false } else { waiting.removeFirst().resume() }
  }
}
