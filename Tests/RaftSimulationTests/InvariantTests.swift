import RaftCore
import RaftServer
import RaftSimulation
import RaftTestSupport
import Synchronization
import Testing

/// A queue of jobs. With the bug, finishing one job frees all others of the same worker.
private struct Scheduler: CodableStateMachine {
  enum Command: Codable {
    case submit
    case claim(worker: Int)
    case finish(worker: Int)
  }

  var hasBug = false
  var count = 0
  var open: Set<Int> = []
  var workers: [Int: Int] = [:]

  mutating func apply(_ command: Command, at context: ApplyContext) -> Int? {
    switch command {
    case .submit:
      count += 1
      open.insert(count)
      return nil
    case .claim(let worker):
      guard let job = open.min() else { return nil }
      open.remove(job)
      workers[job] = worker
      return job
    case .finish(let worker):
      let own = workers.filter { $0.value == worker }.keys.sorted()
      if hasBug { open.formUnion(own.dropFirst()) }
      if let job = own.first { workers[job] = nil }
      return nil
    }
  }

  static func simulation(hasBug: Bool, seed: UInt64) -> Simulation<SimulatedMachine<Scheduler>> {
    let plan = SimulationPlan(seed: seed, nodes: 3, ticks: 4_000)
    return Simulation(of: Scheduler(hasBug: hasBug), plan: plan) { client, random in
      [.submit, .claim(worker: client), .claim(worker: client), .finish(worker: client)][
        Int(random.next() % 4)]
    }
    .invariant("a job is claimed once") { step in
      guard let job = step.outcome else { return .holds }
      return .expected(nil, actual: step.before.workers[job])
    }
  }
}

@Suite("Invariants of a user's machine", .long)
struct InvariantTests {
  @Test(
    "a job that is claimed twice is found, with its shortest run", arguments: 1...5 as ClosedRange<UInt64>)
  func claimedTwice(seed: UInt64) throws {
    let report = Scheduler.simulation(hasBug: true, seed: seed).run()
    let broken = try #require(report.brokenInvariant)
    #expect(broken.name == "a job is claimed once" && broken.seed == seed)
    #expect(broken.expected == "nil" && broken.actual.hasPrefix("Optional("))
    #expect(broken.shortestRun.map { $0.prefix(3) }.sorted() == ["cla", "cla", "cla", "fin", "sub", "sub"])
    #expect(report.violations.first?.contains("\(broken)") == true)
  }

  @Test("a sound machine keeps rules of each form, although it has a set and a dictionary")
  func sound() {
    let report = Scheduler.simulation(hasBug: false, seed: 1)
      .invariant("jobs are only added") { before, _, after in after.count >= before.count }
      .invariant("no open job has a worker") { _, _, after in
        .expected([], actual: after.open.intersection(after.workers.keys))
      }.run()
    #expect(report.violations == [])
    #expect(report.acknowledged > 50)
  }

  @Test("a machine that isn't deterministic is reported with the path of the field")
  func differingField() throws {
    struct Stamping: CodableStateMachine {
      static let calls = Atomic<Int>(0)
      var count = 0
      var stamps: [String: Int] = [:]

      mutating func apply(_ name: String, at context: ApplyContext) {
        count += 1
        stamps[name] = Self.calls.add(1, ordering: .relaxed).newValue
      }
    }
    let plan = SimulationPlan(seed: 1, profile: .calm, nodes: 3, ticks: 500)
    let report = Simulation(of: Stamping(), plan: plan) { _, _ in "ada" }.run()
    let text = try #require(report.violations.first)
    #expect(text.contains("the states differ first at 'stamps.ada': expected ") && text.count < 300)
  }

  @Test("a rule that returns false is reported too")
  func plainRule() {
    let report = Scheduler.simulation(hasBug: false, seed: 1)
      .invariant("there are at most two jobs") { _, _, after in after.count <= 2 }.run()
    #expect(report.brokenInvariant?.shortestRun == Array(repeating: "submit -> nil", count: 3))
  }
}
