import RaftCore

/// Something that happens to a cluster with a schedule of backups.
package enum BackupEvent: String, CaseIterable, Sendable {
  case interval = "intervals that pass"
  case forcedBackups = "series of forced backups"
  case newSchedule = "new schedules"
  case newLag = "changes of the lag"
  case offAndOn = "schedules turned off and on"
  case move = "moves to another bucket"
  case ownFolders = "moves to a folder that each node has for itself"
  case flush = "flushes of all data"
  case burst = "bursts that outrun the destination"
  case crash = "crashes"
  case ambush = "crashes during a request to the destination"
  case stop = "stops of one node"
  case stopOfAll = "stops of all nodes"
  case cutOff = "nodes that are cut off"
  case slow = "slow destinations"
  case away = "destinations that are away"
  case flaky = "destinations that lose requests and replies"
  case refusedDeletes = "destinations that refuse to delete"
  case emptied = "emptied destinations"
  case lostPiece = "lost pieces"
  case lostBackup = "lost backups"
  case damage = "damaged objects"
}

/// The conditions and events of one run of backups.
package struct BackupScenario: Sendable, CustomStringConvertible {
  package var seed: UInt64 = 1
  package var events: [BackupEvent]
  package var hosts = 3
  package var hasDisks = true
  /// Whether the destinations refuse to replace an object.
  package var isWriteOnce = false
  /// The interval and the lag of the first schedule, in seconds.
  package var every: UInt64 = 3_600
  package var lag: UInt32 = 2
  package var bug: PlantedBackupBug?

  static let intervals: [UInt64] = [60, 3_600, 86_400]
  static let lags: [UInt32] = [1, 2, 2, 6]

  package init(_ events: [BackupEvent]) { self.events = events }

  package init(seed: UInt64) {
    var random = RandomSource(seed: RandomSource.mix(seed) &+ 1)
    self.init((0..<14).map { _ in random.oneIn(3) ? .interval : random.pick(BackupEvent.allCases) })
    (self.seed, hosts, isWriteOnce) = (seed, random.pick([1, 3, 3, 3, 3, 3, 3, 5]), random.oneIn(3))
    (hasDisks, every, lag) = (
      hosts == 1 || !random.oneIn(4), random.pick(Self.intervals), random.pick(Self.lags)
    )
  }

  package var description: String {
    "\(hosts) nodes \(hasDisks ? "with disks" : "in memory"), every \(every) s, lag \(lag) s"
      + "\(isWriteOnce ? ", write-once" : ""): " + events.map { "\($0)" }.joined(separator: ", ")
  }
}

/// Something that shows how much a run has checked.
package enum BackupCoverageCounter: String, CaseIterable, Sendable {
  case write = "written objects"
  case rotation = "deleted backups"
  case deletion = "other deleted objects"
  case span = "reported spans that were replayed"
  case restore = "restores that were compared with the record"
  case refusal = "restores that were refused"
}

/// The result of one run of backups.
package struct BackupSimulationResult: Sendable {
  /// The rules that were broken. The run ends soon after the first.
  package let violations: [String]
  package let counts: [BackupCoverageCounter: Int]
}
