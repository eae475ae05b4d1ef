import ArgumentParser
import RaftBench
import RaftProcess
import RaftServer
import RaftSystem
import RaftTransport

/// Puts a load on nodes, and reports how fast they answer.
struct BenchCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "bench",
    abstract: "Put a load on nodes, and measure their throughput and latency.",
    discussion: """
      Overwrites the keys from key:000000000000 on. Also works with any other server that speaks the Redis protocol.

      Each client waits for its answers before it sends the next requests. With --rate, requests are due at fixed times instead, \
      and latencies are measured from then.
      """)

  @Option(
    name: .customLong("ip"),
    help: ArgumentHelp(
      "The nodes. Clients are spread over them. \(NodeAddressParser.defaultHelp)", valueName: "host:port,...")
  )
  var givenIP: String?

  @Option(name: .customLong("protocol"), help: "The protocol: resp, which is that of Redis, or json.")
  var wireProtocol = BenchPlan.WireProtocol.resp

  @Option(
    help: ArgumentHelp(
      "The command for writes, split at every space. Each {n} becomes the number of a key, and {value} a value.",
      valueName: "words"
    ))
  var writeCommand = BenchPlan().writeCommand

  @Option(help: ArgumentHelp("The command for reads, in the same form.", valueName: "words"))
  var readCommand = BenchPlan().readCommand

  @Option("The number of connections.", read: QuantityParser.count)
  var clients = 64

  @Option("The number of requests that a connection sends at once.", read: QuantityParser.count)
  var pipeline = 1

  @Option(
    help: ArgumentHelp("Requests per second, for all clients together. (default: no limit)"),
    transform: { try Double($0) ?? Double(QuantityParser.count($0)) })
  var rate: Double?

  @Option(
    help: ArgumentHelp("How long to measure. (default: 10)", valueName: "seconds"),
    transform: QuantityParser.fractionalSeconds)
  var duration = 10.0

  @Option(
    help: ArgumentHelp(
      "How long to run before measuring. Ignored with --requests. (default: 1)", valueName: "seconds"),
    transform: QuantityParser.fractionalSeconds)
  var warmup = 1.0

  @Option(
    help: "Stop after this number of requests, instead of after --duration.", transform: QuantityParser.count)
  var requests: Int?

  @Option("The size of a value, in bytes.", read: QuantityParser.bytes)
  var valueBytes = 100

  @Option("The number of different keys.", read: QuantityParser.count)
  var keys = 100_000

  @Option(help: "The distribution of keys: uniform, zipfian or sequential.")
  var distribution = BenchPlan.Distribution.uniform

  @Option(help: ArgumentHelp("The share of reads among the requests, 0 to 1.", valueName: "share"))
  var reads = 0.0

  @Option(
    help: ArgumentHelp(
      "The order of reads and writes: random, alternating, or grouped, with the writes of a pipeline before its reads."
    ))
  var order = BenchPlan.ReadWriteOrder.random

  @Option(
    help: ArgumentHelp(
      "How long a client waits for an answer before it tries the next node. (default: 10)",
      valueName: "seconds"), transform: QuantityParser.fractionalSeconds)
  var timeout = 10.0

  @Option(help: "The seed for choosing keys.")
  var seed: UInt64 = 1

  @Flag(help: "Print the result as JSON.")
  var json = false

  @OptionGroup var login: LoginOptions

  @OptionGroup var security: SecurityOptions

  func validate() throws {
    if let fault = try plan().fault { throw ValidationError(fault) }
  }

  /// Returns the benchmark that the options describe.
  func plan() throws -> BenchPlan {
    var plan = BenchPlan()
    plan.nodes = try NodeAddressParser.endpoints(givenIP).map { ($0.host, $0.port) }
    (plan.wireProtocol, plan.writeCommand, plan.readCommand) = (wireProtocol, writeCommand, readCommand)
    (plan.clients, plan.pipeline, plan.rate) = (clients, pipeline, rate)
    (plan.seconds, plan.warmUpSeconds, plan.requests) = (duration, warmup, requests)
    (plan.valueBytes, plan.keys, plan.distribution) = (valueBytes, keys, distribution)
    (plan.readShare, plan.order, plan.patienceSeconds, plan.seed) = (reads, order, timeout, seed)
    (plan.security, plan.login) = (NodeTLSSettings.context, PasswordInput.login)
    return plan
  }

  /// Returns the listed nodes without those that would fail every request. Any other failure is part of the measurement.
  private func servingNodes() throws -> [Endpoint] {
    let all = try NodeAddressParser.endpoints(givenIP)
    guard all.count > 1 else { return all }
    let outside = all.filter { (try? NodeFitness(of: $0.description)) == .outsideCluster }
    guard outside.count < all.count else { return all }
    for node in outside {
      StandardError.write("raftnode: \(node) gets no load, because it is fenced, or in no cluster")
    }
    return all.filter { !outside.contains($0) }
  }

  func perform() throws {
    var plan = try plan()
    plan.nodes = try servingNodes().map { ($0.host, $0.port) }
    let line = ProgressLine()
    let report: BenchReport
    do {
      defer { line.end() }
      report = try LoadGenerator(plan).run { soFar in
        let latencies = soFar.latencies
        line.tell(
          "\(Int(soFar.seconds)) s: \(Int(soFar.throughput)) requests/s, p99 \(latencies.percentile(99) / 1_000) µs, "
            + "\(soFar.failed) failed")
      }
    } catch {
      StandardError.write("raftnode: \(error)")
      throw ArgumentParser.ExitCode(ExitStatus.unavailable.rawValue)
    }
    print(json ? report.json(of: plan) : report.text)
    guard report.succeeded == 0 else { return }
    StandardError.write("raftnode: no request succeeded")
    throw ArgumentParser.ExitCode(ExitStatus.refused.rawValue)
  }
}

extension BenchPlan.WireProtocol: ExpressibleByArgument {
  public init?(argument: String) { self.init(rawValue: ArgumentParsing.word(argument)) }
}

extension BenchPlan.Distribution: ExpressibleByArgument {
  public init?(argument: String) { self.init(rawValue: ArgumentParsing.word(argument)) }
}

extension BenchPlan.ReadWriteOrder: ExpressibleByArgument {
  public init?(argument: String) { self.init(rawValue: ArgumentParsing.word(argument)) }
}
