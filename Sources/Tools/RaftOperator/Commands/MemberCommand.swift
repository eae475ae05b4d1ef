import ArgumentParser
import RaftProcess
import RaftServer
import RaftTransport

/// Shows and changes the members of the cluster.
struct MemberCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "member", abstract: "Show and change the members of the cluster.",
    discussion: """
      To add a node, start it with --ip, and with any member in --peers, and run member add. The node becomes a learner, \
      catches up, and becomes a voter. On a member's machine without a key, or with --admission open, it joins by itself. A disk-backed node \
      that has lost its data keeps its vote until you replace or remove it.
      """,
    subcommands: [List.self, Add.self, Replace.self, Repair.self, Remove.self, Promote.self, Demote.self],
    defaultSubcommand: List.self)

  struct List: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "List all members, as one node knows them.",
      discussion: "Only the leader knows the members' replication lag. To see it, name the leader in --ip.")

    @OptionGroup var node: NodeConnectionOptions

    func perform() throws {
      let (reply, view) = try node.statusOfMember()
      node.show(reply, view.memberTable)
    }
  }

  struct Remove: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Remove a member, which then shuts down with status \(ExitStatus.removed.rawValue).")

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "Address or id of the member.", transform: NodeAddressParser.member) var member: String

    func perform() throws { try MemberCommand.change("remove", member, node, "removed") }
  }

  struct Promote: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make a learner a voter, once it has caught up.")

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "Address or id of the member.", transform: NodeAddressParser.member) var member: String

    func perform() throws { try MemberCommand.change("promote", member, node, "is a voter now") }
  }

  struct Demote: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Make a voter a learner, which receives all data but has no vote.")

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "Address or id of the member.", transform: NodeAddressParser.member) var member: String

    func perform() throws { try MemberCommand.change("demote", member, node, "is a learner now") }
  }

  fileprivate static func change(
    _ action: String, _ member: String, _ node: NodeConnectionOptions, _ result: String
  ) throws {
    let reply = try node.ask(NodeRequest("member", [("action", action), ("addr", member)]))
    node.show(reply, "\(member) \(result)")
  }
}
