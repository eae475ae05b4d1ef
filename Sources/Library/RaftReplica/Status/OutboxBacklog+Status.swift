import RaftJSON

extension OutboxBacklog: JSONRecord {
  package init() { self.init(name: "", count: 0, limit: 0) }

  package mutating func pass(_ fields: inout JSONFields) {
    fields.pass("name", &name)
    fields.pass("count", &count)
    fields.pass("limit", &limit)
  }

  fileprivate var summary: String {
    "The outbox '\(name)' has \(TextFormatting.count(count, "undelivered event", "undelivered events")), and a limit of \(limit)."
  }
}

extension [OutboxBacklog] {
  /// The problem from four fifths of a limit on. It names no node, because all members have the same events.
  var problem: Problem? {
    let full = first { $0.count >= $0.limit }
    guard let outbox = full ?? first(where: { $0.count >= $0.limit - $0.limit / 5 }) else { return nil }
    return Problem(
      full == nil ? .outboxAlmostFull : .outboxFull, at: nil,
      "\(outbox.summary) \(full == nil ? "At the limit, commands" : "Commands") that append to it are rejected, and timers wait.",
      advice:
        "Check its receiver, and that every replica runs deliver for it. To gain time, raise its limit with a command."
    )
  }
}

extension NodeStatus {
  /// The timers and the backlogs, in words.
  package var notesOfQueues: [String] {
    (timers.map { ["The state machine has \(TextFormatting.count($0, "waiting timer", "waiting timers"))."] }
      ?? [])
      + outboxes.map(\.summary)
  }
}
