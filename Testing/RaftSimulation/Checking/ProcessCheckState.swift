import RaftCore
import RaftReplica
import RaftTransport

/// The checkers' record of one process.
struct ProcessCheckState {
  /// The writes that the process has accepted but not answered, oldest first.
  var writes: [(ticket: UInt64, stamp: SessionStamp, start: UInt64)] = []
  /// The last tick at which the process lacked something that it needs to answer writes.
  var hinderedAt: UInt64 = 0
  /// The latest batches sent to the process. A batch is void if its sender may have given up on it.
  var batches: [(frame: Frame, term: Term, isVoid: Bool)] = []
  /// The votes that have reached the process in its latest campaigns.
  var votes: [(voter: NodeID, term: Term, isCertain: Bool)] = []
  /// The applied index at which the state was last stored; nil until the first time.
  var storedAt: LogIndex?
  /// The number of consecutive log writes while the state was due to be stored.
  var overtakingWrites = 0
}
