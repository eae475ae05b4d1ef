import RaftCore

/// Runs the commands that read and change data. For the same command, data, and time, it produces the same
/// answer and changes on every machine.
///
/// A rejected command changes nothing, and neither does a read.
package enum CommandInterpreter {

  /// Runs a command.
  ///
  /// - Parameters:
  ///   - arguments: The command's name, in any case, and its arguments.
  ///   - namespace: The namespace of its keys.
  ///   - keyspace: The data at the time of the command.
  /// - Returns: The command's reply. Connection commands are unknown here.
  package static func execute(_ arguments: Words, namespace: Bytes, on keyspace: inout Keyspace) -> Reply {
    execute(arguments, namespace: namespace, in: .standalone, on: &keyspace)
  }

  /// Runs a command with the permissions and caches of a context.
  static func execute(
    _ arguments: Words, namespace: Bytes, in context: CommandContext, on keyspace: inout Keyspace
  ) -> Reply {
    guard let info = CommandTable.command(of: arguments) else {
      return conclude(on: &keyspace) { keyspace throws(CommandError) in
        try keyspace.meter.beginCommand(words: arguments.count)
        throw unknown(arguments)
      }
    }
    let call = CommandCall(
      arguments: arguments, namespace: namespace, info: info, context: context, rules: keyspace.rules)
    return execute(call, on: &keyspace)
  }

  /// Runs a command that has already been looked up.
  @inline(never)
  static func execute(_ call: CommandCall, on keyspace: inout Keyspace) -> Reply {
    conclude(on: &keyspace) { keyspace throws(CommandError) in
      if keyspace.hasClaims,
        let error = call.info.closure(for: call.arguments, in: call.namespace, call.context, keyspace)
      {
        throw error
      }
      if keyspace.namespaces.hasSettings { return try runWithinLimits(call, on: &keyspace) }
      return try run(call, on: &keyspace) { _ in }
    }
  }

  /// Runs a command with the limits of its namespace. A transaction checks for room as a whole.
  @inline(never)
  private static func runWithinLimits(_ call: CommandCall, on keyspace: inout Keyspace) throws(CommandError)
    -> Reply
  {
    if !keyspace.meter.hasRefused { keyspace.enter(call.namespace) }
    let checksRoom = call.info.isWrite && !keyspace.isInTransaction && !keyspace.meter.hasRefused
    if checksRoom {
      try call.info.checkRoom(for: call.arguments, in: call.namespace, call.context, &keyspace)
    }
    let firstCall = keyspace.history.trail?.calls.count ?? 0
    let reply = try run(call, on: &keyspace) { _ in }
    do throws(CommandError) {
      if checksRoom { try keyspace.checkGrowth() }
    } catch {
      keyspace.history.trail?.rollBack(from: firstCall)
      throw error
    }
    return reply
  }

  /// Keeps the changes of a command, or undoes them if it fails.
  @inline(__always)
  static func conclude(
    on keyspace: inout Keyspace, _ command: (inout Keyspace) throws(CommandError) -> Reply
  )
    -> Reply
  {
    keyspace.beginCommand()
    do throws(CommandError) {
      let reply = try command(&keyspace)
      try keyspace.meter.admit(reply)
      keyspace.commit()
      return reply
    } catch {
      keyspace.meter.note(error)
      keyspace.rollBack()
      return .error(error.text)
    }
  }

  /// Charges for a script's command, checks it, and runs its function. The caller keeps its changes, or undoes them.
  ///
  /// - Parameter check: A further check, which follows the charge for starting the command.
  @inline(__always)
  static func run(
    _ arguments: Words, _ info: CommandInfo, namespace: Bytes, in context: CommandContext,
    on keyspace: inout Keyspace, check: (inout Keyspace) throws(CommandError) -> Void
  ) throws(CommandError) -> Reply {
    if keyspace.hasClaims,
      let error = info.closure(for: arguments, in: namespace, context, keyspace, isWhole: false)
    {
      throw error
    }
    let call = CommandCall(
      arguments: arguments, namespace: namespace, info: info, context: context, rules: keyspace.rules)
    return try run(call, on: &keyspace, check: check)
  }

  @inline(__always)
  private static func run(
    _ call: CommandCall, on keyspace: inout Keyspace, check: (inout Keyspace) throws(CommandError) -> Void
  ) throws(CommandError) -> Reply {
    let (info, count) = (call.info, call.count)
    try keyspace.meter.beginCommand(words: count)
    guard let body = info.body, call.rules.knows(commandOf: info.level) else { throw unknown(call.arguments) }
    guard info.accepts(argumentCount: count, by: call.rules) else { throw call.wrongArity }
    try check(&keyspace)
    keyspace.command = info.name
    keyspace.touched.beginCommand(isInspecting: info.isInspecting)
    guard case .none = keyspace.history.trail else { return try trace(call, body, on: &keyspace) }
    return try body(call, &keyspace)
  }

  /// Runs a command's function, and adds the call to the ``ExecutedCallsForUndo``.
  private static func trace(_ call: CommandCall, _ body: CommandInfo.Body, on keyspace: inout Keyspace)
    throws(CommandError) -> Reply
  {
    let eventCount = keyspace.history.count(from: keyspace.revision)
    let position = keyspace.history.trail?.begin(call.arguments, in: call.namespace, after: eventCount) ?? 0
    do throws(CommandError) {
      let reply = try body(call, &keyspace)
      keyspace.history.trail?.end(at: position, with: reply)
      return reply
    } catch {
      keyspace.history.trail?.end(at: position, with: nil)
      throw error
    }
  }

  @inline(never)
  private static func unknown(_ request: Words) -> CommandError {
    CommandError(CommandTable.unknownCommand(request))
  }
}
