import ArgumentParser
import RaftProcess
import RaftServer
import RaftSystem

/// Decides about a committed command that has crashed nodes.
struct CrashCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "crash", abstract: "Decide about a command that has crashed nodes.",
    subcommands: [Skip.self, Retry.self, Dismiss.self])

  struct Skip: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Go on without the command, on all nodes and for good.",
      discussion:
        "Says what is at risk, and then asks. A command that a running node has applied can't be skipped.")

    @OptionGroup var target: Target
    @Flag(help: "Do not ask for confirmation.") var yes = false

    func perform() throws {
      // The leader refuses these cases too, but may know otherwise a moment later, and would then skip without a warning.
      guard let command = try target.command() else {
        throw NodeError.senseless(
          "no member waits before a command of revision \(target.revision); see raftnode status")
      }
      guard command.applied.isEmpty else {
        throw NodeError.senseless(
          "the command was applied by \(command.applied.joined(separator: ", ")), so it can't be skipped; see raftnode status"
        )
      }
      if !command.isSkipped {
        if !target.node.json { print("This skips the command of \(command.title). \(command.risk)") }
        if !yes {
          try ConfirmationPrompt.demand("the revision") { TextFile.trimmed($0) == "\(command.revision)" }
        }
      }
      let reply = try target.send(.skip)
      try target.wait(until: "the command is skipped") { $0?.isSkipped == true }
      target.node.show(reply, "the command of revision \(target.revision) is skipped")
    }
  }

  struct Retry: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Let the waiting nodes run the command again.",
      discussion: "A node that crashes again then waits again.")

    @OptionGroup var target: Target

    func perform() throws {
      target.node.show(
        try target.send(.retry), "the waiting nodes run the command again; see raftnode status")
    }
  }

  struct Dismiss: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Clear the message about a skipped command, and about earlier ones.")

    @OptionGroup var target: Target

    func perform() throws {
      let reply = try target.send(.dismiss)
      try target.wait(until: "the message is cleared") { $0 == nil }
      target.node.show(reply, "the message about revision \(target.revision) is cleared")
    }
  }

  /// The cluster, and the command in it.
  struct Target: ParsableArguments {
    @OptionGroup var node: NodeConnectionOptions
    @Argument(
      help: "The revision of the command, as raftnode status shows it.", transform: QuantityParser.count)
    var revision: Int

    /// Returns the command as the leader knows it.
    func command() throws(NodeError) -> CrashedCommand? {
      var status = try node.statusOfMember().view
      if let leader = status.leaderAddress, leader != status.address {
        status = try NodeStatus(
          try NodeRequestClient.ask(.status, anyOf: [leader], seconds: node.patience), of: leader)
      }
      return status.crashedCommands.first { $0.revision == revision }
    }

    func send(_ decision: CrashedCommand.Decision) throws(NodeError) -> NodeReply {
      var request = NodeRequest("crash", [("action", decision.rawValue)])
      request.add("revision", revision)
      var answer: Result<NodeReply, NodeError>?
      try MemberWaitOptions.wait(for: "the leader took no decision", within: node.patience) {
        // Any other failure ends the wait, because the decision may have been taken.
        answer = Result { () throws(NodeError) in try node.ask(request) }
        // A leader that can't apply tries to hand over, and takes no decision meanwhile.
        guard case .failure(.refused(let failure))? = answer, failure.code == "busy" else { return nil }
        return failure.message
      }
      guard let answer else { preconditionFailure("a wait runs its step at least once") }
      // Only a skip can come too early. Otherwise, the leader knows no such command, and waiting doesn't help.
      if case .failure(.refused(let failure)) = answer, decision != .skip, failure.code == "waiting" {
        throw .senseless(failure.message)
      }
      return try answer.get()
    }

    /// Asks until the command is as expected. Nodes may restart meanwhile, because the next command can crash them too.
    func wait(until goal: String, _ isReached: (CrashedCommand?) -> Bool) throws(NodeError) {
      try MemberWaitOptions.wait(for: "the outcome was not confirmed", within: node.patience) {
        (try? isReached(command())) == true
          ? nil : "the nodes have not reported that \(goal); see raftnode status"
      }
    }
  }
}
