import Foundation
import RaftCore
import RaftServer
import RaftSimulation
import RaftTestSupport
import RaftTransport
import Testing

@Suite("Machines that live in their own files", .long, .realTime, .serialized)
final class DurableMachineTests {
  private typealias Counter = Replica<DurableMachine<FileCounter>>

  private let port = Result { try ReservedPort() }
  private let folder = FileManager.default.temporaryDirectory.appending(path: "durable-\(UUID())").path

  init() throws { try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true) }

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  private func simulate(
    _ seed: UInt64, _ profile: SimulationProfile, flaw: FileCounter.Flaw? = nil, sumMax: Int = .max
  ) -> SimulationReport {
    var plan = SimulationPlan(seed: seed, profile: profile, nodes: 3, ticks: 2_000)
    plan.checksStates = seed % 2 == 0
    if seed % 4 == 1 { plan.applyTicksMax = 10 }
    if seed % 4 == 3 { plan.partBytes = 4 }
    let machine = DurableMachine { try FileCounter(in: $0, flaw: flaw, sumMax: sumMax) }
    return Simulation(of: machine, in: folder, plan: plan) { _, random in
      random.next() % 4 == 0 ? .read(()) : .write(Int.random(in: 1...9, using: &random))
    }.run()
  }

  private func faults(_ flaw: FileCounter.Flaw?) -> [String] {
    DurableMachineConformance().faults(
      in: folder, opening: { try FileCounter(in: $0, flaw: flaw) },
      commands: { Int.random(in: 1...9, using: &$0) })
  }

  @Test("a sound machine conforms, survives crashes between log and file, and leaves no folder behind")
  func soundMachine() throws {
    #expect(faults(nil) == [])
    let seeds = ProcessInfo.processInfo.environment["DURABLE_SEEDS"].flatMap { UInt64($0) } ?? 4
    for seed in 1...seeds {
      let profile = [SimulationProfile.disk, .hostile, .ambush, .membership, .rough][Int(seed - 1) % 5]
      #expect(simulate(seed, profile).violations == [], "seed \(seed)")
    }
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder) == [])
  }

  @Test(
    "the conformance check and the simulator each find a planted fault", arguments: FileCounter.Flaw.allCases)
  func plantedFault(_ flaw: FileCounter.Flaw) {
    #expect(faults(flaw) != [])
    let seed = (1...20).first { !simulate($0, .disk, flaw: flaw).violations.isEmpty }
    #expect(seed != nil)
  }

  @Test("the simulator reports a machine that throws on a sound disk")
  func throwingMachine() {
    #expect(simulate(2, .calm, sumMax: 20).violations.first?.contains("FileCounter cannot commit") == true)
  }

  private func start(sumMax: Int = .max, store: ReplicaStore? = nil) async throws -> Counter {
    let replica = try await Replica.start(
      DurableMachine { try FileCounter(in: $0, sumMax: sumMax) }, at: port.get().address,
      store: store ?? .folder(folder))
    try await replica.ready()
    return replica
  }

  private func add(_ amount: Int, as sequence: UInt64, in session: UInt64, to replica: Counter) async throws
    -> Int
  {
    let stamp = SessionStamp(session: session, sequence: sequence, lowestUnacknowledged: 1)
    return try await withCheckedThrowingContinuation { done in
      replica.loop.async { replica.propose(amount, once: stamp, within: 600_000) { done.resume(with: $0) } }
    }
  }

  @Test("a failed commit stops the replica without a reply, and retries after a restart run once")
  func failedCommit() async throws {
    let first = try await start(sumMax: 10)
    let session = try await first.openSession(timeout: .seconds(600)).id
    #expect(try await add(7, as: 1, in: session, to: first) == 7)
    await #expect(throws: ReplicaError.unknown(.stopping)) {
      try await self.add(8, as: 2, in: session, to: first)
    }
    var reasons: [String] = []
    for await case .storeFailed(let reason) in first.events { reasons.append(reason) }
    #expect(reasons == ["FileCounter cannot commit in \(folder)/machine-1: DiskFull()"])
    await first.stop()

    let second = try await start()
    var sums: [Int] = []
    for (amount, sequence) in [(7, 1 as UInt64), (8, 2), (1, 3)] {
      sums.append(try await add(amount, as: sequence, in: session, to: second))
    }
    #expect(sums == [7, 15, 16])
    await second.stop()
  }

  @Test("a restore that the machine fails leaves no empty node, and the next start completes it")
  func failedRestore() async throws {
    let first = try await start(store: .folder(folder + "/old"))
    _ = try await first.propose(7, timeout: .seconds(600))
    try await first.saveSnapshot(to: folder + "/saved")
    await first.stop()
    let small = DurableMachine { try FileCounter(in: $0, sumMax: 5) }
    await #expect(throws: (any Error).self) {
      try await Counter.restore(
        small, from: self.folder + "/saved", into: self.folder + "/new", at: first.address)
    }
    let second = try await start(store: .folder(folder + "/new"))
    #expect(try await second.propose(1, timeout: .seconds(600)) == 8)
    await second.stop()
  }

  @Test("a store without a folder is refused")
  func memoryStore() async {
    await #expect(throws: ReplicaOptionsError.self) { try await self.start(store: .memory()) }
  }
}
