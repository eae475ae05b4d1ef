import RaftNodeSimulation
import RaftTestSupport
import Testing

@Suite("Backups of whole nodes", .long)
struct BackupSimulationTests {
  private static let rotation = [BackupEvent](repeating: .interval, count: 5)

  @Test(
    "a planted bug breaks a rule, in a scene that breaks none without it",
    arguments: [
      (
        PlantedBackupBug.rotatesByCount, [BackupEvent.interval, .forcedBackups],
        "a node deletes what the schedule keeps"
      ),
      (.extraBackup, rotation, "a node deletes what the schedule keeps"),
      (.extraPiece, rotation, "a node deletes what the schedule keeps"),
      (.emptyEntry, [.interval, .interval], "a restore "),
      (.forgetsRest, [.stopOfAll], "the storing ends without the last writes"),
      (.trustsMemory, [.emptied], "a moment that is reported as restorable is not"),
    ])
  func plants(bug: PlantedBackupBug, events: [BackupEvent], rule: String) throws {
    var plan = BackupScenario(events)
    #expect(BackupSimulation.run(plan).violations == [])
    plan.bug = bug
    let violation = try #require(BackupSimulation.run(plan).violations.first)
    #expect(violation.hasPrefix(rule))
  }

  @Test("every kind of event passes in a bucket that forbids overwriting")
  func everyEvent() {
    var plan = BackupScenario(BackupEvent.allCases)
    plan.isWriteOnce = true
    let verdict = BackupSimulation.run(plan)
    #expect(verdict.violations == [])
    #expect(BackupCoverageCounter.allCases.filter { verdict.counts[$0] == nil } == [])
  }

  @Test("a node goes on if it drops entries that an ended schedule has yet to store")
  func droppedRest() {
    var plan = BackupScenario(seed: 11)
    plan.events = [.slow, .interval, .offAndOn]
    #expect(BackupSimulation.run(plan).violations == [])
  }

  @Test("a run repeats exactly, although its uploads have threads")
  func repeating() {
    var traces: [[String]] = [[], []]
    for run in traces.indices {
      _ = BackupSimulation.run(BackupScenario([.flaky, .ambush])) { traces[run].append($0) }
    }
    #expect(!traces[0].isEmpty && zip(traces[0], traces[1]).first { $0 != $1 } == nil)
  }
}
