import RaftServer
import RaftSystem

/// A protocol that clients use.
package enum ClientProtocol: String, CaseIterable, Sendable {
  case json
  case resp
  case http
}

/// The state that all clients of a node share, whatever their protocol.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class SharedClientState: @unchecked Sendable {
  let statistics = ClientStatistics()
  let memory: ClientMemory
  let access = ClientAuthenticator()
  let feed = ChangeFeed()
  let limiter = MaxmemoryEnforcer()
  let outage = LeaderOutageMonitor()
  let census = BusiestClients()
  let load: NamespaceLoadMonitor
  let namespaces: NamespaceUsageReporter
  /// The most output that the kernel holds for a client that doesn't read. A cgroup charges it to the node, so 200 such clients
  /// would otherwise take 350 MiB, and lose their connections. With this limit, they take a tenth of the budget.
  let unsentBytesMax: Int
  let budgetBytes: Int
  private var turn: RequestCoalescer?
  private(set) weak var replica: KeyValueReplica?
  /// The start time by the loop's clock, in milliseconds.
  let startedAt = SystemClock.microseconds(SystemClock.continuous) / 1_000
  /// The start time in seconds since 1970.
  let startSeconds = SystemClock.microseconds(CLOCK_REALTIME) / 1_000_000
  /// Describes the process for `INFO` and metrics.
  let process: @Sendable () -> NodeUsage.Process?

  /// - Parameters:
  ///   - bytesMax: The maximum memory for all clients together.
  ///   - budgetBytes: The size of the node's memory budget.
  init(bytesMax: Int, budgetBytes: Int, process: @escaping @Sendable () -> NodeUsage.Process?) {
    // A program that has lowered the limit has no memory to spare for the largest requests.
    let isLowered = bytesMax < JSONProtocolOptions.defaultClientBytesMax
    // On a small node, the budget runs out before the default limit could protect anything.
    let isLeftToBudget = bytesMax == JSONProtocolOptions.defaultClientBytesMax && budgetBytes < 2 << 30
    memory = ClientMemory(
      bytesMax: isLeftToBudget ? budgetBytes : bytesMax,
      extraBytesMax: isLowered ? 0 : 512 << 20)
    unsentBytesMax = min(max(budgetBytes / 2_048, 64 << 10), 1 << 20)
    (self.process, self.budgetBytes) = (process, budgetBytes)
    load = NamespaceLoadMonitor(statistics.namespaces)
    namespaces = NamespaceUsageReporter(statistics.namespaces, load)
    access.accessDidChange = { [weak memory] in memory?.dropListenersWithoutAccess(on: $0) }
    statistics.namespaces.hasSettings = { [limiter] in !limiter.settings(of: $0).isEmpty }
  }

  deinit {
    // The feed and its followers hold each other, and through them the threads of the node.
    feed.followers = []
    // So do the large clients and their memory.
    memory.link = nil
  }

  /// Returns the requests that the clients of a replica send in the current turn.
  func turn(of replica: KeyValueReplica) -> RequestCoalescer {
    if let turn, replica === self.replica { return turn }
    let turn = RequestCoalescer(of: replica)
    (self.turn, self.replica) = (turn, replica)
    memory.link = ClientMemory.BudgetLink(to: replica)
    memory.sockets = SocketMemoryShedder(
      of: memory, within: replica.memory.budget, on: replica.loop, unsentBytesMax: unsentBytesMax)
    statistics.eachSecond = { [load, weak replica, weak memory] in
      guard let replica else { return }
      load.look(at: replica)
      // Memory can also become short without any traffic.
      memory?.lookAtSockets(on: replica.loop)
    }
    replica.admission.sampleServer = { [weak self] in
      var conditions = self?.limiter.conditions ?? DataMemoryPressure()
      conditions.hasPlentyOfMemory = self?.memory.link?.backpressure.hadPlenty ?? true
      return conditions
    }
    replica.memory.clients = { [memory] in
      let replies = memory.holders.reduce(0) { $0 + (($1 as? BaseClientHandler)?.replyBytes ?? 0) }
      return (max(memory.bytes - replies, 0), replies)
    }
    return turn
  }

  /// Returns the time in microseconds since 1970.
  func wallMicroseconds() -> UInt64 { SystemClock.microseconds(CLOCK_REALTIME) }
}
