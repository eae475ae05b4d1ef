import RaftCore
import RaftTransport

/// Finds the clients that send the most commands. While no page asks, a connection only counts its commands.
///
/// Confined to the node's loop.
final class BusiestClients {
  /// The connections that count as one client, such as those of a pool.
  struct Client: Hashable {
    let host: String
    let user: Bytes
    let name: Bytes
  }

  struct Share {
    var connections = 0
    var commandsPerSecond = 0.0
  }

  /// The maximum number of clients whose closed connections count.
  private static let closedMax = 1_024

  private var closed: [Client: (connections: Int, commands: UInt64)] = [:]
  private var takenAt: UInt64?
  private var ranking: [(key: Client, value: Share)] = []

  /// Returns the milliseconds since the last census; nil if no page is open.
  private func age(at now: UInt64) -> UInt64? { takenAt.flatMap { now - $0 < 10_000 ? now - $0 : nil } }

  /// Counts a connection that ends. Otherwise, a program that connects for each request would never show.
  func retire(_ handler: BaseClientHandler) {
    guard handler.commandCount > 0, age(at: handler.connection.loop.milliseconds) != nil else { return }
    let client = Self.client(of: handler)
    guard let sum = closed[client] ?? (closed.count < Self.closedMax ? (0, 0) : nil) else { return }
    closed[client] = (sum.connections + 1, sum.commands &+ handler.commandCount)
  }

  /// Returns the clients since the last census, the busiest first. After a pause, each connection has its own average.
  func busiest(in memory: ClientMemory, at now: UInt64) -> [(key: Client, value: Share)] {
    let age = age(at: now)
    guard age ?? .max >= 1_500 else { return ranking }
    var shares: [Client: Share] = [:]
    func add(_ client: Client, _ connections: Int, _ commands: UInt64, in milliseconds: UInt64) {
      shares[client, default: Share()].connections += connections
      shares[client]?.commandsPerSecond += 1_000 * Double(commands) / Double(max(milliseconds, 1_000))
    }
    if let age { for (client, sum) in closed { add(client, sum.connections, sum.commands, in: age) } }
    for case let handler as BaseClientHandler in memory.holders
    where !handler.names.user.isEmpty || handler.commandCount > 0 {
      let since = max(handler.connectedAt, takenAt ?? 0)
      add(Self.client(of: handler), 1, handler.commandCount, in: age ?? now - since)
      handler.commandCount = 0
    }
    ranking = shares.sorted {
      ($1.value.commandsPerSecond, $1.value.connections, $0.key.host)
        < ($0.value.commandsPerSecond, $0.value.connections, $1.key.host)
    }
    (closed, takenAt) = ([:], now)
    return ranking
  }

  private static func client(of handler: BaseClientHandler) -> Client {
    let (address, names) = (handler.connection.remoteAddress, handler.names)
    return Client(
      host: String(address[..<(address.lastIndex(of: ":") ?? address.endIndex)]),
      user: names.user, name: Bytes(names.client.prefix(128)))
  }
}
