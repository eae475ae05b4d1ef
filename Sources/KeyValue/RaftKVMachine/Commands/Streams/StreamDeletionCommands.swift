import RaftCore

/// The commands of Redis 8.2 that delete entries with regard to the groups that read them.
enum StreamDeletionCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "xdelex", -5, "write fast @stream", keys: .one,
      run: { call, store throws(CommandError) in try delete(call, acknowledgingFor: nil, &store) }),
    CommandInfo(
      "xackdel", -6, "write fast @stream", keys: .one,
      run: { call, store throws(CommandError) in try delete(call, acknowledgingFor: call[2], &store) }),
  ]

  private typealias Policy = StreamReferencePolicy

  private enum Outcome: Int64 {
    case absent = -1
    case deleted = 1
    case kept = 2

    var reply: Reply { .integer(rawValue) }
  }

  /// Returns the policy of a request, and the positions of its IDs.
  private static func options(_ call: CommandCall, from first: Int) throws(CommandError) -> (
    Policy, Range<Int>
  ) {
    var (policy, positions, index) = (Policy?.none, 0..<0, first)
    while index < call.count {
      let word = call.option(index)
      if policy == nil, let named = Policy(rawValue: word) {
        (policy, index) = (named, index + 1)
        continue
      }
      guard word == "IDS", index + 1 < call.count else { throw .syntax }
      guard let count = call.arguments.integer(index + 1), count > 0 else {
        throw CommandError("ERR Number of IDs must be a positive integer")
      }
      index += 2
      guard count <= Int64(call.count - index) else {
        throw CommandError("ERR The `numids` parameter must match the number of arguments")
      }
      positions = index..<index + Int(count)
      index = positions.upperBound
    }
    return (policy ?? .leavePending, positions)
  }

  private static func delete(
    _ call: CommandCall, acknowledgingFor name: Bytes?, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    let first = name == nil ? 2 : 3
    // Below level 12, a wrong option is reported before a wrong type.
    if !call.rules.followsRedis88 { _ = try options(call, from: first) }
    let found = try StreamCommands.stream(call.key, call, &store)
    let (policy, positions) = try options(call, from: first)
    var outcomes = positions.map { _ in Outcome.absent }
    guard var stream = found else { return .array(outcomes.map(\.reply)) }
    var own: StreamConsumerGroup?
    if let name {
      own = try stream.group(name, &store)
      if own == nil { return .array(outcomes.map(\.reply)) }
    }
    var targets: [Target] = []
    for index in positions { targets.append((targets.count, try StreamID(call.arguments.slice(index)))) }
    if let own { targets = try acknowledge(targets, for: own, in: stream, &store) }
    for target in targets { outcomes[target.place] = .kept }
    for group in policy == .leavePending ? [] : try stream.groups(&store) {
      if policy == .removePending {
        if group.name != name { _ = try acknowledge(targets, for: group, in: stream, &store) }
      } else {
        targets = try finished(targets, by: group, in: stream, &store)
      }
    }
    let formerCount = stream.count
    for target in targets {
      // An acknowledged entry counts as deleted even if it was gone before.
      outcomes[target.place] = try stream.remove(target.id, &store) || own != nil ? .deleted : .absent
    }
    store.command = "xdel"
    if stream.count < formerCount { try stream.save(&store) }
    return .array(outcomes.map(\.reply))
  }

  /// An ID, and the place of its outcome in the reply.
  private typealias Target = (place: Int, id: StreamID)

  /// Removes entries from the pending list of a group, and returns those that were in it.
  private static func acknowledge(
    _ targets: [Target], for group: StreamConsumerGroup, in stream: StoredStream, _ store: inout Keyspace
  ) throws(CommandError) -> [Target] {
    var (pending, found) = (StreamPendingEntryList(of: group, in: stream), [Target]())
    for target in targets where try pending.remove(target.id, &store) { found.append(target) }
    if !found.isEmpty { try pending.save(&store) }
    return found
  }

  /// Returns the entries that a group has both received and acknowledged.
  private static func finished(
    _ targets: [Target], by group: StreamConsumerGroup, in stream: StoredStream, _ store: inout Keyspace
  ) throws(CommandError) -> [Target] {
    let pending = StreamPendingEntryList(of: group, in: stream)
    var found: [Target] = []
    for target in targets where target.id <= group.last {
      if try pending.entry(target.id, &store) == nil { found.append(target) }
    }
    return found
  }
}
