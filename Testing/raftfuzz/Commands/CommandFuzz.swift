import ArgumentParser
import Dispatch
import RaftCore
import RaftKV
import RaftTransport

/// Tests well-formed commands and requests that contain invalid numbers, texts and options.
struct CommandFuzz: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "commands",
    abstract: "Runs commands that are well-formed, and mean ill.",
    discussion: """
      Without --nodes, two replicas in this process apply them, the second one from a snapshot on, and must agree. What ran \
      last is printed if that ends the process, takes too long, or breaks a rule. Entries come in blocks of 1,000, each of \
      which is decided by the seed and its number alone: '--from BLOCK --count 1000' runs one again.

      With --nodes, they go to a running cluster, beside an honest client that reads and writes a hundred times a second. \
      The status is 1 if a node dies, the leader changes, or one in a hundred honest requests takes longer than 100 ms.
      """)

  @Option(help: "How many entries.")
  var count = 100_000
  @Option(help: "Decides what is sent.")
  var seed: UInt64 = 1
  @Option(help: "The number of the first block.")
  var from = 0
  @Option(help: "The most processor time that one entry may take, in milliseconds.")
  var milliseconds = 200
  @Option(help: ArgumentHelp("The nodes of a running cluster, all of them.", valueName: "host:port,..."))
  var nodes: String?
  @Option(help: "For how long a cluster is bothered.")
  var seconds = 60
  @Flag(help: "Lets the honest client wait, as it must under the default limit on work.")
  var patient = false

  func validate() throws {
    guard count > 0, from >= 0, milliseconds > 0, seconds > 0 else {
      throw ValidationError("--count, --milliseconds and --seconds are at least 1, and --from at least 0")
    }
  }

  func run() throws {
    if let nodes {
      let endpoints = try nodes.split(separator: ",").map { try Endpoint(String($0)) }
      let isWell = ClusterRun(endpoints, seed: seed, isPatient: patient).run(seconds: seconds)
      guard isWell else { throw ExitCode(1) }
      return
    }
    LastWords.prepare()
    var slowest = (milliseconds: 0.0, text: "")
    var missing = CommandMaker.data.map(\.name)
    for number in 0..<((count + 999) / 1_000) {
      let block = from + number
      let place = "seed \(seed), block \(block),"
      let random = FuzzRandom(seed: seed &* 0x1_0000_0001 &+ UInt64(block))
      var run = CommandRun(place: place, random: random)
      do throws(FuzzFailure) {
        try runBlock(&run, min(1_000, count - number * 1_000))
      } catch {
        print("\(error.reason)\n\(LastWords.current)")
        throw ExitCode(1)
      }
      if run.twins.slowest.milliseconds > slowest.milliseconds { slowest = run.twins.slowest }
      missing.removeAll { run.succeeded.contains(Bytes($0.utf8)) }
    }
    print(
      "\(CommandMaker.data.count - missing.count) of \(CommandMaker.data.count) commands succeeded at least once"
    )
    // A shorter run may miss a command by chance.
    guard missing.isEmpty || count < 50_000 else {
      print("these need a line in CommandExamples: \(missing.joined(separator: " "))")
      throw ExitCode(1)
    }
    print("the slowest entry took \(Int(slowest.milliseconds)) ms: \(slowest.text)")
    print("commands: seed \(seed), \(count) entries, peak \(Memory.peak >> 20) MiB, no crash, no hang")
  }

  private func runBlock(_ run: inout CommandRun, _ entries: Int) throws(FuzzFailure) {
    let middle = run.random.below(entries)
    for number in 0..<entries {
      // The limit covers both replicas and the code around them.
      ProcessorTime.limit(milliseconds: 10 * milliseconds)
      try run.step(number)
      ProcessorTime.limit(milliseconds: 0)
      guard run.twins.slowest.milliseconds <= Double(milliseconds) else {
        throw FuzzFailure(reason: "it takes \(Int(run.twins.slowest.milliseconds)) ms")
      }
      if number == middle { try run.twins.restore() }
    }
    try run.twins.compare()
  }
}
