import RaftCore

/// XNACK, with which a consumer gives entries back to its group.
enum StreamReleaseCommand {
  static let all = [CommandInfo("xnack", -7, "write fast @stream", keys: .one, run: release)]

  /// What the failed delivery counts as.
  private enum Mode: String {
    case nothing = "SILENT"
    case attempt = "FAIL"
    case allAttempts = "FATAL"

    func count(after deliveries: UInt64) -> UInt64 {
      switch self {
      case .nothing: max(min(deliveries, UInt64(Int64.max)), 1) - 1
      case .attempt: deliveries
      case .allAttempts: UInt64(Int64.max)
      }
    }
  }

  private struct Request {
    let mode: Mode
    var ids: [StreamID] = []
    var count: UInt64?
    /// Whether it also applies to entries that aren't pending.
    var isForced = false

    init(_ call: CommandCall) throws(CommandError) {
      guard let mode = Mode(rawValue: call.option(3)) else {
        throw CommandError("ERR mode must be SILENT, FAIL, or FATAL")
      }
      self.mode = mode
      var (positions, index) = (0..<0, 4)
      while index < call.count {
        switch call.option(index) {
        case "FORCE": (isForced, index) = (true, index + 1)
        case "RETRYCOUNT" where index + 1 < call.count:
          count = UInt64(exactly: try call.integer(index + 1))
          guard count != nil else { throw CommandError("ERR Invalid RETRYCOUNT value, must be >= 0") }
          index += 2
        case "IDS" where index + 1 < call.count:
          guard let number = call.arguments.integer(index + 1), number > 0 else {
            throw CommandError("ERR numids must be a positive integer")
          }
          guard number <= call.count - index - 2 else {
            throw CommandError("ERR number of IDs doesn't match numids")
          }
          positions = index + 2..<index + 2 + Int(number)
          index = positions.upperBound
        default:
          let word = String(decoding: call.arguments.slice(index).prefix(256), as: UTF8.self)
          throw CommandError(CommandTable.oneLine("ERR Unrecognized XNACK option '\(word)'"))
        }
      }
      guard !positions.isEmpty else { throw CommandError("ERR syntax error, expected IDS keyword") }
      for position in positions { ids.append(try StreamID(call.arguments.slice(position))) }
    }
  }

  private static func release(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    let (stream, group) = try StreamGroupCommands.group(call[2], call[1], call, &store)
    let request = try Request(call)
    var (pending, released) = (StreamPendingEntryList(of: group, in: stream), Int64(0))
    try pending.beginTiming(&store)
    for id in request.ids {
      let former = try pending.entry(id, &store)
      if former == nil {
        guard request.isForced, try stream.entry(id, &store) != nil else { continue }
      }
      let count = request.count ?? request.mode.count(after: former?.count ?? 0)
      try pending.set(StreamPendingEntry(released: id, count: count), replacing: former, &store)
      released += 1
    }
    try pending.save(&store)
    if released > 0 { stream.note("xnack", &store) }
    return .integer(released)
  }
}
