import RaftCore
import RaftStore
import RaftSystem

/// A store and the data recovered from it.
struct OpenedStore<Machine: StateMachine>: Sendable {
  let store: any LogStore & SnapshotStore
  let kind: StoreKind
  /// The node's identity from now on.
  let identity: NodeIdentity
  /// The state that the node starts from; nil if it isn't in a cluster yet.
  private(set) var recovered: RecoveredState<Bytes>?
  /// The applier as of `recovered.appliedIndex`.
  var applier: Applier<Machine>
  let keepsLogBehindSnapshot: Bool
  /// The directory of the store; nil if it has none.
  let folder: String?
  var history = StoredLogHistory()
  /// The request to join anew after a failover; nil if there is none, or the node has joined.
  var rejoin: RejoinFile?
  private(set) var replayCheck: ReplayDeterminismCheck?
  private(set) var traps: TrapJournal?
  /// The check that goes on while the log is replayed; nil unless the state is in memory, and comes from a directory.
  let memory: StartupMemoryCheck?

  /// Reads everything that a store holds. If the node has no identity yet, saves the new one immediately.
  ///
  /// - Throws: `StoreError` if the data can't be read, is inconsistent, or belongs to another node.
  init(
    _ store: consuming any LogStore & SnapshotStore, _ kind: StoreKind, blank: Applier<Machine>,
    address: String, newNode: NodeID, folder: String? = nil
  ) throws(StoreError) {
    var store = store
    self.kind = kind
    self.folder = folder
    var recovered: RecoveredState<Bytes>?
    if var sparing = store as? any PayloadSkippingLogStore {
      recovered = try sparing.recover(isSparing: true)
      store = sparing
    } else {
      recovered = try store.recover()
    }
    if let known = try store.identity() {
      if recovered != nil {
        guard known.cluster != nil else {
          throw .corrupt("the data directory has a Raft log, but no cluster id")
        }
      }
      // An initial member is a member even if it stopped before it learned of its cluster.
      var moved = known
      moved.address = address
      identity = moved
      if known.address != address { try store.setIdentity(identity) }
    } else {
      guard recovered == nil else {
        throw .corrupt("the data directory has a Raft log, but the node's identity record is missing")
      }
      identity = NodeIdentity(node: newNode, cluster: nil, address: address)
      try store.setIdentity(identity)
    }
    let check = folder.map { _ in
      StartupMemoryCheck(
        for: Machine.self, snapshotBytes: Int(clamping: recovered?.snapshot?.bytes ?? 0), then: recovered,
        after: recovered?.appliedIndex ?? .zero)
    }
    applier = try Self.applier(from: blank, &recovered, in: &store, check)
    memory = applier.keepsState ? nil : check
    let dataBytes = applier.dataBytes
    applier.state?.reclaimSpace(keeping: dataBytes)
    self.recovered = recovered
    keepsLogBehindSnapshot = store.keepsLogBehindSnapshot
    self.store = store
    guard let recovered else { return }
    let stored = ConsistencyCheckFileStorage(forHistoryIn: folder, of: identity.node, identity.cluster)?
      .record()
    history = StoredLogHistory(stored, continuedBy: recovered, in: store)
  }

  /// Throws if the node is a member of another site. The only member of a cluster may take a site if it has none, as after a
  /// restore.
  func confirm(site: String) throws(ReplicaOptionsError) {
    var latest = recovered?.baseConfiguration?.configuration
    for entry in recovered?.entries ?? [] {
      if case .configuration(let next) = entry.content, next.contains(identity.node) { latest = next }
    }
    guard let latest, let own = latest.member(identity.node), own.site != site,
      latest.members.count > 1 || own.site != Member.defaultSite
    else { return }
    throw ReplicaOptionsError(faults: [
      "this node is a member of the site '\(own.site)', and can't change to '\(site)': start it with --site \(own.site). "
        + "To move it, remove the member, and start a node with an empty directory"
    ])
  }

  /// Makes the replica record the commands that crash it, and report those that have.
  mutating func recordCrashes(in folder: String, isFirstProcess: Bool) throws(StoreError) {
    let applied = applier.last.index
    traps = try TrapJournal.open(
      in: folder, of: identity.node, isFirstProcess: isFirstProcess, applied: applied, machine: Machine.self)
    guard let log = recovered else { return }
    let waiting = (traps?.records ?? []).map(\.position).filter {
      FeatureLevel.canSkipCommands(at: log.configuration(at: $0.index)?.configuration.level ?? 0)
    }
    applier.witness = CrashingCommandRecorder(
      in: folder, applied: applied, end: log.base.index.advanced(by: log.entries.count), waiting: waiting
    ) { StandardError.write("raftnode: \($0)") }
  }

  /// Makes the replica record its outcomes in `files`, and compare those that they have, if the options ask for that.
  ///
  /// - Parameter program: A text that differs between two builds.
  mutating func checkReplay(
    in files: @autoclosure () -> (any ReplayCheckFile, any ReplayCheckFile)?,
    of program: @autoclosure () -> String,
    options: ReplicaOptions, accepting accepted: String? = nil, tell: @escaping (String) -> Void
  ) {
    guard options.isCustomMachine, options.checksReplay, let files = files() else { return }
    let check = ReplayDeterminismCheck(
      in: files, of: identity.node, continuing: recovered,
      build: MachineBuildFingerprint.of(Machine.self, in: program()),
      fileBytesMax: max(options.snapshotBytes, 1 << 20), accepting: accepted, tell: tell)
    replayCheck = check
    // The stored commit index lags by a write. Otherwise, the replica would be ready before it has compared its last outcomes.
    if let stored = recovered?.commitIndex { recovered?.commitIndex = max(stored, check.lastRecordedIndex) }
  }

  private static func applier(
    from blank: Applier<Machine>, _ recovered: inout RecoveredState<Bytes>?,
    in store: inout some LogStore & SnapshotStore, _ memory: StartupMemoryCheck?
  ) throws(StoreError) -> Applier<Machine> {
    try Applier.starting(from: blank, &recovered, in: &store, memory: memory)
  }
}

extension OpenedStore {
  /// Keeps a request to join anew, or ends it if the node has become a member.
  mutating func resume(_ request: RejoinFile?, in directory: String) {
    if recovered == nil { rejoin = request } else if request != nil { RejoinFile.remove(in: directory) }
  }

  /// Makes the node join as that request says.
  func addRejoin(to options: inout ReplicaOptions) {
    guard let rejoin else { return }
    options.predecessor = rejoin.predecessor
    options.joinAddresses += rejoin.addresses.filter { !options.joinAddresses.contains($0) }
  }
}
