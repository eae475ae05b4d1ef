import RaftCore

/// Runs the commands that read and change data. For the same command, data, and time, it produces the same
/// answer and changes on every machine.
///
/// A rejected command changes nothing, and neither does a read.
package enum CommandInterpreter {
  typealias Store = Keyspace

  /// The commands that read and change data. Each one is defined next to its implementation.
  static let data =
    stringCommands + keyCommands + expiryCommands + bitCommands + hyperLogLogCommands + bloomFilterCommands
    + scriptCommands + hashCommands + setCommands + listCommands + sortedSetCommands + sortedRangeCommands
    + sortedUnionCommands + takingCommands + sortCommands + publishCommands
    + bitOperationCommands + sequenceCommands + dumpCommands + streamCommands + groupCommands
    + streamReadCommands + pendingCommands + streamInfoCommands + memoryCommands + functionCommands

  /// Runs a command.
  ///
  /// - Parameters:
  ///   - arguments: The command's name, in any case, and its arguments.
  ///   - namespace: The namespace of its keys.
  ///   - keyspace: The data at the time of the command.
  /// - Returns: The command's reply. Connection commands are unknown here.
  package static func execute(
    _ arguments: Words, namespace: Bytes, on keyspace: inout Keyspace
  ) -> Reply {
    execute(arguments, CommandTable.command(of: arguments), namespace: namespace, on: &keyspace)
  }

  /// Runs a command that has already been looked up; nil if it doesn't exist.
  static func execute(
    _ arguments: Words, _ info: CommandInfo?, namespace: Bytes, on keyspace: inout Keyspace
  ) -> Reply {
    do throws(CommandError) {
      try keyspace.meter.charge(WorkMeter.commandUnits + arguments.count * WorkMeter.wordUnits)
      guard let info, let body = info.body, keyspace.rules.knows(info) else {
        throw CommandError(CommandTable.unknownCommand(arguments))
      }
      guard info.accepts(argumentCount: arguments.count) else { throw .arity(info.name) }
      keyspace.command = info.name
      let call = CommandCall(arguments: arguments, namespace: namespace, info: info, rules: keyspace.rules)
      let reply = try body(call, &keyspace)
      try keyspace.meter.admit(reply)
      keyspace.commit()
      return reply
    } catch {
      keyspace.rollBack()
      return .error(error.text)
    }
  }
}

// MARK: - Helpers for most commands

extension CommandInterpreter {
  /// Returns the value of `key` as a string, or nil if there is none. String commands also see a JSON text as
  /// a string.
  static func string(
    _ key: Bytes, _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> StoredValue? {
    try string(key, upTo: .max, call, &store)?.value
  }

  /// Returns the first `length` bytes of a string, and its total size.
  static func string(
    _ key: Bytes, upTo length: Int, _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> (value: StoredValue, count: Int)? {
    guard let found = try store.value(namespace: call.namespace, key: key, upTo: length) else { return nil }
    guard found.value.kind.isString else { throw .wrongType }
    return found
  }

  /// Returns the header and size of a string, or nil if there is none.
  static func measure(
    _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) -> (header: StoredValue.Header, count: Int)? {
    guard let found = try store.measure(namespace: call.namespace, key: call.key) else { return nil }
    guard found.header.kind.isString else { throw .wrongType }
    return found
  }

  /// Stores a string under `key`.
  static func setString(
    _ payload: Bytes, expiry: UInt64? = nil, _ key: Bytes, _ call: CommandCall, _ store: inout Store
  ) throws(CommandError) {
    try store.set(.string, payload[...], expiry: expiry, namespace: call.namespace, key: key)
  }

  /// Throws an error if a string would exceed the maximum size.
  static func checkLength(_ count: Int) throws(CommandError) {
    guard count <= CommandTable.longestString else { throw .tooLong }
  }
}
