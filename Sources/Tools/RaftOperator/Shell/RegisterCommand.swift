import ArgumentParser
import RaftCore
import RaftKV
import RaftProcess
import RaftSystem

struct RegisterCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "register", abstract: "Keep a key alive while a command runs.",
    usage: "raftnode register [<options>] <key> <value> -- <command> ...",
    discussion: """
      Sets the key, renews it while the command runs, and then deletes it. The command keeps running through an outage of \
      the cluster, and the key comes back afterwards. Exits with the command's status.
      """)

  @OptionGroup var node: NodeOptions
  @OptionGroup var hold: HoldOptions
  @Argument(help: "The key.") var key: String
  @Argument(help: "The value, as for put.") var value: String
  @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.") var command: [String]

  func validate() throws {
    guard !command.isEmpty else { throw UsageError("there is nothing to run; write KEY VALUE -- COMMAND") }
    guard PutCommand.json(of: value) != Bytes("null".utf8) else {
      throw UsageError("the value is null, which reads like an absent key; give another one")
    }
  }

  func perform() throws {
    // A note that nobody reads must not end the service.
    signal(SIGPIPE, SIG_IGN)
    let guarded = try GuardedCommand(command)
    let access = StoreAccess(node, namespace: hold.namespace, lifetime: hold.ttl)
    try Foreground.run { [key, json = PutCommand.json(of: value), ttl = hold.ttl] foreground in
      try await access.use { store in
        try await Registration(key, json: json, lifetime: .milliseconds(ttl), in: store).keep {
          try await guarded.run(in: foreground) ?? ExitStatus.refused.rawValue
        } report: { failure in
          StandardError.write("raftnode: \(key.debugDescription) \(Self.words(for: failure))")
        }
      }
    }
  }

  private static func words(for failure: KeyValueError?) -> String {
    guard let failure else { return "is registered again" }
    return failure.code == .conditionFailed
      ? "was set by another client; it will be registered again when that value is gone"
      : "can't be renewed, but the command keeps running: \(failure.message)"
  }
}
