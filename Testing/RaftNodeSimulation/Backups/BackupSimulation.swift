import RaftCore
import RaftJSON
import RaftKV
import RaftServer

/// Judges the backups and the log archive of whole nodes. See Docs/internals/simulation.md.
package final class BackupSimulation {
  private let plan: BackupScenario
  private let cluster: SimulatedCluster
  private let stage: BackupRunContext
  private let person: SimulatedBackupOperator
  private let judge: BackupReportChecker

  /// Runs a scenario.
  ///
  /// - Parameter log: Receives each request, event, report, and change of a destination.
  package static func run(_ plan: BackupScenario, log: ((String) -> Void)? = nil) -> BackupSimulationResult {
    log?("\(plan)")
    let simulation = BackupSimulation(plan, log: log)
    simulation.live()
    return BackupSimulationResult(violations: simulation.cluster.violations, counts: simulation.stage.counts)
  }

  private init(_ plan: BackupScenario, log: ((String) -> Void)?) {
    self.plan = plan
    cluster = SimulatedCluster(
      hosts: plan.hosts, hasDisks: plan.hasDisks,
      hasLogStore: NodeSimulationPlan.hasLogStore(seed: plan.seed), seed: plan.seed, log: log)
    stage = BackupRunContext(plan, on: cluster.timeline)
    var schedule = BackupState.Schedule(place: stage.buckets[0].place, seconds: plan.every, keep: 3)
    schedule.logSeconds = plan.lag
    person = SimulatedBackupOperator(of: cluster, on: stage, with: schedule)
    judge = BackupReportChecker(of: cluster, on: stage, asking: person)
    // A run lasts for minutes, in which heartbeats and statuses would take most of the processor's time.
    cluster.hosts.statusMilliseconds = 1_000
    for machine in cluster.machines {
      machine.configure = { options in
        options.electionMilliseconds = 1_500
        (options.retainedEntries, options.snapshotEntries, options.stateBytes) = (8, 50, 16 << 10)
        (options.retainedBytesMax, options.logBytesMax) = (16 << 10, 32 << 10)
      }
    }
    cluster.hosts.equip = { [stage] replica, system in
      let workers = SimulatedBackupThreads(host: system.host, on: stage)
      system.backups = workers
      replica.observeChanges { [record = stage.record] in record.add($0) }
      let runner = BackupRunner(of: replica) { line, _ in workers.note(line) }
      return { withExtendedLifetime(runner) { workers.end() } }
    }
  }

  private var everyone: [Int] { Array(0..<plan.hosts) }

  private func live() {
    // Below the newest feature level, a schedule would promise less.
    cluster.require(within: 60_000) {
      let isReady = everyone.allSatisfy { cluster.status(of: $0)?.level == FeatureLevel.highest }
      return isReady && cluster.isWhole ? nil : "the cluster doesn't form"
    }
    person.setSchedule()
    work()
    for event in plan.events where stage.isSound {
      stage.timeline.note("EVENT: \(event)")
      // A fault of the destination often lasts through the next events.
      if stage.random.oneIn(3) { stage.fault = nil }
      play(event)
      work()
      judge.tryRestores()
    }
    recover()
  }

  /// Lets a client write, and checks the report in between.
  private func work(rounds: Int = 2) {
    for _ in 0..<rounds where stage.isSound {
      person.write()
      cluster.pass(stage.random.draw(1...1_200))
      judge.checkReport()
    }
  }

  private func recover() {
    stage.fault = nil
    judge.requireRecovery()
  }

  private func play(_ event: BackupEvent) {
    switch event {
    case .interval: passInterval()
    case .forcedBackups:
      for _ in 0..<4 {
        person.demand("now")
        work()
      }
    case .newSchedule: changeSchedule()
    case .newLag: person.setSchedule { $0.logSeconds = stage.random.pick(BackupScenario.lags) }
    case .offAndOn: turnOffAndOn()
    case .move:
      let other = stage.buckets[person.destination === stage.buckets[0] ? 1 : 0]
      endStoring { person.setSchedule { $0.place = other.place } }
    case .ownFolders: tryOwnDirectories()
    case .flush:
      writeBulk(times: 1)
      passInterval()
      work()
      cluster.call("FLUSHALL", at: person.anyHost)
    case .burst:
      stage.fault = stage.random.pick([.slow(milliseconds: 5_000), .away(from: everyone)])
      writeBulk(times: 12)
    case .crash:
      cluster.crash(
        plan.hasDisks && stage.random.oneIn(3) ? everyone : [victim], isSilent: stage.random.oneIn(2))
      restart()
    case .ambush: layAmbush()
    case .stop:
      cluster.stop([victim])
      restart()
    case .stopOfAll: stopAll()
    case .cutOff: cutOff()
    case .slow: stage.fault = .slow(milliseconds: stage.random.pick([500, 3_000, 10_000, 45_000]))
    case .away: stage.fault = .away(from: stage.random.oneIn(2) ? everyone : [victim])
    case .flaky: stage.fault = .flaky
    case .refusedDeletes: stage.fault = .refusingDeletes
    case .emptied: lose { $0.names(below: "") }
    case .lostPiece: lose { [stage.random.pick($0.pieces)] }
    case .lostBackup: lose { [stage.random.pick($0.backups).name] }
    case .damage: damage()
    }
  }

  private func writeBulk(times: Int) {
    for number in 0..<times {
      cluster.call("SET", "bulk", String(repeating: "\(number % 10)", count: 4 << 10), at: person.anyHost)
    }
  }

  /// Moves all clocks forward by one interval, and lets the log notice.
  private func passInterval() {
    stage.timeline.skipped += .milliseconds(Int(person.schedule.seconds) * 1_000)
    person.write()
  }

  // MARK: - The operator

  private func changeSchedule() {
    // The old schedule's backup may still be under way.
    if stage.random.oneIn(2) {
      passInterval()
      work(rounds: 1)
    }
    person.setSchedule {
      $0.keep = stage.random.pick([3, 3, 4, 500])
      if stage.random.oneIn(2) { $0.seconds = stage.random.pick(BackupScenario.intervals) }
    }
  }

  /// Ends the storing in the current destination. If that works, it must get every write.
  private func endStoring(within milliseconds: Int = 15_000, _ end: () -> Void) {
    guard stage.fault == nil else { return end() }
    let destination = person.destination
    recover()
    person.write()
    end()
    judge.requireAllStored(in: destination, within: milliseconds)
  }

  private func turnOffAndOn() {
    let lag = person.schedule.logSeconds
    endStoring {
      if stage.random.oneIn(3) { person.setSchedule { $0.logSeconds = 0 } } else { person.turnOff() }
    }
    if stage.random.oneIn(2) { writeBulk(times: 12) }
    work()
    person.setSchedule { $0.logSeconds = lag }
  }

  private func tryOwnDirectories() {
    let former = person.schedule.place
    stage.fault = nil
    person.setSchedule { $0.place = stage.ownFolders.place }
    work()
    if plan.hosts > 1 { judge.requireFailureReported() }
    person.setSchedule { $0.place = former }
  }

  /// Removes objects behind the cluster's back.
  private func lose(_ choose: (InMemoryObjectStore) -> [String]) {
    recover()
    guard stage.isSound else { return }
    let destination = person.destination
    for name in choose(destination.folders[0]) {
      stage.timeline.note("\(name) is lost")
      destination.lost[name] = destination.folders[0].objects.removeValue(forKey: name)
    }
    judge.requireLossNoticed(within: 120_000)
  }

  /// Flips a bit of an object. Nodes read old objects in turn, so they get more time to notice.
  private func damage() {
    recover()
    guard stage.isSound else { return }
    let (destination, folder) = (person.destination, person.destination.folders[0])
    let name = stage.random.pick(folder.pieces + folder.backups.map(\.name))
    guard var content = folder.object(name), destination.lost[name] == nil else { return }
    stage.timeline.note("\(name) is damaged")
    destination.lost[name] = content
    content[stage.random.draw(0...content.count - 1)] ^= 4
    folder.write(content, as: name)
    judge.awaitReading(of: folder.objects.count)
    judge.requireLossNoticed(within: 120_000)
  }

  // MARK: - Nodes

  private var victim: Int { (stage.random.oneIn(2) ? cluster.leader : nil) ?? person.anyHost }

  private func restart() {
    if !cluster.running.isEmpty { work() }
    cluster.start(everyone.filter { !cluster.running.contains($0) })
    cluster.require(within: 60_000) { cluster.isWhole ? nil : "the cluster doesn't recover" }
  }

  private func layAmbush() {
    stage.ambush = (stage.random.pick([.write, .rotation, .deletion]), { [cluster] in cluster.crash([$0]) })
    passInterval()
    _ = cluster.wait(atMost: 2_000) { cluster.running.count < plan.hosts }
    stage.ambush = nil
    restart()
  }

  private func stopAll() {
    guard plan.hasDisks else { return }
    endStoring(within: 0) {
      stage.isStopping = true
      if stage.random.oneIn(2) {
        cluster.stop(everyone)
      } else {
        for _ in everyone { cluster.stop([victim]) }
      }
      stage.isStopping = false
    }
    restart()
  }

  private func cutOff() {
    guard plan.hosts > 1 else { return }
    person.demand("now")
    cluster.pass(stage.random.draw(1...600))
    let host = victim
    cluster.isolate([host])
    person.avoided = host
    work(rounds: stage.random.pick([3, 20]))
    cluster.isolate([])
    person.avoided = nil
  }
}
