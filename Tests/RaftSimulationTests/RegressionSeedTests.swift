import RaftSimulation
import RaftTestSupport
import Testing

/// Runs that once broke a rule. Each problem also has a test of its own, because a seed leads to a different
/// run if the simulator changes.
@Suite("Seeds that found bugs", .long)
struct RegressionSeedTests {
  struct Seed: CustomTestStringConvertible, Sendable {
    let seed: UInt64
    var profile = SimulationProfile.hostile
    let nodes: Int
    let ticks: UInt64
    let found: String
    var testDescription: String { "\(seed): \(found)" }
  }

  static let seeds = [
    Seed(
      seed: 8, nodes: 5, ticks: 5_000,
      found: "in a quiet cluster, a learner that took long to catch up was never taken for one that has"),
    Seed(
      seed: 1_795_432_387_237, nodes: 3, ticks: 10_000,
      found: "a snapshot held the configuration of an earlier instant than its state"),
    Seed(
      seed: 1_797_505_400_745, nodes: 3, ticks: 10_000,
      found: "a host that was removed before the others were upgraded stops, which was taken for a failure"),
    Seed(
      seed: 28, nodes: 5, ticks: 4_000,
      found: "a node that was removed and added again handed its writes over twice"),
    Seed(
      seed: 1_797_515_296_451, nodes: 5, ticks: 10_000,
      found: "a disk with a damaged record counted as sound, and another one lost what it held"),
    Seed(
      seed: 1_797_534_310_615, nodes: 5, ticks: 10_000,
      found: "all hosts were to take part, one of them with a version that may not join any more"),
    Seed(
      seed: 1051, nodes: 3, ticks: 10_000,
      found:
        "a replacement ended after its new host had been demoted, and no host that was to stay had a vote"),
    Seed(
      seed: 1067, nodes: 5, ticks: 10_000,
      found: "the healed quorum was chosen without regard to a voter that was about to leave by itself"),
    Seed(
      seed: 1_798_265_901_506, nodes: 3, ticks: 10_000,
      found: "the operator never removed a lost voter whose address a demoted host had taken"),
    Seed(
      seed: 1_798_265_901_858, nodes: 3, ticks: 10_000,
      found: "a host without a log lost power, and the operator never trusted it with a vote"),
    Seed(
      seed: 190, profile: .memory, nodes: 4, ticks: 4_000,
      found: "a host that had founded alone lost its member file, and was restarted without an address to ask"
    ),
    Seed(
      seed: 889_072_486_365, nodes: 3, ticks: 10_000,
      found: "the healed quorum relied on a configuration that its only member then lost in a crash"),
    Seed(
      seed: 731_000_411, nodes: 5, ticks: 20_000,
      found: "the check of leases judged a leader that had just become the only voter by its former voters"),
  ]

  @Test("no rule is broken any more", arguments: seeds)
  func isMended(_ seed: Seed) {
    let plan = SimulationPlan(seed: seed.seed, profile: seed.profile, nodes: seed.nodes, ticks: seed.ticks)
    #expect(RegisterSimulation(plan).run().violations == [])
  }
}
