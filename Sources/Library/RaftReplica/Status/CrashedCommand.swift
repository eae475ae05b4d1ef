import RaftJSON

/// A committed command that has crashed replicas. They wait before it, or the cluster has skipped it.
public struct CrashedCommand: Hashable, Sendable {
  /// What an operator can decide about such a command.
  public enum Decision: String, Hashable, Sendable, CaseIterable {
    /// No replica runs the command, now or in a replay. Read ``CrashedCommand/risk`` first.
    case skip
    /// The waiting replicas run the command again. Those that crash again then wait again.
    case retry
    /// The status no longer shows this skipped command, or earlier ones.
    case dismiss
  }

  /// The revision that the command has, or would have had.
  public var revision: UInt64 = 0
  /// The name of the command; empty if it is unknown.
  public var name = ""
  /// Whether the cluster has skipped the command.
  public var isSkipped = false
  /// The addresses of the members that wait before the command.
  public var waiting: [String] = []
  /// The addresses of the members whose state includes the command. While there are any, it can't be skipped.
  public var applied: [String] = []
  /// What a skip may lose, in words; empty once the command is skipped.
  public var risk = ""

  /// Creates a command about which nothing is known yet.
  public init() {}

  /// The revision, with the command's name if that is known.
  package var title: String { "revision \(revision)" + (name.isEmpty ? "" : " (\(name))") }
}

extension CrashedCommand: JSONRecord {
  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("revision", &revision)
    fields.pass("name", &name)
    fields.pass("skipped", &isSkipped)
    fields.pass("waiting", &waiting)
    fields.pass("applied", &applied)
    fields.pass("risk", &risk)
  }
}

extension NodeStatus {
  /// The problems that follow from ``crashedCommands``.
  var problemsOfCrashedCommands: [Problem] {
    var problems: [Problem] = []
    // The last one comes first, because a member that waits there can repair those that wait earlier only once it goes on.
    if let command = crashedCommands.last(where: { !$0.isSkipped }) {
      problems.append(problem(ofWaitingFor: command))
    }
    let skipped = crashedCommands.filter(\.isSkipped)
    guard let last = skipped.last else { return problems }
    let others = skipped.count > 1 ? " The same happened to earlier commands." : ""
    return problems + [
      Problem(
        .commandSkipped, at: nil,
        "The cluster has skipped the command of \(last.title), because it crashed the nodes. It has had no effect.\(others)",
        advice: "Fix the state machine, or the client that sent the command. Then clear this message:",
        commands: [commandLine(.dismiss, last)])
    ]
  }

  private func problem(ofWaitingFor command: CrashedCommand) -> Problem {
    let what =
      "The command of \(command.title) has crashed \(TextFormatting.list(command.waiting)), which can't go on without a decision."
    var problem = Problem(.commandCrashed, at: nil, what, commands: [commandLine(.retry, command)])
    problem.isChoice = true
    if let source = command.applied.first {
      problem.advice =
        "\(TextFormatting.list(command.applied)) could apply it, so compare the builds and the memory of the nodes. "
        + "Then run it again, or copy the state that includes it:"
      problem.commands += command.waiting.map {
        TextFormatting.command("raftnode", "member", "repair", $0, "--from", source, "--ip", address)
      }
    } else {
      problem.advice = "\(command.risk) Start a build that can apply it, run it again, or skip it:"
      problem.commands.append(commandLine(.skip, command))
    }
    return problem
  }

  private func commandLine(_ decision: CrashedCommand.Decision, _ command: CrashedCommand) -> String {
    TextFormatting.command("raftnode", "crash", decision.rawValue, "\(command.revision)", "--ip", address)
  }
}
