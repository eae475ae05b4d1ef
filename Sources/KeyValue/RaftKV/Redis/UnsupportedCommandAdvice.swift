import RaftCore

/// What to use instead of the commands with which operators' scripts manage a Redis, and which types are missing.
///
/// The errors begin like those of Redis for unknown commands, because libraries test for that.
enum UnsupportedCommandAdvice {
  private static let membership = "nodes join with --peers, and raftnode member changes the members"
  private static let leadership = "to move the leadership, run raftnode transfer"

  private static func advice(for name: String) -> String? {
    switch name {
    case "shutdown": "stop the node with SIGTERM"
    case "bgrewriteaof": "a node compacts its log by itself; for a backup, send BGSAVE"
    case "psync": "a node has no Redis replicas; copy its data with raftnode export"
    case "migrate": "use DUMP and RESTORE, or raftnode export and raftnode import"
    case "failover", "cluster|failover": leadership
    case "client|pause", "client|unpause": "no pause is needed; \(leadership)"
    case "cluster|meet", "cluster|forget", "cluster|replicate", "cluster|reset", "cluster|addslots",
      "cluster|addslotsrange":
      membership
    case "sentinel|ckquorum": "run raftnode status, or check /readyz over HTTP"
    default: UnsupportedCommands.family(of: name).map { "raftnode has no \($0)" }
    }
  }

  /// Returns the error for an unknown command.
  static func refusal(of request: Words) -> String {
    guard let advice = advice(for: request[0].lowered) else { return CommandTable.unknownCommand(request) }
    return "ERR unknown command '\(String(decoding: request[0], as: UTF8.self))': \(advice)"
  }

  /// Returns the error for an unknown subcommand.
  static func refusal(of word: Bytes, in parent: CommandInfo) -> String {
    guard let advice = advice(for: "\(parent.name)|\(word.lowered)") else {
      return CommandTable.unknownSubcommand(word, of: parent)
    }
    return "ERR unknown subcommand '\(String(decoding: word, as: UTF8.self))': \(advice)"
  }
}
