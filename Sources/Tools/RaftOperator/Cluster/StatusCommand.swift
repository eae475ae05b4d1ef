import ArgumentParser
import Dispatch
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem
import Synchronization

/// Queries all nodes of a cluster, and reports problems.
struct StatusCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "status", abstract: "Show the state of the cluster, any problems, and how to fix them.",
    discussion: """
      Gets the members from one node, then queries all of them at once. HEARD FROM is how long ago the leader heard from a \
      node. Exits with status 1 if there is a problem, or 69 if no node answers.
      """)

  @OptionGroup var node: NodeConnectionOptions

  @Option(
    name: .shortAndLong, defaultAsFlag: 1, parsing: .next,
    help: ArgumentHelp(
      "Show leader, throughput, latency, disks and clocks until interrupted. Updates every second, or at the given interval, 1 to 3600.",
      valueName: "seconds"), transform: QuantityParser.seconds)
  var watch: Int?

  @Option(
    help: ArgumentHelp(
      "Only say whether the cluster keeps working if this member stops now: status 0 if it does, and 1 if not.",
      valueName: "member"), transform: NodeAddressParser.member)
  var canStop: String?

  func validate() throws {
    guard watch == nil || canStop == nil else {
      throw ValidationError("--can-stop answers once; leave out --watch")
    }
    guard watch.map({ (1...3_600).contains($0) }) ?? true else {
      throw ValidationError("--watch is '\(watch ?? 0)'; it must be 1 to 3600 seconds")
    }
  }

  func perform() throws {
    guard let watch else {
      let report = try ClusterProbe.report(askingAnyOf: node.addresses, seconds: node.patience)
      if let canStop { return try answer(canStop, by: report) }
      print(node.json ? report.json() : report.text)
      if !report.foundProblems.isEmpty { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
      return
    }
    try LiveStatusDisplay(node: node, seconds: watch).run()
  }

  private func answer(_ name: String, by report: ClusterReport) throws {
    let address = report.newest.members.isEmpty ? name : try report.newest.member(named: name).address
    let obstacle = report.verdict.obstacle(toStopping: address)
    let words = obstacle.map { "\(address) cannot stop now: \($0)." } ?? "\(address) can stop now."
    print(
      node.json ? JSONLine.text(["addr": address, "can_stop": obstacle == nil, "reason": obstacle]) : words)
    if obstacle != nil { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
  }
}

/// Queries all nodes of a cluster at the same time.
enum ClusterProbe {
  /// The time limit for all nodes except the first, in seconds.
  static let secondsMax = 3
  /// A cluster has at most 64 members.
  static let membersMax = 64

  /// Queries the state of all nodes, and of backups.
  static func report(askingAnyOf addresses: [String], seconds: Int) throws(NodeError) -> ClusterReport {
    var report = try reportOfNodes(askingAnyOf: addresses, seconds: seconds)
    let request = NodeRequest("backup", [("consistency", "stale")])
    // An outvoted node tells nothing that depends on its data.
    let source = report.asked.checks?.isOutvoted == true ? report.newest.address : report.askedAt
    report.backup = (try? NodeRequestClient.askOnce(request, at: source, seconds: min(seconds, secondsMax)))
      .flatMap { BackupStatus($0) }
    return report
  }

  private static func reportOfNodes(
    askingAnyOf addresses: [String], seconds: Int
  ) throws(NodeError) -> ClusterReport {
    let (address, first) = try firstView(of: addresses, seconds: seconds)
    var findings = [ClusterReport.AddressResult(address: address, result: .success(first))]
    // The first node may be cut off, and know less than the members that it names. The second round queries
    // the nodes that those members name.
    for _ in 0..<2 {
      let missing = ClusterReport.unasked(after: findings)
      guard !missing.isEmpty else { break }
      // The limit keeps a malicious server from making this machine query any number of hosts.
      findings += views(of: Array(missing.prefix(membersMax)), seconds: min(seconds, secondsMax))
    }
    findings = Self.withOwnAddress(findings)
    findings = retrying(
      findings, at: addresses.drop { $0 != address }.dropFirst(), seconds: min(seconds, secondsMax))
    let report = ClusterReport(asked: first, at: address, findings: findings)
    let lagging = report.lagging
    guard !lagging.isEmpty, let leader = report.leader else { return report }
    // Only a second query shows whether they are catching up.
    usleep(500_000)
    let again = (lagging + [leader]).map { view in
      view.id == first.id ? address : findings.first { $0.address == view.address }?.dialed ?? view.address
    }
    let later = views(of: again, seconds: min(seconds, secondsMax)).compactMap(\.view)
    return ClusterReport(asked: first, at: address, findings: findings, later: later)
  }

  /// Lists the first node under its own address, even if it was queried at another one, such as that of a
  /// tunnel.
  private static func withOwnAddress(_ findings: [ClusterReport.AddressResult]) -> [ClusterReport
    .AddressResult]
  {
    guard let first = findings.first, let view = first.view else { return findings }
    return [.init(address: view.address, result: first.result)] + findings.dropFirst()
  }

  /// Looks for the nodes whose names don't resolve at other addresses, such as the published ports of containers.
  private static func retrying(
    _ findings: [ClusterReport.AddressResult], at others: some Sequence<String>, seconds: Int
  ) -> [ClusterReport.AddressResult] {
    guard findings.contains(where: \.isUnresolved) else { return findings }
    let announced = findings.first?.view?.members.compactMap(\.clientAddress) ?? []
    let untried = Set(others).union(announced).subtracting(findings.map(\.address)).sorted().prefix(
      membersMax)
    let answers = views(of: Array(untried), seconds: seconds)
    return findings.map { finding in
      guard finding.isUnresolved, var answer = answers.first(where: { $0.view?.address == finding.address })
      else { return finding }
      answer.dialed = answer.address
      answer.address = finding.address
      return answer
    }
  }

  /// Returns the addresses to which a command sends a change of members. If the node that answers is in no cluster, as
  /// in a container that has lost its volume, they are those of the members that it names.
  static func contacts(through addresses: [String], seconds: Int) throws(NodeError) -> [String] {
    let (_, first) = try firstView(of: addresses, seconds: seconds)
    guard first.clusterID == nil else { return addresses }
    let named = Set(addresses + first.founders + first.awaited).sorted().prefix(membersMax)
    let findings = views(of: Array(named), seconds: min(seconds, secondsMax))
    guard let cluster = ClusterReport.guide(for: first, among: findings)?.view?.clusterID else {
      return addresses
    }
    return findings.filter { $0.view?.clusterID == cluster }.map(\.address).sorted()
  }

  private static func firstView(
    of addresses: [String], seconds: Int
  ) throws(NodeError) -> (String, NodeStatus) {
    guard !addresses.isEmpty else { throw .senseless("--ip names no node") }
    // Each report chooses anew, because a node can be fenced while `--watch` runs.
    var (nodes, failover) = (NodeSelector(addresses), RequestFailoverState(isRepeatable: true))
    return try NodeRequestClient.withNode(among: &nodes, &failover) { address throws(NodeError) in
      (address, try view(of: address, seconds: seconds))
    }
  }

  static func view(of address: String, seconds: Int) throws(NodeError) -> NodeStatus {
    var request = NodeRequest.status
    do throws(NodeError) {
      return try NodeStatus(
        try NodeRequestClient.askOnce(request, at: address, seconds: seconds), of: address)
    } catch {
      // A node that has lost its data knows no users. It rejects the login, and answers without one.
      guard case .refused(let failure) = error, failure.code == "not_ready" else { throw error }
    }
    request.logsIn = false
    return try NodeStatus(try NodeRequestClient.askOnce(request, at: address, seconds: seconds), of: address)
  }

  /// Returns the answers of several nodes. Each node is queried on its own thread, so the timeouts of silent
  /// nodes don't add up.
  ///
  /// - Parameter suffices: Whether an answer makes the missing ones unnecessary.
  static func views(
    of addresses: [String], seconds: Int, until suffices: (NodeStatus) -> Bool = { _ in false }
  ) -> [ClusterReport.AddressResult] {
    let answers = Answers()
    let arrivals = DispatchSemaphore(value: 0)
    for address in addresses {
      // Each queue gets its own thread, even with few processors.
      DispatchQueue(label: "raftnode.question").async {
        let result = Result { () throws(NodeError) in try view(of: address, seconds: seconds) }
        answers.findings.withLock { $0.append(.init(address: address, result: result)) }
        arrivals.signal()
      }
    }
    for _ in addresses {
      arrivals.wait()
      if answers.findings.withLock({ $0 }).compactMap(\.view).contains(where: suffices) { break }
    }
    return answers.findings.withLock { $0 }
  }

  private final class Answers: Sendable {
    let findings = Mutex<[ClusterReport.AddressResult]>([])
  }
}
