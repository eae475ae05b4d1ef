import RaftCore
import RaftReplica
import RaftStore

/// A host of the simulated world, with its disk, its clocks, and the process running on it, if any.
final class SimulatedNode<Machine: StateMachine> {
  /// A task queued for the disk. This class ensures that each task is performed or abandoned exactly once.
  final class PendingTask {
    var task: DiskTask?
    let doneAt: UInt64

    init(_ task: consuming DiskTask, doneAt: UInt64) {
      self.task = consume task
      self.doneAt = doneAt
    }
  }

  /// The driver of a running process. It's a class, so that reading it copies nothing.
  final class Process {
    var driver: Driver
    var watch = ProcessCheckState()
    /// The job that has the state machine, and the tick at which it ends.
    var slowJob: (job: ApplyJob, end: UInt64)?
    /// The queries of the reads that haven't ended, by ticket.
    var queries: [UInt64: Machine.Query] = [:]
    /// The query that has the state machine, and those on frozen views, with the ticks at which they end.
    var slowQuery: (job: ApplyJob, ticket: UInt64, end: UInt64)?
    var views: [(ticket: UInt64, answer: Machine.Answer, end: UInt64)] = []

    /// Whether the process needs the next tick for its state machine or its reads.
    var isAtWork: Bool {
      slowJob != nil || slowQuery != nil || !views.isEmpty || driver.hasReadActions || driver.failure != nil
    }

    init(_ driver: Driver) { self.driver = driver }
  }

  /// A running process, whether or not it belongs to a cluster.
  final class Shell {
    var cluster: ClusterMembership
    /// The initial state machine, in case the process enters a cluster.
    var applier: Applier<Machine>
    let boot: UInt64
    /// The tick at which its `ClusterMembership` checks the clock again.
    var wakeAt = UInt64.max
    /// Whether it keeps asking to be removed.
    var isLeaving = false
    /// The content being written to the member file.
    var draft: MemoryNodeSavedMembership??

    init(_ cluster: ClusterMembership, _ applier: Applier<Machine>, boot: UInt64) {
      self.cluster = cluster
      self.applier = applier
      self.boot = boot
    }
  }

  var address: String
  /// The kind of store for the log. A log in memory is lost when the process ends.
  var kind: StoreKind {
    didSet { file = kind == .memory ? ClusterMembership.MemberFileState(note: nil, isDamaged: false) : nil }
  }
  let device: SimulatedDevice
  /// The store that the last process opened.
  var store: DurableStore<SimulatedStore>
  /// The feature level at which the log moves into segments; nil while it is in the database of an earlier version.
  var segmentsLevel: UInt8?
  /// The id of the current incarnation. A new disk means a new incarnation.
  var id: NodeID
  /// The process running on this host; nil if there is none.
  var shell: Shell?
  /// The driver of the process; nil while the process belongs to no cluster.
  var process: Process?
  /// The cluster to which the store belongs.
  var cluster: ClusterID?
  /// The peer addresses passed to the process at startup.
  var peers: [String] = []
  /// The addresses to which the process wants connections.
  var dials: [String] = []
  /// The member file; nil if the node doesn't need one.
  var file: ClusterMembership.MemberFileState?
  /// Whether the process stays stopped because the node has left the cluster.
  var isOff = false
  /// Whether the log may contain news for the process's `ClusterMembership`.
  var hasNews = false
  /// A number for the current life, unique in the simulation. Every restart begins a new life.
  var life: UInt64 = 0
  /// The disk's queue of tasks, in order.
  var tasks: [PendingTask] = []
  /// The maximum number of tasks that the driver may have outstanding.
  var tasksMax = 1

  // Active faults.
  var pausedUntil: UInt64 = 0
  var slowUntil: UInt64 = 0
  var stalledUntil: UInt64 = 0
  var fullUntil: UInt64 = 0
  /// The events that arrived while the process was paused.
  var held: [SimulatedEvent] = []
  /// Whether stored data may be damaged, so that the cluster can't rely on this incarnation.
  var isSuspect = false
  /// Whether the process acknowledges unsynced data, from its next start to its end.
  var isUnsynced = false
  /// Whether the log may have lost acknowledged entries.
  var mayLackEntries = false
  /// The index up to which entries may be lost without the process knowing it; nil if it knows.
  var hiddenLossEnd: LogIndex?
  /// Whether the new code is installed.
  var isUpgraded = false

  // Clocks.
  /// The number of ticks of its monotonic clock per thousand true ticks.
  var rate: UInt64 = 1000
  var offset: UInt64 = 0
  /// The error of its wall clock, in milliseconds.
  var wallError: Int64 = 0

  // Internal state of the world.
  var isDirty = false
  /// The tick at which the process last received the time.
  var toldAt = UInt64.max
  var wakeAt = UInt64.max
  /// Whether the operator wants the node as a member. `isDemoted` says whether it should be a learner.
  var isWanted = true
  var isDemoted = false
  var priority: UInt8 = 0
  /// The tick at which the node last became leader or changed its configuration.
  var leadsSince: UInt64 = 0
  /// The tick at which this process last received a message from each host.
  var heardAt: [UInt64] = []
  /// The last vote that this incarnation has sent, for itself or another node.
  var vote: HardState?
  /// The node's term when last observed.
  var term = Term.zero
  /// The node's configuration when last observed.
  var configuration: Configuration

  init(id: NodeID, address: String, kind: StoreKind, configuration: Configuration, keepsState: Bool) {
    self.kind = kind
    if kind == .memory { file = ClusterMembership.MemberFileState(note: nil, isDamaged: false) }
    device = SimulatedDevice(
      keepsState: keepsState && Machine.traits.isStored, seed: id.rawValue)
    self.id = id
    self.address = address
    self.configuration = configuration
    store = DurableStore(consensus: SimulatedStore(device), data: SimulatedStore(device))
  }

  /// The driver's state when the process last ran; nil if there is no process.
  var glance: DriverSummary?

  var isRunning: Bool { shell != nil }
  var isStopped: Bool { shell == nil }
  /// Whether the node belongs to no cluster yet, or is still asking to become a voter. Also true while no
  /// process runs.
  var isJoining: Bool { shell?.cluster.isJoining ?? true }

  /// Returns the value of the monotonic clock at a true tick.
  func ticks(at now: UInt64) -> Ticks { Ticks(offset + now * rate / 1000) }

  /// Returns the first true tick at which the monotonic clock shows `ticks`.
  func now(at ticks: Ticks) -> UInt64 {
    guard ticks.rawValue > offset else { return 0 }
    return (min(ticks.rawValue - offset, 1 << 40) * 1000 + rate - 1) / rate
  }

  func moment(at now: UInt64) -> MonotonicAndWallTime {
    let wall = Int64(100_000_000 + now * 10) + wallError
    return MonotonicAndWallTime(ticks: ticks(at: now), wallMilliseconds: UInt64(max(0, wall)))
  }

  /// The member that this node is or would become.
  var member: Member { Member(id: id, address: address, store: kind, priority: priority) }
}
