import ArgumentParser
import RaftCore
import RaftSystem
import RaftTwin

/// The `raftfuzz` tool, which tests the node with input from untrusted peers and worse.
@main
struct RaftFuzz: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "raftfuzz", abstract: "Finds inputs that end a node, or hold it up.",
    subcommands: [ParserFuzz.self, CommandFuzz.self, GuidedFuzz.self], defaultSubcommand: ParserFuzz.self)
}

/// Tests the parsers of untrusted input with inputs that are almost valid.
struct ParserFuzz: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "parser",
    abstract:
      "Gives a parser mutated inputs. A crash, a hang, or memory that grows ends it with another status than 0.",
    discussion: """
      Inputs come in blocks of 1,000, each of which is decided by the seed and its number alone: '--from BLOCK --count \
      1000' runs one again. The last block that was begun is in the file that '--last' names.
      """)

  @Argument(
    help:
      "json, resp, http, peer, call, tls, rdb or path: requests of clients, frames of other nodes or of a ReplicaClient, handshakes, files of Redis, or paths in documents."
  )
  var parser: String

  @Option(help: "How many inputs.")
  var count = 100_000
  @Option(help: "Decides the inputs.")
  var seed: UInt64 = 1
  @Option(help: "The number of the first block.")
  var from = 0
  @Option(help: "The folder of the inputs to begin with: a file for each parser, with one input a line.")
  var corpus = "Tests/Tools/fuzz/corpus"
  @Option(help: "Where the number of the block that is being run is kept.")
  var last: String?

  func validate() throws {
    guard ["json", "resp", "http", "peer", "call", "tls", "rdb", "path"].contains(parser) else {
      throw ValidationError(
        "there is no parser '\(parser)'; there are json, resp, http, peer, call, tls, rdb and path")
    }
    guard count > 0, from >= 0 else { throw ValidationError("--count is at least 1, and --from at least 0") }
  }

  func run() throws {
    switch parser {
    case "json": try run(JSONFuzzTarget.self)
    case "resp": try run(RESPFuzzTarget.self)
    case "call": try run(CallFuzzTarget.self)
    case "http": try run(HTTPFuzzTarget.self)
    case "tls": try run(TLSFuzzTarget.self)
    case "path": try run(PathFuzzTarget.self)
    case "rdb": try run(RDBFuzzTarget.self)
    default: try run(PeerFuzzTarget.self)
    }
  }

  private func run<Target: FuzzTarget>(_: Target.Type) throws {
    let seeds = try Corpus.read("\(corpus)/\(parser).txt") + Target.ownSeeds
    guard !seeds.isEmpty else { throw ValidationError("there is nothing to begin with in \(corpus)") }
    let mutator = Mutator(seeds: seeds)
    let blocks = (count + 999) / 1_000
    let clock = ContinuousClock()
    let start = clock.now
    var (bytes, early) = (0, 0)
    for number in 0..<blocks {
      let block = from + number
      note(block)
      limitProcessorTime(seconds: 60)
      var random = FuzzRandom(seed: seed &* 0x1_0000_0001 &+ UInt64(block))
      var target = Target()
      for _ in 0..<min(1_000, count - number * 1_000) {
        let input = mutator.input(&random)
        bytes += input.count
        do throws(FuzzFailure) {
          try target.take(Mutator.pieces(of: input, &random))
        } catch {
          print(
            "\(parser), seed \(seed), block \(block): \(error.reason); the input: \(Corpus.escaped(Bytes(input.prefix(2_000))))"
          )
          throw ExitCode(1)
        }
      }
      if number == blocks / 10 { early = ProcessMemoryUsage.resident }
      if (number + 1) % max(blocks / 10, 1) == 0 {
        let seconds = (clock.now - start) / .seconds(1)
        print(
          "\(parser): \((number + 1) * 1_000) inputs, \(Int(Double((number + 1) * 1_000) / seconds)) in a second, "
            + "\(bytes / (number + 1) / 1_000) bytes each, \(ProcessMemoryUsage.resident >> 20) MiB resident")
      }
    }
    limitProcessorTime(seconds: 0)
    let resident = ProcessMemoryUsage.resident
    print(
      "\(parser): seed \(seed), \(count) inputs, peak \(ProcessMemoryUsage.peak >> 20) MiB, no crash, no hang"
    )
    guard resident < early + (256 << 20) else {
      print("memory has grown from \(early >> 20) to \(resident >> 20) MiB")
      throw ExitCode(1)
    }
  }

  /// Ends the process if a block hangs. A block normally takes a fraction of a second. The limit applies to
  /// processor time, because a block may have to wait for minutes on a busy machine.
  private func limitProcessorTime(seconds: Int) {
    ProcessResourceUsage.limitProcessorTime(milliseconds: seconds * 1_000)
  }

  private func note(_ block: Int) {
    guard let last else { return }
    let descriptor = open(last, O_WRONLY | O_CREAT | O_TRUNC, 0o644)
    guard descriptor >= 0 else { return }
    let text = Bytes("\(block)\n".utf8)
    _ = text.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
    close(descriptor)
  }
}
