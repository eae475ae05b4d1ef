import RaftCore
import RaftReplica
import RaftTransport

// Checks on batches that arrive very late. A connection rarely delays a batch until its leader is elected
// again, or until its sender has been removed and added again.

extension SimulatedWorld {
  /// Keeps a batch, so that it can be offered to its receiver again later.
  func keepBatch(_ frame: Frame, from: Int, to: Int) {
    guard let receiver = nodes[to].process else { return }
    if receiver.watch.batches.count == 32 { receiver.watch.batches.removeFirst() }
    receiver.watch.batches.append((frame, nodes[from].term, false))
  }

  /// Offers void batches to a leader that was just elected or has changed its members. The leader must ignore
  /// them. They go to a copy of its driver, so the run itself isn't affected.
  func offerVoidBatches(to slot: Int, before: DriverSummary, after: DriverSummary) {
    let hasLed = before.isLeader && before.term == after.term
    guard after.isLeader, !hasLed || before.configuration != after.configuration,
      let process = nodes[slot].process
    else { return }
    var copy = process.driver
    for (position, batch) in process.watch.batches.enumerated() {
      let sender = batch.frame.header.sender
      let wasRemoved = hasLed && before.configuration.member(sender) == nil
      guard batch.isVoid || batch.term < after.term || wasRemoved else { continue }
      process.watch.batches[position].isVoid = true
      copy.receive(batch.frame, from: sender)
    }
    if copy.glance().lastEntry != after.lastEntry {
      report("late batches", "\(nodes[slot].address) appends a batch that its sender may have given up on")
    }
  }
}
