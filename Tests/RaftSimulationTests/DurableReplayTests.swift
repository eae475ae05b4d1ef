import Foundation
import RaftCore
import RaftServer
import RaftSimulation
import RaftTestSupport
import Synchronization
import Testing

/// A counter whose snapshots have a planted fault.
private final class CarelessCounter: DurableStateMachine {
  enum Flaw: CaseIterable { case losesOne, pinsNothing, pinsAtFirstRead, freezesTooLittle }

  private let counter: FileCounter
  private let flaw: Flaw?

  init(in folder: String, _ flaw: Flaw?) throws { (counter, self.flaw) = (try FileCounter(in: folder), flaw) }

  func records() -> [(key: Bytes, value: Bytes)] { counter.records() }
  func begin() {}
  func apply(_ amount: Int, at context: ApplyContext) throws -> Int { try counter.apply(amount, at: context) }
  func setRecord(_ value: Bytes?, for key: Bytes) throws { try counter.setRecord(value, for: key) }
  func commit() throws { try counter.commit() }
  func sync() {}
  func read(_ query: Void) -> Int { counter.read(()) }

  func freeze() -> @Sendable ((Bytes) throws -> Void) throws -> Void {
    let pinned = Mutex(
      flaw == .pinsAtFirstRead ? nil : flaw == .freezesTooLittle ? min(read(()), 50) : read(()))
    return { [self] write in
      let sum = pinned.withLock { pinned in
        if pinned == nil || flaw == .pinsNothing { pinned = read(()) }
        return pinned ?? 0
      }
      try write(sum.encoded())
    }
  }

  func restore(from next: () throws -> Bytes?) throws {
    let sum = try Int(decoding: try next() ?? [])
    try counter.restore { (flaw == .losesOne && sum > 50 ? sum - 1 : sum).encoded() }
  }
}

@Suite("The checks after the simulation of a machine in its own files", .long)
final class DurableReplayTests {
  private let folder: TemporaryDirectory

  init() throws { folder = try TemporaryDirectory() }

  deinit { folder.remove() }

  /// A single host never gets a snapshot from another.
  private func simulation(_ flaw: CarelessCounter.Flaw? = nil) -> Simulation<DurableMachine<CarelessCounter>>
  {
    let plan = SimulationPlan(seed: 1, profile: .calm, nodes: 1, ticks: 400)
    return Simulation(of: DurableMachine { try CarelessCounter(in: $0, flaw) }, in: folder.path, plan: plan) {
      _, random in .write(Int.random(in: 1...9, using: &random))
    }
  }

  @Test("find and name a fault of snapshots, although no host needs one")
  func snapshots() {
    let causes = [
      "restore doesn't bring back", "freeze() changes", "freeze() changes", "a snapshot lacks data",
    ]
    for (flaw, cause) in zip(CarelessCounter.Flaw.allCases, causes) {
      let violations = simulation(flaw).run().violations
      #expect(violations.count == 1 && violations[0].contains(cause), "\(flaw): \(violations)")
    }
  }

  @Test("let an invariant read the states before and after each command")
  func keptInvariant() {
    let steps = Mutex(0)
    let report = simulation().invariant("the sum grows by the amount") { before, amount, after in
      steps.withLock { $0 += 1 }
      return before.read(()) + amount == after.read(())
    }.run()
    #expect(report.violations == [])
    #expect(steps.withLock { $0 } >= max(report.acknowledged, 1))
  }

  @Test("give the shortest run that breaks an invariant, and leave no folder behind")
  func brokenInvariant() throws {
    let report = simulation().invariant("7 comes only first") { step in
      step.command == 7 ? .expected(0, actual: step.before.read(())) : .holds
    }.run()
    let broken = try #require(report.brokenInvariant)
    let first = try #require(Int(broken.actual))
    #expect(broken.shortestRun == ["\(first) -> \(first)", "7 -> \(first + 7)"])
    #expect(broken.commandsInWholeRun > 2 && report.checker == "invariant")
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path) == [])
  }
}
