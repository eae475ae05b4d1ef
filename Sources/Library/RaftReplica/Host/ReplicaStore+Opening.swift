import Dispatch
import RaftCore
import RaftStore
import RaftSystem

extension ReplicaStore {
  private var kind: StoreKind {
    switch self {
    case .memory: .memory
    case .durable: .durable
    case .custom(let kind, _): kind
    }
  }

  private var directoryPath: String? {
    if case .durable(let options) = self { options.path } else { nil }
  }

  private var isSyncedDirectory: Bool {
    if case .durable(let options) = self { options.isSynced } else { false }
  }

  package static func openVolume<Machine: StateMachine>(
    _ options: VolumeOptions, for blank: Applier<Machine>
  ) throws(StoreError) -> DurableStore<RocksBackend> {
    var options = options
    (options.hasMachineFiles, options.conversionLevel) = (blank.traits.hasOwnFiles, FeatureLevel.lowestServed)
    let hasTables = blank.traits.storage == .tables
    if hasTables { options.isLogStore = !options.keepsTablesOnDisk || !Volume.isSupported }
    if options.isLogStore, VolumeSurvey(at: options.path)?.hasDatabase == true {
      try replaceDatabase(options, for: blank)
    }
    let keepsState = blank.traits.canKeepState && !options.isLogStore
    var store = try Volume.open(options, keepsState: keepsState)
    let isPacked = try store.isPacked()
    guard blank.traits.isOfProgram || !isPacked else {
      throw .failed("\(options.path) was restored for a custom state machine: start that program with it")
    }
    let isOfLogStore = try store.startsWithoutState() && (!blank.traits.isOfProgram || hasTables)
    if isPacked || isOfLogStore {
      try store.unpack { snapshot, store throws(StoreError) in
        let version = snapshot.configuration.configuration.machineVersion
        guard version <= Machine.version else {
          throw .tooNew(
            "\(options.path) was written by version \(version) of the state "
              + "machine, but this program runs version \(Machine.version)")
        }
        _ = try blank.loading(snapshot, from: &store)
      }
    }
    try store.expectState(in: options.path, progress: AppliedPositionRecord.lastEntry)
    return store
  }

  /// Converts the directory of a node with a database to the store `log`. After a crash, it goes on.
  ///
  /// It loads the new snapshot on trial, so that a database whose data doesn't fit into memory stays.
  private static func replaceDatabase<Machine>(_ options: VolumeOptions, for blank: Applier<Machine>)
    throws(StoreError)
  {
    var store = try Volume.open(options, keepsState: true)
    if try !store.startsWithoutState() {
      try store.expectState(in: options.path, progress: AppliedPositionRecord.lastEntry)
      var recovered = try store.recover(isSparing: true)
      var stored: Applier<Machine>? = try Applier.starting(from: blank, &recovered, in: &store)
      let last = stored?.last.index ?? .zero
      let configuration = recovered?.configuration(at: last)
      func check(_ bytes: Int) -> StartupMemoryCheck {
        StartupMemoryCheck(for: Machine.self, snapshotBytes: bytes, then: recovered, after: last)
      }
      try check(stored?.dataBytes ?? 0).expectChance()
      try store.pack { draft throws(StoreError) in
        // This closes the database before the trial, which its caches must not distort.
        guard let applier = stored.take(), last > .zero else { return nil }
        guard let configuration, let (frozen, view) = applier.frozen() else {
          throw applier.failure ?? .corrupt("the log in \(options.path) names no members")
        }
        return try frozen.write(to: draft, configuration, reading: view)
      } accept: { snapshot, packed throws(StoreError) in
        var (trial, memory) = (blank, check(Int(clamping: snapshot.bytes)))
        // The start that follows has the log to replay too, and must not be the one that is refused.
        memory.reservedBytes = memory.logBytes + 8 << 20
        try trial.restore(snapshot, from: packed, memory)
      }
    }
    try store.removeStates()
  }

  /// Makes the replica whose ID is `code` the only voter of a new cluster, and discards its recorded outcomes.
  ///
  /// Counter-example to staying in the old cluster: a member that had stopped cleanly returns with the old history.
  private static func acceptReplay(in directory: String, code: String, as node: NodeID, at address: String)
    throws
  {
    guard DiskReplayCheckFile.exist(in: directory),
      try Volume.open(VolumeOptions(path: directory)).identity()?.node.description == code
    else { return }
    let cluster = ClusterID(.random(in: 1 ... .max))
    _ = try ForcedQuorumRecovery.form(
      at: directory, NodeIdentity(node: node, cluster: cluster, address: address))
    // In the other order, a crash in between would leave a member of the old cluster that no longer notices the change.
    try DiskReplayCheckFile.remove(in: directory)
    StandardError.write(
      "raftnode: this replica accepts the new outcomes, and is the only voter of the new cluster \(cluster). "
        + "Start the others with empty directories")
  }

  /// Opens the store on a separate thread, so that nothing else has to wait.
  func open<Machine>(
    blank: Applier<Machine>, address: String, newNode: NodeID, options replica: ReplicaOptions
  ) async throws -> OpenedStore<Machine> {
    // The machine's commits may reach the disk at any time, and must never be ahead of the log there.
    guard !blank.traits.hasOwnFiles || isSyncedDirectory else {
      throw ReplicaOptionsError(faults: [
        "a DurableMachine needs the store .folder, or .durable with isSynced"
      ])
    }
    @Sendable func recover() throws -> OpenedStore<Machine> {
      var rejoin = try directoryPath.flatMap { try RejoinFile(in: $0) }
      if let directoryPath { try rejoin?.moveDataAside(in: directoryPath) }
      let machineFile = try MachineSchemaFile(
        in: self, for: replica.machineOutline, keepsState: blank.traits.isStored)
      if let directoryPath, let code = replica.acceptedReplay {
        try Self.acceptReplay(in: directoryPath, code: code, as: newNode, at: address)
      }
      let store: any LogStore & SnapshotStore =
        switch self {
        case .memory: MemoryLogStore()
        case .durable(let options): try Self.openVolume(options, for: blank)
        case .custom(_, let open): try open()
        }
      var opened = try OpenedStore(
        store, kind, blank: blank, address: address, newNode: newNode, folder: directoryPath)
      if let directoryPath {
        VolumeSurvey.removeRestoreMark(in: directoryPath)
        opened.resume(rejoin, in: directoryPath)
        try ClusterNameFile(in: directoryPath).claim(
          for: replica.clusterName, isMember: opened.recovered != nil)
      }
      try opened.confirm(site: replica.site)
      try machineFile?.claim(holding: opened.recovered)
      if let directoryPath {
        let isNew = opened.recovered == nil && opened.identity.node == newNode
        try opened.recordCrashes(in: directoryPath, isFirstProcess: isNew)
      }
      // Like the witness, it is no reason to refuse a directory on a full disk.
      opened.checkReplay(
        in: directoryPath.flatMap { try? DiskReplayCheckFile.pair(in: $0) },
        of: MachineBuildFingerprint.ofProcess,
        options: replica,
        accepting: getenv(ReplayDeterminismCheck.acceptingVariable).map { String(cString: $0) }
      ) { StandardError.write("raftnode: \($0)") }
      return opened
    }
    let box: NoncopyableBox<Result<OpenedStore<Machine>, any Error>> = await withCheckedContinuation {
      done in
      DispatchQueue(label: "raftnode.start").async {
        // Counter-example to keeping the store until this block ends: the thread waits for a processor while the
        // replica runs and stops, and the directory is still locked when `stop()` returns.
        let box = NoncopyableBox(Result { try recover() })
        done.resume(returning: box)
      }
    }
    guard let result = box.open() else { preconditionFailure("only this call opens the box") }
    do { return try result.get() } catch let error as StoreError {
      throw directoryPath.map(error.namingOwner(in:)) ?? error
    }
  }
}

extension RecoveredState {
  /// Returns the configuration that is in force at an index.
  func configuration(at index: LogIndex) -> IndexedConfiguration? {
    for entry in entries.reversed() where entry.id.index <= index {
      guard case .configuration(let configuration) = entry.content else { continue }
      return IndexedConfiguration(index: entry.id.index, configuration: configuration)
    }
    return baseConfiguration
  }
}
