import ArgumentParser
import Dispatch
import RaftCore
import RaftKV
import RaftTransport
import RaftTwin

/// Tests well-formed commands and requests that contain invalid numbers, texts and options.
struct CommandFuzz: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "commands",
    abstract: "Runs commands that are well-formed, and mean ill.",
    discussion: """
      Without --nodes, two replicas in this process apply them, and must agree after each entry. One keeps running. The other \
      has the other kind of store, and restarts before each entry. What ran last is printed if that ends the process, takes \
      too long, or breaks a rule. Entries come in runs of 100, each with the next seed: '--seed SEED --count 100' repeats one.

      With --nodes, they go to a running cluster, beside an honest client that reads and writes a hundred times a second. \
      The status is 1 if a node dies, the leader changes, or one in a hundred honest requests takes longer than 100 ms.
      """)

  @Option(help: "How many entries.")
  var count = 100_000
  @Option(help: ArgumentHelp("Decides what is sent. By default, it is random.", valueName: "seed"))
  var seed: UInt64?
  @Option(help: "The most processor time that one entry may take, in milliseconds.")
  var milliseconds = 200
  @Option(help: ArgumentHelp("The nodes of a running cluster, all of them.", valueName: "host:port,..."))
  var nodes: String?
  @Option(help: "For how long a cluster is bothered.")
  var seconds = 60
  @Flag(help: "Lets the honest client wait, as it must under the default limit on work.")
  var patient = false
  @Flag(
    help:
      "Lets one replica in memory apply the entries, which is quicker. The other only restores its snapshots."
  )
  var alone = false

  func validate() throws {
    guard count > 0, milliseconds > 0, seconds > 0 else {
      throw ValidationError("--count, --milliseconds and --seconds are at least 1")
    }
  }

  func run() throws {
    let seed = seed ?? UInt64(UInt32.random(in: 0 ... .max))
    if let nodes {
      let endpoints = try nodes.split(separator: ",").map { try Endpoint(String($0)) }
      let isWell = ClusterFuzzRun(endpoints, seed: seed, isPatient: patient).run(seconds: seconds)
      guard isWell else { throw ExitCode(1) }
      return
    }
    try runTwins(from: seed)
  }

  private func runTwins(from seed: UInt64) throws {
    CrashInputReporter.prepare()
    var slowest = (milliseconds: 0.0, text: "")
    func watch(_ description: String, _ work: () -> Void) {
      CrashInputReporter.note(description)
      let start = ProcessorTime.milliseconds
      // The limit ends a hang. Until the next entry, it also covers the other replica and the comparisons.
      ProcessorTime.limit(milliseconds: 10_000 + 10 * milliseconds)
      work()
      let spent = ProcessorTime.milliseconds - start
      if spent > slowest.milliseconds { slowest = (spent, description) }
    }
    var missing = CommandGenerator.data.map(\.name)
    for number in 0..<((count + TwinRun.steps - 1) / TwinRun.steps) {
      do throws(FuzzFailure) {
        var run = try TwinRun(seed: seed &+ UInt64(number), isAlone: alone, watch: watch)
        try run.run()
        missing.removeAll(where: run.succeeded.contains)
        guard slowest.milliseconds <= Double(milliseconds) else {
          throw FuzzFailure(reason: "it takes \(Int(slowest.milliseconds)) ms\n\(slowest.text)")
        }
      } catch {
        print(error.reason)
        throw ExitCode(1)
      }
    }
    print(
      "\(CommandGenerator.data.count - missing.count) of \(CommandGenerator.data.count) commands succeeded at least once"
    )
    // A shorter run may miss a command by chance.
    guard missing.isEmpty || count < 50_000 else {
      print("these need a line in CommandExamples: \(missing.joined(separator: " "))")
      throw ExitCode(1)
    }
    print("the slowest entry took \(Int(slowest.milliseconds)) ms: \(slowest.text)")
    print(
      "commands: seed \(seed), \(count) entries, peak \(ProcessMemoryUsage.peak >> 20) MiB, no crash, no hang"
    )
  }
}
