import Dispatch
import RaftCore
import RaftServer
import RaftSystem
import RaftTransport

/// The state shared by a node's clients that use the Redis protocol: the list of clients, waiting clients,
/// and channel subscriptions.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class SharedRedisClientState: ChangeFeedSubscriber, @unchecked Sendable {
  let waiting = BlockedClients()
  let channels = PubSubRegistry()
  let servers = OwnedServers()
  let confirmations = PendingSubscribeReplies()
  let lifetimes = AverageTTLEstimator()
  let tracking: TrackingClients
  private let feed: ChangeFeed
  /// The settings changed by CONFIG SET.
  let settings = RedisSettings()
  let options: RESPOptions
  /// The queue that encodes and frees long lists. Counter-example to doing that between other work on the loop: for a
  /// fifth of a second after `KEYS *`, every other request takes three times as long.
  let encoding = DispatchQueue(label: "raftnode.replies")
  /// An empty buffer that has already grown, for the next client with many answers.
  var spareOutput = ByteBuffer()
  var masterName = RedisClusterTopology.defaultMasterName
  /// Whether the node sends clients only to its own site, even while that is a standby.
  var announcesOwnSite = false
  /// The backups as last seen. They stand in while a long command holds the state machine.
  private(set) var backups: BackupState?
  /// Whether the node stores data on disk.
  private(set) var isDurable = false
  private var master = NamedMaster()
  /// The clients of the sentinel port. They share nothing with the others.
  var sentinelClients: [UInt64: SentinelPortHandler] = [:]
  private var isWatchingLeader = false
  private var isPollingMaster = false
  let siteSwitch = SiteSwitchDisconnector()
  let popDrain = PopDrain()
  private var deliveries: PubSubDeliveryHistory?
  /// The edition of the users that ``servers`` and the connections were last compared with.
  private var usersEdition = 0
  private var lastID: UInt64 = 0
  private var handlers: [UInt64: RESPHandler] = [:]

  init(options: RESPOptions, feed: ChangeFeed, trackedBytesMax: Int) {
    (self.options, self.feed) = (options, feed)
    tracking = TrackingClients(bytesMax: trackedBytesMax)
    tracking.clients = self
    feed.followers += [waiting, self] as [any ChangeFeedSubscriber]
  }

  /// Returns the id of a new client. Counter-example to starting at 1 on every node: a proxy sends two connections of a
  /// program to different nodes. REDIRECT then names a stranger instead of failing, and the cache is never invalidated.
  func nextID(on loop: EventLoop) -> UInt64 {
    if lastID == 0 { lastID = RandomSource.mix(loop.nanoseconds) >> 35 }
    lastID += 1
    return lastID
  }

  /// Adds a client until its connection ends.
  func add(_ handler: RESPHandler, _ id: UInt64) { handlers[id] = handler }
  func remove(_ id: UInt64) { handlers[id] = nil }

  subscript(id: UInt64) -> RESPHandler? { handlers[id] }

  /// All clients, in the order in which they connected.
  var all: [RESPHandler] { handlers.keys.sorted().compactMap { handlers[$0] } }

  /// Starts to notify waiting and subscribed clients of newly applied changes.
  func follow(_ replica: KeyValueReplica) { feed.start(on: replica) }

  /// Connects the idle timeout, the stop, the subscribers and the deliveries to the replica, once.
  func attach(to replica: KeyValueReplica) {
    guard deliveries == nil else { return }
    isDurable = replica.currentStatus.store == .durable
    settings.isStopping = { [weak replica] in replica?.isStopping ?? true }
    replica.beforeStop { [weak self, loop = replica.loop] done in
      guard let self else { return done() }
      popDrain.begin(for: self, on: loop, then: done)
    }
    settings.applyIdleSeconds = { [weak replica] in replica?.dropIdleClients(afterSeconds: $0) }
    settings.timer = (replica.shortcuts as? KeyValueFastPaths)?.timeCalls {
      SystemClock.nanoseconds(CLOCK_MONOTONIC)
    }
    feed.followSplits(of: replica)
    channels.attach(to: replica, settings: settings)
    servers.didAdd = { [weak replica, settings] server in
      if let replica { server.channels.attach(to: replica, settings: settings, namespace: server.namespace) }
    }
    if let summary = replica.shortcuts as? KeyValueFastPaths {
      settings.namespaces = { summary.namespaces }
      replica.alsoWhenApplied { [weak self] in self?.followUsers(in: summary) }
    }
    deliveries = replica.pubSub.ownDeliveries
    deliveries?.deliveredThrough = { [weak feed, weak replica] in
      replica.flatMap { feed?.passedRevision(of: $0) } ?? .max
    }
  }

  /// Closes the connections whose users have got or lost a server of their own.
  private func followUsers(in summary: KeyValueFastPaths) {
    guard usersEdition != summary.usersEdition, let users = summary.users else { return }
    usersEdition = summary.usersEdition
    guard !servers.all.isEmpty || !users.ownedNamespaces.isEmpty else { return }
    servers.retire(by: users)
    for handler in all where handler.client.state.hasLostServer(by: users) {
      handler.end(telling: [], .permissions)
    }
  }

  /// The shared channels, and those of each namespace with owners.
  private var registries: [PubSubRegistry] { [channels] + servers.all.map(\.channels) }

  var isFollowing: Bool { !channels.isEmpty || servers.all.contains { !$0.channels.isEmpty } }
  var wantsMessages: Bool { true }

  func dismissClients(because reason: String) {
    for handler in all where handler.awaitsChanges && !handler.sitsOutOutage {
      handler.dismiss(because: reason)
    }
    tracking.dismissClients(because: reason)
    for handler in sentinelClients.values { handler.dismiss() }
  }

  /// Closes the connections of the subscribers that may have missed something, because nothing else tells them.
  func didMissChanges(isWhole: Bool) {
    let directory = settings.namespaces().directory
    let shared = isWhole || directory.hasNotices || !settings.notices().isEmpty ? [channels] : []
    let owned = servers.all.filter { isWhole || !settings.notices(for: directory[$0.namespace]).isEmpty }
    for client in (shared + owned.map(\.channels)).flatMap({
      $0.clients(ofChannelsFrom: isWhole ? [] : Bytes("__key".utf8))
    }) {
      handlers[client]?.end(telling: [], .missedMessages)
    }
  }

  /// Closes the connections to namespaces that have moved. Blocked clients would otherwise wait for ever, caches would go stale, and
  /// Sentinel clients would never ask for the master again.
  func didClose(where isClosed: (Bytes) -> Bool, after revision: UInt64) {
    for handler in all where isClosed(handler.namespace) { handler.end(telling: [], .siteSwitch) }
  }

  /// Delivers published messages, and the notices of changes.
  func tell(_ events: [KeyEvent]?, from first: UInt64, through last: UInt64) {
    let (common, directory) = (settings.notices(), settings.namespaces().directory)
    var round = MessageBatch()
    var sequencer = KeyspaceNotice.Sequencer()
    for event in events ?? [] {
      if case .published(let message) = event.content {
        // Only the message of an owner has a namespace.
        guard let channel = PubSubChannelName(event.key, publishedBy: event.command),
          let registry = event.namespace == nil ? channels : ownChannels(of: event)
        else { continue }
        let count = deliver(message, on: channel, in: registry, about: nil, &round)
        if count > 0 { deliveries?.note(count, on: channel.digest, at: event.index) }
      } else if directory.hasNotices || !common.isEmpty {
        for notice in sequencer.notices(after: event) {
          let own = directory.hasNotices ? notice.event.namespace.map { directory[$0] } : nil
          let notices = own.flatMap { $0[.notices] == nil ? nil : settings.notices(for: $0) } ?? common
          for case let registry? in [channels, ownChannels(of: notice.event)] where !registry.isEmpty {
            for (channel, message) in notices.messages(of: notice, forOwners: registry !== channels) {
              deliver(message, on: PubSubChannelName(channel), in: registry, about: notice.event, &round)
            }
          }
        }
      }
    }
    finish(round)
  }

  private func ownChannels(of event: KeyEvent) -> PubSubRegistry? {
    servers.all.isEmpty ? nil : event.namespace.flatMap { servers[$0]?.channels }
  }

  /// The messages that are sent together.
  private struct MessageBatch {
    /// Each registry has its own budget for patterns. Otherwise, one team's slow patterns would disconnect those of all others.
    var budgets: [(registry: PubSubRegistry, meter: WorkMeter)] = []
    var receivers: [RESPHandler] = []
    /// The port of the clients that the messages are for; nil for all.
    var port: AnnouncedPort?
  }

  /// Queues a message for its subscribers, and returns their number.
  @discardableResult
  private func deliver(
    _ text: Bytes, on channel: PubSubChannelName, in registry: PubSubRegistry, about event: KeyEvent?,
    _ round: inout MessageBatch
  ) -> Int {
    var message = ChannelMessage(text, on: channel)
    let position = round.budgets.firstIndex { $0.registry === registry } ?? round.budgets.count
    if position == round.budgets.count { round.budgets.append((registry, WorkMeter())) }
    let receivers = registry.receivers(of: channel, &round.budgets[position].meter)
    for (client, pattern) in receivers {
      guard let handler = handlers[client], round.port == nil || round.port == handler.port else { continue }
      let hadMessages = handler.hasMessages
      handler.deliver(&message, for: pattern, about: event)
      if handler.hasMessages, !hadMessages { round.receivers.append(handler) }
    }
    return receivers.count
  }

  private func finish(_ round: MessageBatch) {
    for handler in round.receivers { handler.sendMessages() }
    // These clients may have missed messages. Only a lost connection tells them that.
    for (registry, meter) in round.budgets where meter.refusal != nil {
      for client in registry.patternClients { handlers[client]?.end(telling: [], .missedMessages) }
    }
  }

  /// Shows the monitors the latest commands, which came from one client.
  func tellMonitors(of sender: RESPHandler) {
    let (address, time) = (sender.connection.remoteAddress, sender.context.wallMicroseconds())
    for case let registry? in [channels, sender.client.state.owned?.channels]
    where registry.monitors.hasEntries {
      let lines = registry.monitors.takeEntries().flatMap { $0.line(at: time, from: address) }
      for client in registry.monitors.clients { handlers[client]?.show(commands: lines) }
    }
  }

  func noteBackups(of replica: KeyValueReplica) { backups = replica.latestBackups ?? backups }

  // MARK: - The leader

  /// Starts to announce new leaders, unless it has started already.
  func watchLeader(of replica: KeyValueReplica) {
    guard !isWatchingLeader else { return }
    // The present master is no news to the first subscriber.
    noteLeader(of: replica)
    isWatchingLeader = true
    replica.observeEvents { [weak self, weak replica] event in
      guard let self, let replica, case .leaderChanged = event else { return }
      replica.loop.async { self.noteLeader(of: replica) }
    }
  }

  private func noteLeader(of replica: KeyValueReplica) {
    let status = replica.currentStatus
    updateMaster(by: status, of: replica)
    // This follows the announcement.
    replica.loop.async { [self] in siteSwitch.noteLeader(in: status, of: self, on: replica) }
  }

  /// Chooses the master, and announces a change. Returns the status as clients see it.
  @discardableResult
  private func updateMaster(by status: NodeStatus, of replica: KeyValueReplica) -> NodeStatus {
    let (isLocal, isCutOff) = (announcesOwnSite && status.isAtStandby, replica.isCutOff)
    // The other nodes of the site may still reach this one, and must not send clients here.
    if isLocal, isCutOff { replica.reportLossOfLeader(for: 3 * Self.pollMilliseconds) }
    let status = isLocal ? status.asOwnSite : status
    let now = replica.loop.milliseconds
    let news = master.update(to: status, isCutOff: isCutOff, at: now, masterName: masterName)
    for (port, text) in news where isWatchingLeader {
      // The caller may be in the middle of a subscriber's request.
      replica.loop.async { [self] in announce(Bytes(text.utf8), to: port) }
    }
    if isLocal || master.address == nil { pollMaster(of: replica) }
    return status
  }

  private static var pollMilliseconds: UInt64 { 500 }

  /// Looks again soon, because the master can change without an election.
  private func pollMaster(of replica: KeyValueReplica) {
    guard !replica.isStopping, !exchange(&isPollingMaster, with: true) else { return }
    replica.loop.schedule(after: Self.pollMilliseconds) { [weak self, weak replica] in
      guard let self, let replica else { return }
      isPollingMaster = false
      updateMaster(by: replica.currentStatus, of: replica)
    }
  }

  /// Tells the subscribers that use one kind of port of a new master.
  private func announce(_ text: Bytes, to port: AnnouncedPort) {
    for handler in sentinelClients.values where handler.port == port { handler.announce(text) }
    guard settings.cluster().redisMode.hasSentinels else { return }
    var round = MessageBatch(port: port)
    for registry in registries {
      deliver(text, on: PubSubChannelName(NamedMaster.channel), in: registry, about: nil, &round)
    }
    finish(round)
  }

  func topology(_ status: NodeStatus, of replica: KeyValueReplica, for port: AnnouncedPort)
    -> RedisClusterTopology
  {
    let status = updateMaster(by: status, of: replica)
    var topology = RedisClusterTopology(status, leader: master.address, masterName: masterName, port: port)
    topology.mode = settings.cluster().redisMode
    return topology
  }
}
