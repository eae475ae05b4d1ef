import ArgumentParser
import RaftCore
import RaftJSON
import RaftProcess
import RaftServer
import RaftSystem

/// Makes all members compare their data, and names the first keys that differ.
struct VerifyCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "verify", abstract: "Check that all nodes have the same data.",
    discussion: """
      Each node hashes its data as of the same entry of the log, while it serves clients. Exits with status 0 if all members \
      agree, 1 if some differ, or 75 if a member did not take part. A node that differs from the majority stops serving \
      clients until you run raftnode member repair.
      """)

  @OptionGroup var node: MemberWaitOptions
  @Option(
    "How many differing keys to list for a node; 0 to 1000.", valueName: "count", read: QuantityParser.count)
  var limit = 10

  func validate() throws {
    guard (0...1_000).contains(limit) else {
      throw ValidationError("--limit is '\(limit)'; it must be 0 to 1000")
    }
  }

  func perform() throws {
    let checks = try node.awaitCheck(from: try beginCheck(), repeating: askForCheck, in: node.view)
    var report = VerifyMembersReport(checks, askedAt: node.addresses[0])
    if limit > 0 { report.compareKeys(limit: limit, through: side) }
    node.show(report.text, report.fields)
    if report.status != .success { throw ArgumentParser.ExitCode(report.status.rawValue) }
  }

  /// Waits until the leader has begun a check, and returns its index.
  private func beginCheck() throws(NodeError) -> LogIndex {
    _ = try node.view()
    var index = LogIndex.zero
    try node.wait(for: "the verification did not start") { () throws(NodeError) in
      do throws(NodeError) {
        index = try askForCheck()
        return nil
      } catch {
        switch error {
        // A node answers, but it may name a leader that has just died.
        case .unreachable, .nobody: return error.description
        default: throw error
        }
      }
    }
    return index
  }

  private func askForCheck() throws(NodeError) -> LogIndex {
    let reply = try NodeRequestClient.ask(
      NodeRequest("verify"), anyOf: node.addresses, seconds: node.secondsToAnswer)
    guard let index = reply.fields["data"]?["index"].flatMap(LogIndex.init(json:)) else {
      throw .unreadable(node.ip)
    }
    return index
  }

  private func side(_ address: String, at index: LogIndex) -> NodeKeyDiff.NodeData {
    NodeKeyDiff.NodeData(address: address) { action, record throws(NodeError) in
      var request = NodeRequest("verify", [("action", action), ("record", record)])
      request.add("index", index.rawValue)
      return try NodeRequestClient.askOnce(request, at: address, seconds: node.patience).fields["data"]
        ?? .null
    }
  }
}

extension MemberWaitOptions {
  /// The time limit for a request that a node answers at once.
  var secondsToAnswer: Int { min(patience, 15) }

  /// Waits until a check at `index` or later expects no more digests.
  ///
  /// - Parameter begin: Asks for another check, if the one at that index is lost. Counter-example to waiting on: all
  ///   nodes restart, and they have stored only complete checks.
  func awaitCheck(
    from first: LogIndex, repeating begin: (() throws(NodeError) -> LogIndex)? = nil,
    in view: () throws(NodeError) -> NodeStatus
  ) throws(NodeError) -> StateCheckStatus {
    var (index, result) = (first, StateCheckStatus())
    try wait(for: "the verification did not finish") { () throws(NodeError) in
      let status = try view()
      guard let checks = status.checks else {
        throw .senseless(
          "\(status.address) runs with --verify off; name another node in --ip. A custom state machine needs ReplicaOptions.checks"
        )
      }
      result = checks
      guard let latest = checks.latest, latest.index >= index else {
        guard let begin, status.appliedIndex >= index else { return "the verification is about to start" }
        index = try begin()
        return "the verification was interrupted, and is restarting"
      }
      let missing = latest.members.filter { $0.digest == nil }.map(\.address)
      return checks.isRunning ? "for the digest of \(Words.list(missing))" : nil
    }
    return result
  }
}

extension MemberCommand {
  struct Repair: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Replace the data of a member with that of another.",
      discussion: """
        Use this if raftnode verify has found a difference, and you have decided which node is right. The member keeps its \
        log and its vote, so no acknowledged write is lost. It serves no clients in the meantime, and saves its former data \
        as a snapshot file in its --volume. The command waits until a new verification has compared all nodes, \
        and exits with status 75 unless it finds these two equal.
        """)

    @OptionGroup var node: MemberWaitOptions
    @Argument(
      help: "Address or id of the member whose data is replaced.", transform: NodeAddressParser.member)
    var member: String
    @Option(
      help: ArgumentHelp("Address or id of the member whose data is right.", valueName: "member"),
      transform: NodeAddressParser.member)
    var from: String

    func perform() throws {
      let view = try node.view()
      let (target, source) = (try view.member(named: member), try view.member(named: from))
      guard target.id != source.id else {
        throw NodeError.senseless("a node cannot be repaired from itself; name another member in --from")
      }
      // The first node may be reachable only at the address that was given, such as that of a tunnel.
      let address = target.id == view.id && node.addresses.count == 1 ? node.addresses[0] : target.address
      let request = NodeRequest("repair", [("addr", "\(target.id)"), ("from", "\(source.id)")])
      _ = try NodeRequestClient.ask(
        request, anyOf: [address], seconds: node.secondsToAnswer, isRepeatable: false)
      let (index, aside) = try awaitRepair(of: address)
      let checks = try node.awaitCheck(
        from: index.next,
        in: { () throws(NodeError) in try ClusterProbe.view(of: address, seconds: node.secondsToAnswer) })
      let report = VerifyMembersReport(checks, askedAt: node.addresses[0])
      node.show(
        "\(target.address) has the data of \(source.address) now."
          + (aside.map { " Its former data is in \($0)." } ?? "") + "\n" + report.text,
        [
          "addr": target.address, "from": source.address, "index": index, "aside": aside,
          "check": JSONValue(report.fields),
        ])
      // Other members may differ still, because they are repaired one at a time.
      let pair = [target.address, source.address]
      guard checks.latest?.groups.contains(where: { pair.allSatisfy($0.contains) }) == true else {
        fflush(nil)
        throw NodeError.notInTime(
          "the verification does not confirm that \(Words.list(pair)) have the same data; run raftnode verify"
        )
      }
    }

    private func awaitRepair(of address: String) throws(NodeError) -> (index: LogIndex, aside: String?) {
      var result: (index: LogIndex, aside: String?) = (.zero, nil)
      try node.wait(for: "the repair is still running, and did not finish") { () throws(NodeError) in
        let view = try ClusterProbe.view(of: address, seconds: node.secondsToAnswer)
        guard let repair = view.checks?.repair else {
          throw .notInTime(
            "\(address) was restarted during the repair; run raftnode verify to see the result")
        }
        if let failure = repair.failure { throw .notInTime("the repair has changed nothing: \(failure)") }
        if let index = repair.index {
          result = (index, repair.aside)
          return nil
        }
        return repair.bytes.map { "\(address) has received \(repair.receivedBytes) of \($0) bytes" }
          ?? "\(repair.source) is copying its data"
      }
      return result
    }
  }
}
