import Foundation
import Synchronization
import Testing

/// One node, which runs the built `raftnode` on its own port.
final class NodeProcess: Sendable {
  let port: Port
  private let arguments: [String]
  private let environment: [String: String]
  private let child: Mutex<ChildProcess>

  /// Starts a node.
  ///
  /// - Parameters:
  ///   - port: The port on which it listens.
  ///   - peers: The addresses of the other nodes.
  ///   - options: Additional arguments. Unless they name a store, the node is in memory, because each of its processes has
  ///     another working directory.
  ///   - environment: Variables in addition to those of the test.
  ///   - address: The address for `--ip`, if it isn't that of the port.
  init(
    at port: Port, peers: [String] = [], options: [String] = [], environment: [String: String] = [:],
    telling address: String? = nil
  ) throws {
    self.port = port
    self.environment = environment
    arguments =
      ["--ip", address ?? port.address] + (peers.isEmpty ? [] : ["--peers", peers.joined(separator: ",")])
      + steadied(options)
      + (options.contains { ["--store", "-d"].contains($0) } ? [] : ["--store", "memory"])
    child = Mutex(
      try ChildProcess(try BuiltProduct.path("raftnode"), arguments, environment: environment))
  }

  var address: String { port.address }

  /// The directory with the node's data, or nil if it has none.
  var volume: String? {
    arguments.firstIndex(of: "--volume").flatMap { $0 + 1 < arguments.count ? arguments[$0 + 1] : nil }
  }

  /// The current process, or the last one.
  var process: ChildProcess { child.withLock { $0 } }

  /// Whether the process is running.
  var isAlive: Bool { process.end == nil }

  /// The log of the current process.
  var log: String { process.errors }

  func send(_ signal: Int32) { process.send(signal) }

  /// Sends a signal to the node, and waits until it has exited.
  @discardableResult
  func end(by signal: Int32) throws -> ProcessEnd {
    send(signal)
    return try process.awaitEnd()
  }

  /// Restarts the node with the same command after it has exited. `variables` are added to its environment.
  func startAgain(with variables: [String: String] = [:]) throws {
    try #require(!isAlive, "a node is started again when it has ended")
    let again = try ChildProcess(
      try BuiltProduct.path("raftnode"), arguments, environment: environment.merging(variables) { $1 })
    child.withLock { $0 = again }
  }

  /// Opens a connection that stays open.
  func connect(patience seconds: Int = 30) throws(SocketFailure) -> SocketClient {
    try SocketClient(to: port.number, patience: seconds)
  }

  /// Sends a request on a separate connection.
  func ask(_ request: String, patience seconds: Int = 30) throws -> Answer {
    try SocketClient.askOnce(request, of: port.number, patience: seconds)
  }

  /// Repeats a request until it succeeds. Only use it for writes that may run twice. A single attempt may
  /// fail during an election, or if a busy machine causes one.
  @discardableResult
  func insist(on request: String) throws -> Answer {
    try eventually("\(address) carries out \(request.prefix(200))") {
      let answer = try ask(request)
      return answer.isSuccess ? answer : nil
    }
  }

  /// The node's status, or nil if it doesn't respond.
  ///
  /// A stopped process still accepts connections, so the timeout is short.
  func status() throws -> NodeStatus? {
    do {
      return try NodeStatus(ask(Request.status, patience: 5))
    } catch is SocketFailure {
      return nil
    } catch  where !isAlive {
      return nil
    }
  }

  /// Waits until the node responds.
  @discardableResult
  func awaitAnswer() throws -> NodeStatus {
    try eventually("\(address) answers; it logged:\n\(log)") { try whileAlive { try status() } }
  }

  /// Waits until the node knows a leader.
  @discardableResult
  func awaitLeader(within seconds: Double = 30) throws -> NodeStatus {
    try eventually("\(address) knows a leader; it logged:\n\(log)", within: seconds) {
      try whileAlive {
        guard let status = try status(), status.leader != nil else { return nil }
        return status
      }
    }
  }

  /// Waits until the node has logged `text`.
  func awaitLog(_ text: String, within seconds: Double = 30) throws {
    try eventually("\(address) logs '\(text)'; it logged:\n\(log)", within: seconds) {
      log.contains(text) ? () : nil
    }
  }

  private func whileAlive<Value>(_ body: () throws -> Value) throws -> Value {
    let value = try body()
    if let end = process.end {
      throw NeverHappened("\(address) runs on; it ended, \(end), and logged:\n\(log)")
    }
    return value
  }
}

/// Runs `body` with a cluster of one that's ready.
func withNode<Value>(
  _ options: [String] = [], store: StoreChoice = .ofThisRun, _ body: (NodeProcess) async throws -> Value
) async throws -> Value {
  try await withCluster(of: 1, options, store: store) { try await body($0.nodes[0]) }
}

/// Runs `body` with a cluster that's ready. Its nodes are always killed afterwards. If the test has failed by
/// then, their logs are printed.
func withCluster<Value>(
  of count: Int, _ options: [String] = [], store: StoreChoice = .ofThisRun, isPowerless: Bool = false,
  environment: [String: String] = [:], _ body: (ClusterOfProcesses) async throws -> Value
) async throws -> Value {
  let cluster = try ClusterOfProcesses(
    of: count, options, store: store, isPowerless: isPowerless, environment: environment)
  defer { cluster.kill() }
  do {
    try cluster.awaitReady()
    let value = try await body(cluster)
    if FailureNote.isFailed { printLogs(of: cluster) }
    return value
  } catch {
    printLogs(of: cluster)
    throw error
  }
}

/// The product's own election timeout, for tests that are about elections or about the pauses that they cause.
let quickElections = ["default elections"]

/// Adds the steady election timeout to options that have none, and don't ask for the default.
func steadied(_ options: [String]) -> [String] {
  if options.contains(quickElections[0]) { return options.filter { $0 != quickElections[0] } }
  return options.contains("--election-timeout")
    ? options : options + ["--election-timeout", "\(steadyElectionMilliseconds)ms"]
}

private func printLogs(of cluster: ClusterOfProcesses) {
  for node in cluster.nodes {
    print("--- \(node.address) logged:\n\(node.log.suffix(4_000))", terminator: "---\n")
  }
}

extension [NodeProcess] {
  /// Kills all nodes, and waits until they have exited.
  func kill() {
    for node in self { node.send(SIGKILL) }
    for node in self { _ = try? node.process.awaitEnd() }
  }
}
