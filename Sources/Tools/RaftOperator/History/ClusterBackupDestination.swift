import RaftBackup
import RaftCore
import RaftKVClient
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// The destination of a running cluster's backups, and how far the cluster has stored its log there.
struct ClusterBackupDestination {
  /// The cluster's own directory, because clusters can share a destination.
  let address: String
  private(set) var view: BackupStatus
  private let node: NodeConnectionOptions

  init(of node: NodeConnectionOptions) throws {
    (self.node, view) = (node, try Self.view(of: node))
    guard let place = view.place else {
      throw NodeError.senseless(
        "the cluster has no backup schedule; name a destination: s3://BUCKET/PREFIX or file:///DIRECTORY")
    }
    guard !view.isPaused else {
      throw NodeError.senseless(
        "backups are paused since the cluster was restored; name the destination, \(place)")
    }
    guard let cluster = try node.ask(.status)["cluster"]?.string else { throw NodeError.unreadable(node.ip) }
    address = try BackupLocation("\(place)/\(cluster)").description
  }

  /// Returns nil unless the cluster says that it stores its log at `source`.
  init?(_ source: String, of node: NodeConnectionOptions) {
    guard let own = try? Self(of: node), let given = try? BackupLocation(source), own.view.log != .null,
      "\(own.address)/".hasPrefix("\(given)/")
    else { return nil }
    self = own
  }

  private static func view(of node: NodeConnectionOptions) throws -> BackupStatus {
    guard let view = BackupStatus(try node.ask(NodeRequest("backup"))) else {
      throw NodeError.unreadable(node.ip)
    }
    // A restarted follower doesn't have its entries at hand, so it takes even the cluster's housekeeping for a change.
    guard view.log["waiting"]?.integer(UInt64.self) != nil,
      let leader = try? node.ask(.status)["leader"]?.string,
      let reply = try? NodeRequestClient.askOnce(NodeRequest("backup"), at: leader, seconds: 1),
      let exact = BackupStatus(reply), exact.last == view.last, exact.place == view.place
    else { return view }
    return exact
  }

  /// The longest time until a change is stored, in milliseconds.
  var lag: UInt64 { UInt64(view.log["lag"]?.integer(UInt32.self) ?? 0) * 1_000 }

  /// The reason why changes aren't stored.
  var reasonForLag: String {
    guard view.log != .null else { return "the schedule keeps no log archive" }
    return view.log["failure"]?.string ?? "that takes up to \(TextFormatting.time(lag))"
  }

  /// Returns the addresses of the clusters that this one continues, unless its own backups reach back to a time.
  func predecessors(withChangesSince time: UInt64) throws -> [String] {
    let oldest = try LogArchive(at: try BackupLocation(address)).oldestBackup()
    guard time < oldest.time, let place = view.place else { return [] }
    let destination = try BackupLocation(place)
    let clusters = BackedUpCluster.listed(in: try destination.open().names(below: ""))
    guard let position = clusters.firstIndex(where: { $0.id == "\(oldest.cluster)" }) else { return [] }
    let own = clusters[position]
    let isRestored = oldest.cluster.isSuccessor(in: oldest.term)
    return clusters.indices.filter {
      own.ancestors.contains(clusters[$0].id) || isRestored && $0 < position && clusters[$0].name == own.name
    }.map { "\(destination)/\(clusters[$0].id)" }
  }

  /// The last entry that is stored; nil if the schedule stores no log.
  var storedIndex: UInt64? { view.log["index"]?.integer(UInt64.self) }

  /// Returns whether changes up to a time aren't stored yet; nil if the node is too old to tell.
  func lacksChanges(through time: UInt64) -> Bool? {
    if view.log["through"]?.integer(UInt64.self) ?? 0 > time { return false }
    return view.log["waiting"].map { $0.integer(UInt64.self).map { $0 <= time } ?? false }
  }

  /// Returns the longest wait for changes, in milliseconds: about a minute, unless the lag and `--patience` are both longer.
  static func longestWait(lag: UInt64, patienceSeconds: Int) -> UInt64 {
    min(lag, UInt64(max(patienceSeconds, 60)) * 1_000) + 5_000
  }

  /// Waits for the changes up to a time, and returns ``lacksChanges(through:)``.
  mutating func awaitChanges(through time: UInt64) -> Bool? {
    let (time, patience) = (min(time, view.now), Self.longestWait(lag: lag, patienceSeconds: node.patience))
    let deadline = SystemClock.milliseconds + Int(patience)
    var isDue: Bool { lacksChanges(through: time) == true && view.log["failure"]?.string == nil }
    if isDue {
      StandardError.write(
        "raftnode: waiting up to \(TextFormatting.time(patience)) until the cluster has archived its latest changes"
      )
    }
    while isDue, SystemClock.milliseconds < deadline {
      usleep(200_000)
      view = (try? Self.view(of: node)) ?? view
    }
    return lacksChanges(through: time)
  }
}
