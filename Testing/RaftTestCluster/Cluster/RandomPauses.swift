import RaftCore

/// Suspends one process after another, as a garbage collector, a swapping host or a migrating virtual machine does.
///
/// It has its own random numbers and no task, so a seed's other faults stay the same until the first pause.
final class RandomPauses<Node: Sendable> {
  /// The time in which the other nodes replace a leader, in milliseconds.
  private static var electionMilliseconds: Int { 3_000 }

  private let cluster: TestCluster<Node>
  private let owners = TaskOwners()
  private var random: RandomSource
  /// The number of pauses still to come. Each takes seconds of heartbeats to simulate.
  private var remaining: Int
  private var victim: SimulatedSystem?

  init(in cluster: TestCluster<Node>, random: RandomSource) {
    (self.cluster, self.random) = (cluster, random)
    remaining = self.random.draw(1...3)
  }

  func begin() {
    cluster.testRun.scheduler.owners = owners
    awaitVictim()
  }

  func end() {
    (remaining, owners.observer) = (0, nil)
    cluster.testRun.scheduler.owners = nil
    victim.take()?.resume()
  }

  /// Strikes just as a task is about to go on, because it may then act on what it has learned before the pause. It favors
  /// the start of a task and the end of a sleep, because few of the other wake-ups are inside the work under a lock.
  private func awaitVictim() {
    guard remaining > 0 else { return }
    remaining -= 1
    let favored: TaskOwners.WakeUp? = random.pick([.sleepEnd, .sleepEnd, .start, nil])
    var countdown = random.draw(1...(favored == nil ? 64 : 512))
    owners.observer = { [self] owner, wakeUp in
      countdown -= wakeUp == favored ? 64 : 1
      guard countdown <= 0 else { return }
      owners.observer = nil
      let node = cluster.system(of: random.pick(Array(cluster.indices)))
      suspend(favored == nil && random.oneIn(2) && node.hasPower ? node : owner)
    }
  }

  private func suspend(_ process: SimulatedSystem) {
    let run = cluster.testRun
    let name = cluster.indices.contains(process.host) ? "node \(process.host)" : "a client"
    let lease = max(Int(cluster.network.longestLease.wholeNanoseconds / 1_000_000), Self.electionMilliseconds)
    // The long ones are for the leases that an application keeps in its own state.
    let milliseconds = lease + random.draw(random.oneIn(4) ? 5_000...30_000 : 500...3_000)
    run.record("\(name) is suspended")
    victim = process
    process.suspend()
    process.whenResumed { if process.hasPower { run.record("\(name) resumes") } }
    run.scheduler.timeline.after(.milliseconds(milliseconds)) { [self] in
      victim.take()?.resume()
      awaitVictim()
    }
  }
}
