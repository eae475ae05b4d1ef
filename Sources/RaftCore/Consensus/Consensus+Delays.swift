// The rules that tell a slow node from a dead one. They only postpone timeouts, so no vote, commit, lease or read
// rests on them.

/// The delays that a driver has measured, in ticks. In a fast cluster, all are 0.
package struct MeasuredDelays: Hashable, Sendable {
  /// The round trip to the farthest voter.
  package var roundTrip = 0
  /// The time within which a majority of the disks sync.
  package var sync = 0
  /// The time beyond the election timeout for which the leader, or its majority, may be silent.
  package var silence = 0

  package init() {}

  /// The time until a peer acknowledges a write, which may have to wait for the previous one.
  var acknowledgement: Int { roundTrip + 2 * sync }
  /// The time that an election takes, because the candidate and its voters write one after the other.
  package var election: Int { 2 * acknowledgement }
}

/// The time that the election of a term gets before its timeout begins.
///
/// Counter-example to the timeout alone: each sync takes 400 ms, so votes arrive after 800 ms. By then, every candidate
/// has begun another term.
struct ElectionTimeoutExtension: Sendable {
  private(set) var end = Ticks.zero
  /// The number of terms in a row in which this node saw no commit.
  private var failures = 0
  private var termBegan = Ticks.zero
  /// Whether the winner gets time for its first replies too.
  var coversFirstReplies = false
  /// The time until which a new leader keeps its place without a reply.
  private(set) var firstRepliesDue = Ticks.zero

  /// Starts the grace of a new term. Two failed terms may be split votes. After more, it grows without any measurement.
  mutating func begin(at now: Ticks, afterFailure: Bool, pace: MeasuredDelays, options: RaftOptions) {
    termBegan = now
    failures = afterFailure ? min(failures + 1, 5) : 0
    end = now + max(pace.election, failures > 2 ? options.electionTimeoutTicksMax << (failures - 3) : 0)
  }

  mutating func didElect() { end = .zero }

  /// Gives the first replies twice the time that the votes took.
  ///
  /// Counter-example to relying on the ``MeasuredDelays``: nodes that have just started are 300 ms apart, and need seconds to measure
  /// that. Meanwhile, each leader steps down a moment before its first reply arrives.
  mutating func didWin(at now: Ticks) {
    didElect()
    if coversFirstReplies { firstRepliesDue = now + 2 * Int(now.rawValue - termBegan.rawValue) }
  }
}

extension Consensus {
  /// The time at which a transfer of leadership that begins now has failed.
  var transferDeadline: Ticks { now + (options.electionTimeoutTicksMin + pace.election) }
}

extension RaftNode {
  /// The delays that the node adds to its timeouts.
  package var pace: MeasuredDelays {
    get { engine.pace }
    set { engine.pace = newValue }
  }

  /// Lets a new leader wait longer than an election timeout for its first replies, if its votes were slow too.
  package mutating func allowForSlowFirstReplies() { engine.grace.coversFirstReplies = true }

  /// Reports that a message from or to `peer` is making progress, so that heartbeats or their replies wait behind it.
  ///
  /// Counter-example to reporting all traffic: a leader has resigned because its disk hangs. It still sends its beats, so
  /// its followers never campaign.
  package mutating func noteSignOfLife(of peer: NodeID, into outputs: inout Outputs) {
    if let position = engine.progress.position(of: peer) {
      let now = engine.now
      engine.progress.modify(position) { $0.lastHeard = now }
    } else if engine.role == .follower(leader: peer) {
      _ = engine.heardLeader(peer, into: &outputs)
    }
  }

  /// Reports that a chunk of a snapshot is arriving at `peer`, so that it isn't sent again.
  package mutating func noteChunkArriving(at peer: NodeID) {
    guard let position = engine.snapshotsUnderWay.firstIndex(where: { $0.peer == peer }) else { return }
    engine.snapshotsUnderWay[position].lastProgress = engine.now
  }
}
