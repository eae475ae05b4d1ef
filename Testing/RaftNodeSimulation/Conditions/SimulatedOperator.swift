import RaftCore
import RaftJSON
import RaftOperator
import RaftServer

/// A person who runs `raftnode status`, and does what its advice says, and nothing else.
struct SimulatedOperator {
  let plan: OperationalFaultPlan
  let cluster: SimulatedCluster

  // MARK: - Asking

  /// Returns the problems that `raftnode status` prints if it is pointed at a node; nil if that node doesn't answer.
  func problems(askingAt host: Int) -> [Problem]? {
    let address = cluster.address(of: host)
    guard let first = try? status(at: address).get() else { return nil }
    var findings = [ClusterReport.AddressResult(address: address, result: .success(first))]
    for _ in 0..<2 {
      findings += ClusterReport.unasked(after: findings).map { .init(address: $0, result: status(at: $0)) }
    }
    var report = ClusterReport(asked: first, findings: findings)
    if !report.lagging.isEmpty {
      cluster.pass(500)
      let later = cluster.running.compactMap { try? status(at: cluster.address(of: $0)).get() }
      report = ClusterReport(asked: first, findings: findings, later: later)
    }
    cluster.timeline.note("status at node \(host):\n\(report.text)")
    report.notes.forEach(heed)
    let problems = report.foundProblems
    for problem in problems where problem.code == "conflicting_history" {
      guard let node = problem.node, report.verdict.stoppable.contains(node) else { continue }
      cluster.timeline.fail("status calls a copy of lost writes dispensable: \(node)")
    }
    return problems.filter { !plan.blindSpots.contains($0.code) }
  }

  private func status(at address: String) -> Result<NodeStatus, NodeError> {
    let reply = host(at: address).flatMap { cluster.ask(#"{"type":"status"}"#, at: $0, within: 3_000) }
    return reply.flatMap { NodeStatus(json: $0) }.map { .success($0) }
      ?? .failure(.unreachable(address, .refused))
  }

  private func host(at address: String) -> Int? { cluster.hosts.network.host(at: address) }

  // MARK: - Acting

  /// Changes the command of a node, without restarting it, if a note asks for that.
  private func heed(_ note: String) {
    let parts = note.split(separator: "Before its next start, add --peers").map { hosts(in: String($0)) }
    guard parts.count == 2 else { return }
    for host in parts[0] { cluster.machines[host].peers = parts[1] }
  }

  /// Follows the advice that `status` has given at a node. Advice that only says to wait, or to look at a log, changes nothing.
  func follow(_ problem: Problem, askedAt asked: Int) {
    cluster.timeline.note("OPERATOR: follows \(problem.code): \(problem.advice) \(problem.commands)")
    let named = problem.node.flatMap(host).map { [$0] } ?? hosts(in: problem.what + problem.advice)
    func says(_ words: String) -> Bool { problem.advice.lowercased().contains(words) }
    func renew(_ host: Int) {
      cluster.emptyVolume(of: host)
      if says("--peers"), !cluster.machines[host].peers.contains(asked) {
        cluster.machines[host].peers.append(asked)
      }
    }
    switch problem.code {
    case "no_answer" where says("same command"), "stopped" where says("same command"),
      "no_quorum" where says("same command"):
      startAgain(named.filter { !cluster.running.contains($0) }, orFollow: problem)
    case "cut_off" where says("network"): cluster.isolate([])
    case "clock" where says("time server"):
      for host in named { cluster.machines[host].calendarErrorMilliseconds = 0 }
    case "slow_syncs" where says("disk"): for host in named { cluster.machines[host].syncMilliseconds = 2 }
    case "far_leader":
      let words = problem.advice.split { $0 == " " || $0 == "," }
      guard let priority = words.drop(while: { $0 != "--priority" }).dropFirst().first.flatMap({ Int($0) })
      else { return }
      for host in hosts(in: problem.advice) {
        restart([host]) { cluster.machines[$0].configure = { $0.priority = priority } }
        _ = cluster.wait(atMost: plan.reportTime) { cluster.isWhole }
      }
    case "wrong_peers":
      guard let list = problem.advice.split(separator: "--peers").last else { return }
      restart(named) { cluster.machines[$0].peers = hosts(in: String(list)) }
    case "second_cluster" where says("aside"):
      let kept = cluster.status(of: asked)?.clusterID
      restart(cluster.running.filter { cluster.status(of: $0)?.clusterID != kept }, with: renew)
      problem.commands.forEach(run)
    default:
      if says("empty --volume") || says("directory aside"), problem.node != nil {
        restart(named, with: renew)
      }
      problem.commands.forEach(run)
    }
  }

  /// Starts nodes again. One that ends at once counts as gone for good, for which the advice has a second way.
  private func startAgain(_ hosts: [Int], orFollow problem: Problem) {
    cluster.start(hosts)
    cluster.pass(plan.replyTime)
    let gone = hosts.filter { !cluster.running.contains($0) }
    guard !gone.isEmpty, problem.advice.contains("empty --volume") else { return }
    restart(gone, with: cluster.emptyVolume)
    problem.commands.suffix(1).forEach(run)
  }

  private func hosts(in text: String) -> [Int] {
    cluster.machines.indices.filter { text.contains(cluster.address(of: $0)) }
  }

  private func restart(_ hosts: [Int], with change: (Int) -> Void) {
    cluster.stop(hosts)
    hosts.forEach(change)
    cluster.start(hosts)
  }

  /// Sends the request of a command. The subcommands themselves need real sockets.
  private func run(_ command: String) {
    let words = command.split(separator: " ").dropFirst().map(String.init)
    guard let contact = words.drop(while: { $0 != "--ip" }).dropFirst().first.flatMap(host) else {
      return cluster.timeline.fail("a command of the advice names no node: \(command)")
    }
    switch (words[0], words[1]) {
    case ("member", "replace"): replace(words[2], with: words[3], at: contact)
    case ("clock", "correct"):
      _ = cluster.wait(atMost: plan.reportTime) {
        cluster.ask(#"{"type":"clock","action":"correct"}"#, at: contact)?["error"]?["code"]?.string
          != "not_ready"
      }
    // These change nothing.
    case ("status", _), ("snapshot", "save"): break
    default: cluster.timeline.fail("the operator doesn't know a command of the advice: \(command)")
    }
  }

  /// Sends a request to a node, and then to the leader that its error names, as the subcommands do.
  func askLeader(_ request: String, at contact: Int) {
    guard let leader = cluster.ask(request, at: contact)?["error"]?["leader"]?.string.flatMap(host) else {
      return
    }
    cluster.ask(request, at: leader)
  }

  private func replace(_ name: String, with address: String, at contact: Int) {
    var members: [NodeStatus.MemberStatus] {
      (try? status(at: cluster.address(of: contact)).get())?.members ?? []
    }
    let named = members.filter { $0.address == name || "\($0.id)" == name }
    guard let old = named.first(where: { !$0.isReachable }) ?? named.first else { return }
    _ = cluster.wait(atMost: plan.reportTime) {
      askLeader(
        #"{"type":"member","action":"replace","addr":"\#(old.id)","with":"\#(address)"}"#, at: contact)
      cluster.pass(500)
      return !members.contains { $0.id == old.id }
    }
  }
}
