import RaftCore
import RaftServer

/// The state shared by a node's clients that use the Redis protocol: the list of clients, waiting clients,
/// and channel subscriptions.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class RedisClients: ChangeFollower, @unchecked Sendable {
  let waiting = WaitingClients()
  let channels = Channels()
  private let feed: ChangeFeed
  /// The settings changed by CONFIG SET.
  let settings = RedisSettings()
  let options: RESPOptions
  private var lastID: UInt64 = 0
  private var handlers: [UInt64: RESPClientHandler] = [:]

  init(options: RESPOptions, feed: ChangeFeed) {
    (self.options, self.feed) = (options, feed)
    feed.followers += [waiting, self] as [any ChangeFollower]
  }

  func nextID() -> UInt64 {
    lastID += 1
    return lastID
  }

  /// Adds a client until its connection ends.
  func add(_ handler: RESPClientHandler, _ id: UInt64) { handlers[id] = handler }
  func remove(_ id: UInt64) { handlers[id] = nil }

  subscript(id: UInt64) -> RESPClientHandler? { handlers[id] }

  /// All clients, in the order in which they connected.
  var all: [RESPClientHandler] { handlers.keys.sorted().compactMap { handlers[$0] } }

  /// Starts to notify waiting and subscribed clients of newly applied changes.
  func follow(_ replica: KeyValueReplica) { feed.start(on: replica) }

  var isFollowing: Bool { !channels.isEmpty }
  var wantsMessages: Bool { true }

  /// Delivers published messages. Messages that the replica has forgotten are lost.
  func tell(_ events: [KeyEvent]?, from first: UInt64, through last: UInt64) {
    let notices = settings.notices
    var (meter, receivers) = (WorkMeter(), [RESPClientHandler]())
    func deliver(_ text: Bytes, on channel: Bytes, about event: KeyEvent?) {
      var message = ChannelMessage(text, on: channel)
      for (client, pattern) in channels.receivers(of: channel, &meter) {
        guard let handler = handlers[client] else { continue }
        let hadMessages = handler.hasMessages
        handler.deliver(&message, for: pattern, about: event)
        if handler.hasMessages, !hadMessages { receivers.append(handler) }
      }
    }
    for event in events ?? [] {
      if case .published(let message) = event.content {
        deliver(message, on: event.key, about: nil)
      } else if !notices.isEmpty {
        for (channel, message) in notices.messages(of: event) { deliver(message, on: channel, about: event) }
      }
    }
    for handler in receivers { handler.sendMessages() }
    // These clients may have missed messages. Only a lost connection tells them that.
    guard meter.refusal != nil else { return }
    for client in channels.patternClients {
      handlers[client]?.end(telling: [], "patterns take too long to match")
    }
  }
}
