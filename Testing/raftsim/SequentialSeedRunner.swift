import ArgumentParser
import RaftServer
import RaftSystem

/// The options and the loop of the commands that run whole nodes, one seed after another.
struct SequentialSeedRunner: ParsableArguments {
  @Option(help: "How many seeds to run.")
  var seeds: UInt64 = 100
  @Option(help: "The first seed; by default a random one.")
  var from: UInt64?
  @Flag(help: "Print every request, reply, fault and event of a node.")
  var trace = false
  @Flag(help: "Stop after the first seed that breaks a rule.")
  var untilFailure = false

  func validate() throws {
    guard (1...1 << 32).contains(seeds) else {
      throw ValidationError("--seeds is \(seeds) and must be 1 to \(1 << 32)")
    }
  }

  /// Runs the seeds, and prints those that fail. `body` takes a seed and a log, and returns the first broken rule.
  func run(_ command: String, _ body: (UInt64, ((String) -> Void)?) -> String?) -> (
    summary: String, hasFailed: Bool
  ) {
    let first = from ?? UInt64.random(in: 1...1_000_000_000)
    var (count, failures) = (0, 0)
    let (meter, begin) = (ProgressMeter(label: "seeds"), ContinuousClock.now)
    print("from seed \(first)")
    for seed in (0..<seeds).lazy.map({ first &+ $0 }) {
      fflush(nil)
      // If a node traps, this is the last line.
      meter.show("\(count) of \(seeds), at seed \(seed)")
      count += 1
      guard let violation = body(seed, trace ? { print($0) } : nil) else { continue }
      failures += 1
      meter.end()
      print("seed \(seed): \(violation)\n  see it with: raftsim \(command) --from \(seed) --seeds 1 --trace")
      if untilFailure { break }
    }
    meter.end()
    let milliseconds = Int((ContinuousClock.now - begin) / .milliseconds(1)) / count
    return (
      "\(TextFormatting.count(count, "seed")), \(failures) broke a rule, \(milliseconds) ms each",
      failures > 0
    )
  }
}
