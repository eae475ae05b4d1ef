import ArgumentParser
import RaftNodeSimulation
import RaftServer
import RaftSystem

/// The `raftsim coordination` command, which runs the clients of locks, watches and registrations.
struct CoordinationSubcommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "coordination",
    abstract: "Runs locks, watches and registrations under faults. Ends with status 1 if a rule was broken.",
    discussion: "See Docs/internals/simulation.md.")

  @Argument(help: "The workloads.")
  var workloads: [CoordinationSearch] = CoordinationSearch.allCases
  @Option(help: "A seed, or a range such as 1..1000.")
  var seeds = SeedRange(1...100)

  func run() async throws {
    var failureCount = 0
    for workload in workloads { failureCount += await search(workload) }
    if failureCount > 0 { throw ExitCode(1) }
  }

  /// Returns the number of seeds that break a rule.
  private func search(_ workload: CoordinationSearch) async -> Int {
    let meter = ProgressMeter(label: workload.rawValue)
    let begin = ContinuousClock.now
    var failureCount = 0
    for seed in seeds.seeds {
      fflush(nil)
      meter.show("at seed \(seed)")
      do { try await workload.run(seed: seed) } catch {
        failureCount += 1
        meter.end()
        print("\(error)\n  see it with: raftsim coordination \(workload.rawValue) --seeds \(seed)")
      }
    }
    meter.end()
    let count = seeds.seeds.count
    let milliseconds = Int((ContinuousClock.now - begin) / .milliseconds(1)) / count
    print(
      "\(workload.rawValue): \(TextFormatting.count(count, "seed")), \(failureCount) broke a rule, \(milliseconds) ms each"
    )
    return failureCount
  }
}

extension CoordinationSearch: ExpressibleByArgument {}
