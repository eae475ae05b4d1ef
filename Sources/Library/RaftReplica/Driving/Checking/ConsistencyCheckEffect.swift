import RaftCore

/// A decision about checks or repairs. The driver carries out these actions in order, before any other input.
enum ConsistencyCheckEffect {
  case store(DiskWorkItem)
  /// Drops the chunks of a copy.
  case discard(Snapshot)
  case send(RepairMessage, to: NodeID)
  case sendNote
  case notify(CheckNotice.Kind, String)
  /// Stops or resumes serving, because this node was outvoted or reinstated, or a repair began or ended.
  case updateWithdrawal
}

/// The facts about a node on which those decisions depend.
struct ConsistencyCheckInputs {
  let now: Ticks
  let tickMilliseconds: Int
  /// The time in the log.
  let time: UInt64
  var timeOffset = LogToWallClockOffset.zero
  let term: Term
  let applied: EntryID
  let configuration: Configuration
  let links: PeerLinkTable
  let isWithdrawn: Bool

  func deadline(in milliseconds: Int) -> Ticks { now + max(1, milliseconds / tickMilliseconds) }

  /// Returns the time since a check began, in milliseconds.
  func age(of round: ConsistencyCheckRound) -> UInt64 { time - min(time, round.time) }
}
