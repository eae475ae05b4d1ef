import RaftCore

/// The commands to publish messages. They go through the log, so that clients of all nodes receive them in
/// the same order.
enum PublishCommands {
  static let all: [CommandInfo] = [
    CommandInfo("publish", 3, "pubsub loading stale fast may_replicate", run: publish),
    CommandInfo("spublish", 3, "pubsub loading stale fast may_replicate", run: publish),
  ]

  private static func publish(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    try store.meter.charge(WorkMeter.changeUnits + call.key.count + call.arguments.length(of: 2))
    try store.meter.hold(WorkMeter.recordBytes + call.key.count + call.arguments.length(of: 2))
    // The name of the command tells the kind of the channel.
    store.note(
      message: call.arguments.slice(2), on: call.key, of: call.context.ownedNamespace, by: call.info.name)
    // Subscriptions aren't in the log. The connection replaces this with the number of subscribers.
    return .integer(0)
  }
}
