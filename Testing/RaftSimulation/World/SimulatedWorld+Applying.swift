import RaftCore
import RaftReplica

extension SimulatedWorld {
  /// Sometimes lends out a process's state machine for a while, and takes it back when its time is over. Everything
  /// else goes on in between.
  func applySlowly(at slot: Int) {
    guard let process = nodes[slot].process else { return }
    if let (lent, end) = process.slowJob {
      // The node can't answer, and can't store its state.
      hinder(slot)
      process.watch.overtakingWrites = 0
      guard now >= end || isFinale else { return }
      var job = lent
      process.slowJob = nil
      job.run { Int.random(in: 0..<5, using: &diskRandom) == 0 }
      process.driver.takeBack(&job, after: Int.random(in: 0..<700, using: &diskRandom))
    } else if !isFinale, process.driver.hasJob(), Int.random(in: 0..<4, using: &diskRandom) == 0 {
      var job = process.driver.makeJob()
      process.driver.lend(to: &job)
      process.slowJob = (job, now + UInt64.random(in: 1...plan.applyTicksMax, using: &diskRandom))
    }
  }
}
