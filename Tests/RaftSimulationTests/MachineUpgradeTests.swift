import RaftCore
import RaftServer
import RaftSimulation
import RaftTestSupport
import Testing

private struct FirstCounter: CodableStateMachine {
  enum Command: Codable { case add(Int) }

  var sum = 0

  mutating func apply(_ command: Command, at context: ApplyContext) -> Int {
    if case .add(let amount) = command { sum += amount }
    return sum
  }
}

private protocol Mistake: SendableMetatype {
  static var forgetsVersion: Bool { get }
  static var factor: Int { get }
}

private enum NoMistake: Mistake { static let (forgetsVersion, factor) = (false, 1) }
private enum NotHeldBack: Mistake { static let (forgetsVersion, factor) = (true, 1) }
private enum ChangedMeaning: Mistake { static let (forgetsVersion, factor) = (false, 2) }

private struct SecondCounter<Flaw: Mistake>: CodableStateMachine {
  enum Command: Codable {
    case reset
    case add(Int)
  }

  var sum = 0
  var resets = 0

  static var version: Int { 2 }

  static func version(of command: Command) -> Int {
    if case .reset = command, !Flaw.forgetsVersion { 2 } else { 1 }
  }

  mutating func apply(_ command: Command, at context: ApplyContext) -> Int {
    switch command {
    case .add(let amount): sum += amount * Flaw.factor
    case .reset: (sum, resets) = (0, resets + 1)
    }
    return sum
  }

  static func upgrade(seed: UInt64, profile: SimulationProfile) -> SimulationReport {
    let plan = SimulationPlan(seed: seed, profile: profile, nodes: 3, ticks: 2_000)
    return Simulation(of: Self(), upgradingFrom: FirstCounter(), plan: plan) { client, random in
      random.next() % 4 == 0 ? .reset : .add(client + 1)
    }.run()
  }
}

/// It has no new command, but an old one gets a new meaning.
private struct FixedCounter: CodableStateMachine {
  static let version = 2
  var sum = 0

  mutating func apply(_ command: FirstCounter.Command, at context: ApplyContext) -> Int {
    if case .add(let amount) = command { sum += context.machineVersion >= 2 ? 2 * amount : amount }
    return sum
  }
}

@Suite("Simulated upgrades of a user's machine", .long)
struct MachineUpgradeTests {
  @Test(
    "a new command is held back, and runs after the upgrade", arguments: [SimulationProfile.calm, .hostile])
  func sound(profile: SimulationProfile) {
    let reports = (1...4).map { SecondCounter<NoMistake>.upgrade(seed: $0, profile: profile) }
    #expect(reports.flatMap(\.violations) == [])
    // Under faults, a seed may send no new command to an upgraded node while old ones remain.
    #expect(reports.contains { $0.heldBack > 0 && $0.newCommands > 0 })
  }

  @Test("an old command may change its meaning once the version has risen")
  func fixedWithVersion() {
    let plan = SimulationPlan(seed: 1, profile: .calm, nodes: 3, ticks: 2_000)
    let simulation = Simulation(of: FixedCounter(), upgradingFrom: FirstCounter(), plan: plan) { _, _ in
      .add(1)
    }
    #expect(simulation.run().violations == [])
    let broken = simulation.invariant("the fix never runs") { before, _, after in after.sum == before.sum + 1
    }.run()
    #expect(broken.brokenInvariant?.name == "the fix never runs")
  }

  @Test("a new command without a new version is found")
  func notHeldBack() {
    let broken = SecondCounter<NotHeldBack>.upgrade(seed: 1, profile: .calm).brokenInvariant
    #expect(broken?.name == "both versions can read every command that isn't held back")
    #expect(broken?.shortestRun == ["reset -> 0"])
  }

  @Test("an old command with a new meaning is found")
  func changedMeaning() {
    let broken = SecondCounter<ChangedMeaning>.upgrade(seed: 1, profile: .calm).brokenInvariant
    #expect(broken?.name == "an old command does the same in both versions")
    #expect(broken?.shortestRun.count == 1)
  }
}
