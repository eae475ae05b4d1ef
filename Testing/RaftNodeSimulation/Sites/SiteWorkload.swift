import RaftCore
import RaftKV
import RaftKVMachine
import RaftServer
import RaftTransport

/// Requests at all nodes of all sites, and the record of which cluster has served each. A write appends its number to one list.
///
/// `@unchecked Sendable` because a simulation runs on one thread.
final class SiteWorkload: @unchecked Sendable {
  /// A request that has succeeded. Times are in milliseconds.
  struct Success {
    /// The number of the write; nil for a read.
    let write: Int?
    let host: Int
    let cluster: ClusterID?
    let began: Int
    let ended: Int
  }

  private(set) var successes: [Success] = []
  /// The writes that the first cluster has applied, by their position in the list.
  private(set) var firstHistory: [Int: Int] = [:]
  /// The host that each write was sent to.
  private(set) var hostOfWrite: [Int] = []
  private(set) var firstCluster: ClusterID?
  /// The size of a value that some writes store besides, so that they travel in parts; 0 for none.
  var paddingBytes = 0
  var isWorking = false { didSet { if isWorking, !oldValue { sendLater() } } }
  /// Requests still end while the cluster is torn down.
  private weak var cluster: SimulatedCluster?
  private var replicas: [Int: KeyValueReplica] = [:]
  private var random: RandomSource

  init(on cluster: SimulatedCluster, random: RandomSource) {
    (self.cluster, self.random) = (cluster, random)
    cluster.hosts.equip = { [weak self] replica, system in
      let host = system.host
      self?.replicas[host] = replica
      replica.observeChanges { [weak self, weak replica] in self?.note($0, in: replica?.history?.cluster) }
      return { [weak self] in if self?.replicas[host] === replica { self?.replicas[host] = nil } }
    }
  }

  func begin(in first: ClusterID?) { (firstCluster, isWorking) = (first, true) }

  /// Returns the number of the write in a command.
  static func write(in command: KeyValueCommand) -> Int? {
    guard case .run(let calls, _) = command, let words = calls.first.map({ Array($0.arguments) }),
      words.count == 3,
      words[1] == Bytes("list".utf8)
    else { return nil }
    return Int(String(decoding: words[2], as: UTF8.self))
  }

  private func note(_ applied: AppliedCommand<KeyValueCommand, KeyValueOutcome>, in history: ClusterID?) {
    guard history == firstCluster, let write = Self.write(in: applied.command),
      case .replies(let replies) = applied.outcome, case .integer(let length)? = replies.first
    else { return }
    if firstHistory.updateValue(write, forKey: Int(length) - 1).map({ $0 != write }) == true {
      cluster?.timeline.fail("the nodes of one cluster apply different writes")
    }
  }

  private func sendLater() {
    cluster?.timeline.after(.milliseconds(random.draw(5...30))) { [weak self] in
      guard let self, let cluster, isWorking else { return }
      let host = random.draw(0...cluster.machines.count - 1)
      if let replica = replicas[host] { replica.loop.async { [self] in send(to: replica, at: host) } }
      sendLater()
    }
  }

  private func send(to replica: KeyValueReplica, at host: Int) {
    guard let began = cluster?.now else { return }
    let wasFenced = replica.history?.fork?.state == .fenced
    let write = random.oneIn(4) ? nil : hostOfWrite.count
    let end = { [weak self, weak replica] (isServed: Bool) in
      guard let self, let cluster, let replica, isServed, replicas[host] === replica else { return }
      if wasFenced { cluster.timeline.fail("a fenced node serves: node \(host)") }
      successes.append(
        Success(write: write, host: host, cluster: replica.history?.cluster, began: began, ended: cluster.now)
      )
    }
    guard let write else {
      return replica.read(.position, wasFenced ? .stale : .linearizable, within: 1_500) {
        end((try? $0.get()) != nil)
      }
    }
    hostOfWrite.append(host)
    var commands = [["RPUSH", "list", "\(write)"]]
    if paddingBytes > 0, random.oneIn(10) {
      commands.append(["SET", "padding", String(repeating: "x", count: paddingBytes)])
    }
    let calls = commands.map {
      KeyValueCall(namespace: Bytes("default".utf8), arguments: $0.map { Bytes($0.utf8) })
    }
    replica.propose(.run(calls), within: 1_500) {
      // A namespace that a split has frozen or closed answers with an error.
      guard case .success(.replies(let replies)) = $0, case .integer? = replies.first else { return }
      end(true)
    }
  }
}
