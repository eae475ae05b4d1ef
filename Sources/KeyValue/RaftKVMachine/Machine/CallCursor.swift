import RaftCore

extension KeyValueMachine {
  /// The calls of one command or query while they run, and their replies so far.
  struct CallListExecution: ~Copyable {
    let calls: [KeyValueCall]
    /// The call that ran last. The next one replaces only the parts that differ, because each is a counted reference.
    private var latest: CommandCall
    /// The position of the next call.
    private(set) var position: Int
    var replies: [Reply] = []
    /// The results of ``checkAll(against:_:)`` by position; nil if all calls may run.
    private var denials: [Int: PermissionDenial]?
    private var stopwatch: CallStopwatch
    /// The place for the work of each call; nil if nobody needs that.
    var costs: MeasuredCommandCosts?

    @inline(__always)
    init(
      _ calls: [KeyValueCall], from first: Int, in context: CommandContext, timedBy stopwatch: CallStopwatch
    ) {
      (self.calls, self.stopwatch) = (calls, stopwatch)
      latest = CommandCall(
        arguments: Words([], count: 0), namespace: NumberedDatabases.first, info: CommandTable.all[0],
        context: context)
      position = first
      replies.reserveCapacity(calls.count - first)
    }

    var context: CommandContext { latest.context }
    var takesFlatLists: Bool {
      get { latest.takesFlatLists }
      set { latest.takesFlatLists = newValue }
    }
    var isOver: Bool { position == calls.count }

    /// Answers the next call.
    mutating func add(_ reply: consuming Reply) {
      replies.append(reply)
      position &+= 1
    }

    /// Runs and answers the next call. Returns false if it names no command, or if a query must not run it.
    @inline(__always)
    mutating func executeNext(on keyspace: inout Keyspace, isQuery: Bool) -> Bool {
      keyspace.backend.store.warm(calls, at: position)
      if calls[position].info !== latest.info {
        guard let info = calls[position].info else { return false }
        latest.info = info
      }
      if isQuery, latest.info.isWrite { return false }
      latest.arguments = calls[position].arguments
      if latest.namespace != calls[position].namespace { latest.namespace = calls[position].namespace }
      latest.rules = keyspace.rules
      latest.takesFlatReply = isQuery && calls[position].takesFlatReply
      let start = keyspace.meter.units
      add(CommandInterpreter.execute(latest, on: &keyspace))
      if !isQuery { costs?.note(calls[position &- 1], units: keyspace.meter.units &- start) }
      if keyspace.meter.units >= stopwatch.dueUnits || isOver {
        stopwatch.lap(after: position &- 1, of: calls, units: keyspace.meter.units)
      }
      return true
    }

    /// Whether the latest call is a blocking command that has found nothing.
    var hasToWait: Bool {
      guard let info = calls[position - 1].info, info.isBlocking, let reply = replies.last else {
        return false
      }
      return info.keys == .behindStreams ? reply.isWaiting : reply == .null || reply == .nullArray
    }

    // MARK: - Permissions

    /// Finds the calls that must not run.
    @inline(__always)
    mutating func checkAll(against userPermissions: UserPermissions, _ meter: inout WorkMeter) {
      for place in position..<calls.count {
        guard let denial = userPermissions.denial(of: place, in: calls, &meter) else { continue }
        if denials == nil { denials = [:] }
        denials?[place] = denial
      }
    }

    /// The reason against the next call if it's one of those.
    @inline(__always)
    var denial: PermissionDenial? { denials?[position] }

    // MARK: - Transactions among other calls

    /// Answers the next call if it's the mark of a transaction, and returns the positions of the calls to run.
    @inline(__always)
    mutating func beginTransaction() -> Range<Int>? {
      guard let count = calls[position].transactionCount else { return nil }
      add(.ok)
      guard count > calls.count - position else { return position..<position + count }
      refuse(position..<calls.count, with: .incompleteTransaction)
      return position..<position
    }

    /// Answers the calls of the current transaction, and its mark, with an error.
    mutating func refuse(_ members: Range<Int>, with error: CommandError) {
      replies.removeLast(position - members.lowerBound + 1)
      replies += repeatElement(.error(error.text), count: members.count + 1)
      position = members.upperBound
    }
  }
}
