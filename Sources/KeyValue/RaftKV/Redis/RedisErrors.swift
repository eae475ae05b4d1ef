import RaftCore
import RaftServer

// The errors that several parts of the Redis server reply with.

extension Reply {
  static let dataFullText = CommandError.dataFull.text
  static let disksFullText =
    "OOM command not allowed when the data has reached its share of the disks; see raftnode status"
  static let tooLargeText =
    "ERR not executed: the write is too large for the log (the limit is 128 MiB, or half of raft_command_memory_limit "
    + "in INFO memory if that is less); send it in smaller parts"

  static var unreadable: Reply { .error("ERR the answer cannot be read") }

  /// Returns the reply to an EXEC that had no effect because of an error.
  static func discarded(because text: String) -> Reply {
    .error("EXECABORT Transaction discarded because of: \(CommandError(text).message)")
  }

  /// Returns the reply to a subcommand that its command has no case for: the help, or an error.
  static func otherSubcommand(_ request: Words) -> Reply {
    guard let info = CommandTable.command(of: request) else { return .error("ERR syntax error") }
    let part = info.part(for: request)
    guard part !== info else { return .error(UnsupportedCommandAdvice.refusal(of: request[1], in: info)) }
    return part.isHelp && request.count == 2
      ? SubcommandHelp.reply(for: info) : wrongArity(ofSubcommand: request)
  }

  static func wrongArity(ofSubcommand request: Words) -> Reply {
    .error(CommandError.arity("\(request[0].lowered)|\(request[1].lowered)").text)
  }
}

extension RESPWriter {
  /// Returns the error for a connection that the node closes.
  static func encoded(closing refusal: ClientRefusalReason) -> Bytes {
    // Redis clients recognize this message by its text.
    let reason = refusal == .tooManyClients ? "max number of clients reached" : refusal.reason
    return encoded(.error("ERR \(reason)"), version: 2)
  }
}

extension MaxmemoryEnforcer {
  /// The error for a write that finds no room, with the cause.
  var errorText: String {
    if sparedNamespaces != nil { return CommandError.onlyReservedRoom.text }
    return isLimitedByDisks ? Reply.disksFullText : Reply.dataFullText
  }
}
