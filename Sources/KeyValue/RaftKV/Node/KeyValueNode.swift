import RaftTransport

/// A node in this process, with the background work that `raftnode` does too.
///
/// `@unchecked Sendable`: `duties` is confined to the replica's loop, and the rest never changes.
package final class KeyValueNode: EmbeddedNode, @unchecked Sendable {
  package let replica: KeyValueReplica
  private let port: ClientPort
  /// The objects that must live until the node stops. This one is among them, so that keys keep expiring
  /// after the program has dropped the store and only serves other clients.
  private var duties: [AnyObject] = []

  package init(_ replica: KeyValueReplica, port: ClientPort) {
    (self.replica, self.port) = (replica, port)
    // The cluster records the result of each backup, so nothing is lost without a log.
    replica.loop.async { [self] in
      port.followUsers(of: replica)
      duties = [self, ExpiryClock(of: replica), BackupRunner(of: replica) { _, _ in }]
    }
  }

  package func serve(_ connection: StreamConnection, speaksRedis: Bool) {
    // The program holds the data itself, so no rule for users could keep anything from it.
    if speaksRedis {
      connection.handler = RESPHandler(
        connection, of: replica, in: port.context, among: port.redisClients, as: .keyHolder)
      return
    }
    let handler = JSONHandler(connection, of: replica, in: port.context, among: port.jsonClients)
    handler.login = .keyHolder
    connection.handler = handler
  }

  package func stop() async {
    replica.loop.async { [self] in duties = [] }
    await replica.stop()
  }
}
