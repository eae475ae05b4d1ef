import RaftCore

/// The command to publish messages. They go through the log, so that clients of all nodes receive them in
/// the same order.
enum PublishCommands {
  static let all: [CommandInfo] = [
    CommandInfo(
      "publish", 3, "pubsub loading stale fast may_replicate",
      run: { call, store throws(CommandError) in
        try store.meter.charge(WorkMeter.changeUnits + call.key.count + call.arguments.length(of: 2))
        store.note(.published(call[2]), nil, call.key)
        // Each node knows only its own clients. The connection replaces this with the number of subscribers.
        return .integer(0)
      })
  ]
}
