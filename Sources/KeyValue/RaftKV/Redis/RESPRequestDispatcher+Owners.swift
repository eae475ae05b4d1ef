import RaftCore
import RaftTransport

// The one place that decides which server a connection sees: that of its user's namespace, or the shared one.

extension RESPRequestDispatcher {
  /// The subscriptions that the client sees.
  var channels: PubSubRegistry { subscriptions.registry }
  /// The statistics in which its requests count.
  var counts: CommandCounts { owned?.counts ?? statistics.byCommand }

  /// Enters the server of the user who has just logged in, or of `default` at the start.
  func enterServer() {
    let user = gate.users?.entry(for: session.login)?.user
    var server: OwnedServer?
    if let user, let users = gate.users {
      server = servers.server(of: user, among: users, within: statistics)
    }
    guard server !== owned else { return }
    // The client would take the silence of its channels for a lack of messages.
    if subscriptions.isListening { close(because: .permissions) }
    subscriptions.removeAll()
    owned = server
    subscriptions = ClientSubscriptions(of: id, in: server?.channels ?? sharedChannels)
    writer.counts = counts
    server?.connections &+= 1
    (session.namespace, session.database) = (server?.namespace ?? NumberedDatabases.first, 0)
    if server == nil, let user { session.enterOnlyDatabase(of: user) }
  }

  /// Returns whether the connection's server is no longer that of its user. It must then close. Otherwise, its next requests would
  /// reach other keys and channels than the earlier ones, without a sign.
  func hasLostServer(by users: UserTable) -> Bool {
    guard lastCommand != nil else { return false }
    // A client that is logged out gets NOAUTH with its next request, but a listener sends none.
    guard let entry = users.entry(for: session.login) else {
      return owned != nil && subscriptions.isListening
    }
    guard let namespace = entry.userPermissions.ownedNamespace else { return owned != nil }
    return owned == nil || owned !== servers[namespace]
  }

  /// Takes the latest users, or nil if requests need no checks.
  func follow(_ users: UserTable?) {
    gate.users = users
    if lastCommand == nil { return enterServer() }
    if let users, hasLostServer(by: users) { close(because: .permissions) }
  }

  /// Whether any monitor would see a request of this client.
  @inline(__always) var isMonitored: Bool {
    sharedChannels.monitors.isWatching || owned?.channels.monitors.isWatching == true
  }

  /// Shows a request to the node's monitors, and to those of its server.
  @inline(never)
  func showMonitors(_ request: Words, _ info: CommandInfo) {
    if sharedChannels.monitors.isWatching {
      sharedChannels.monitors.note(request, info, in: session.namespace)
    }
    guard let channels = owned?.channels, channels.monitors.isWatching else { return }
    channels.monitors.note(request, info, in: NumberedDatabases.first)
  }
}
