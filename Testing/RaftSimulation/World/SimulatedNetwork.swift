import RaftCore
import RaftReplica
import RaftTransport

/// An event scheduled for a tick.
enum SimulatedEvent {
  /// A frame arrives.
  case frame(Frame, from: Int, to: Int, number: UInt64, generation: UInt32, life: UInt64)
  /// A delayed message arrives, independently of any connection.
  case late(Frame, from: Int, to: Int, number: UInt64)
  /// A partition made by an ambush heals.
  case mend(cut: Int)
  /// A node learns of a change to a connection.
  case link(LinkChange, of: Int, peer: NodeID, TrafficClass, life: UInt64)
  /// A host completes a task for its `ClusterMembership`.
  case clusterTask(ClusterTask, of: Int, life: UInt64)
  /// A host's `ClusterMembership` checks the clock.
  case look(Int, life: UInt64)
  /// A node dials another one.
  case dial(from: Int, to: Int)
  /// A flapping connection breaks once more.
  case flap(from: Int, to: Int, left: Int)
  /// A disk completes a task.
  case disk(Int, life: UInt64)
  /// A node reaches one of its deadlines.
  case wake(Int, life: UInt64)
  /// A process ends.
  case end(Int, life: UInt64)
  /// A process starts.
  case start(Int)
  /// A client takes its next step.
  case client(Int)
  /// A client runs out of patience with an operation.
  case impatience(Int, operation: Int)
}

/// A change to a connection, as one of its nodes sees it.
enum LinkChange {
  case up(RemotePeer)
  case down(address: String)
  case inboundUp(RemotePeer)
  case inboundDown
}

/// A slow task that a host performs for its `ClusterMembership`.
enum ClusterTask {
  /// Writes the member file.
  case write(MemoryNodeSavedMembership?)
  /// Stores the initial state in a cluster.
  case enter(ClusterMembership.InitialIdentityAndLog)
}

/// The connections between hosts. Each is an ordered stream that can break. Protocol messages can also be
/// lost, duplicated or overtaken, as if each had its own connection.
struct SimulatedNetwork {
  /// The connection that one host has dialed to another.
  struct Link {
    var isUp = false
    /// The tick at which the connection was last established.
    var upSince: UInt64 = 0
    /// A number that increases when the connection breaks. Frames of an earlier generation are lost.
    var generation: UInt32 = 0
    /// The time of the last arrival for each traffic class. Frames never arrive earlier than those sent
    /// before them.
    var lastArrival: [UInt64] = [0, 0]
    /// Whether the link has lost a frame that must arrive in order. The connection breaks as soon as a host
    /// can notice.
    var hasHole = false
    /// Whether a dial is already scheduled.
    var isDialing = false
  }

  let count: Int
  var links: [Link]
  /// The pairs of hosts that cannot reach each other, in one direction.
  var blocked: [Bool]
  var lossPerMille: Int
  var duplicatePerMille: Int
  var delayTicksMax: Int
  /// Whether the next snapshot chunk arrives corrupted.
  var garblesNextChunk = false
  /// The end of the current burst of message loss.
  var burstUntil: UInt64 = 0

  init(count: Int, profile: SimulationProfile) {
    self.count = count
    links = Array(repeating: Link(), count: count * count)
    blocked = Array(repeating: false, count: count * count)
    lossPerMille = profile.lossPerMille
    duplicatePerMille = profile.duplicatePerMille
    delayTicksMax = profile.delayTicksMax
  }

  func place(_ from: Int, _ to: Int) -> Int { from * count + to }

  mutating func heal() { blocked = Array(repeating: false, count: count * count) }

  /// Ends all message loss, duplication and delays.
  mutating func calmDown() {
    heal()
    (lossPerMille, duplicatePerMille, burstUntil) = (0, 0, 0)
    delayTicksMax = min(delayTicksMax, 2)
  }
}
