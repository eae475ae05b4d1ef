import Dispatch
import Logging
import RaftCore
import RaftKV
import RaftOperator
import RaftProcess
import RaftProvisioning
import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// Assembles a node, runs it until it stops, and logs which store it uses.
struct Launcher {
  private let plan: NodeLaunchConfiguration
  private let settings: NodeSettings
  private let logger: Logger
  private let memory = MemoryLimit()

  init(_ plan: NodeLaunchConfiguration) {
    (self.plan, settings) = (plan, plan.settings)
    logger = Logger(label: "raftnode") { [level = plan.settings.logLevel] _ in LineLogHandler(level: level) }
  }

  /// Returns when the node has stopped.
  func run() async -> ExitStatus {
    // This comes first, so that a signal during startup can't kill a half-started process.
    let signals = ProcessSignals()
    while true {
      let status = await run(until: signals)
      // `raftnode site rejoin` stops the replica, whose next start moves its data aside.
      guard status == .success, !signals.isStopping,
        (try? RejoinFile(in: settings.volume.path))?.isPending == true
      else { return status }
    }
  }

  private func run(until signals: ProcessSignals) async -> ExitStatus {
    let (status, environment) = await runReplica(until: signals.stream())
    switch environment?.finish() ?? .unused {
    case .unused:
      // Up to 0.9, the default store is `memory`, and such a node refuses a directory with a volume.
      if status == .tooOld, !settings.isStoreChosen { environment?.removeEmptyVolume() }
      return status
    // A signal that was meant for the empty replica must also stop the restored one.
    case .restored: return await runReplica(until: signals.stream()).status
    // `_exit` skips the cleanup of the database library, which the restoring thread still uses.
    case .running: _exit(status.rawValue)
    case .failed(let error):
      StandardError.write("raftnode: --restore-from: \(error)")
      return RestoreSource.status(after: error)
    }
  }

  private func runReplica(until signals: AsyncStream<Int32>) async
    -> (status: ExitStatus, environment: ProcessStartupEnvironment?)
  {
    do {
      logResolverWarnings()
      let security = try settings.security.map { files throws(UsageError) in
        try CertificateFileWatcher(files, of: plan.address, alsoNamed: settings.certificateNames, logger) {
          [settings] in
          TransportSecurity(
            $0, plainClients: settings.plainClients, allowsPlainNodes: settings.allowsPlainPeers)
        }
      }
      let provision = try settings.provision.map(ProvisionFile.read)
      let port = try clientPort(expecting: provision)
      let environment = ProcessStartupEnvironment(plan, backups: provision?.backups, logger)
      let startup = try environment.prepare(beside: redisFiles)
      let replica = try await start(security?.first, port, startup)
      replica.loop.async { port.followUsers(of: replica) }
      let runner = NodeStartupRunner(startup, of: replica, in: environment)
      let provisioning = Task {
        guard let provision else { return await Provisioner.withdrawCopy(from: replica) }
        await Provisioner(provision, replica, port, logger).follow()
      }
      defer { provisioning.cancel() }
      let clock = ExpiryClock(of: replica)
      let backups = BackupRunner(of: replica) { [logger] line, isFailure in
        logger.log(level: isFailure ? .warning : .info, "\(line)")
      }
      defer { withExtendedLifetime((runner, clock, backups)) {} }
      let place = "\(plan.listen)\(plan.listen == plan.address ? "" : ", and is reached at \(plan.address)")"
      let id = await replica.status().id
      logger.info("node \(id) listens at \(place)")
      for listener in settings.replica.transport.listeners {
        logger.info("\(listener.kind.option) listens at \(listener.address)")
      }
      tellOfStore()
      rememberDefaultVolume()
      logger.info("the memory limit is \(memory.bytes >> 20) MiB, from \(memory.source.words)")
      if let warning = ThreadCheck(store: settings.store.kind).warning { logger.warning("\(warning)") }
      warnOfFewFiles()
      tellOfMissingJoin()
      if security == nil { DispatchQueue.global().async { warnOfPublicAddress() } }
      let seeding = Task { await settings.firstSettings.follow(replica, logger) }
      let looks = replica.loop.run {
        [MemoryReleasePolicy.follow(replica), LastingProblemLogger.follow(replica, logger)]
      }
      defer { withExtendedLifetime(looks) { seeding.cancel() } }
      let status = await ReplicaService(
        replica, leavesOnStop: settings.leavesOnStop, security: security, logger
      ).run(at: place, until: signals)
      return (status, environment)
    } catch {
      let (reason, status) = explanation(of: error)
      StandardError.write("raftnode: \(reason)")
      return (status, nil)
    }
  }

  /// Checks the files that the options name, without changing any.
  func checkFiles() throws(UsageError) {
    for warning in try settings.provision.map(ProvisionFile.read)?.warnings ?? [] {
      StandardError.write("raftnode: \(warning)")
    }
    guard let files = settings.security else { return }
    _ = try CertificateFileWatcher(files, of: plan.address, alsoNamed: settings.certificateNames, logger) {
      TransportSecurity($0)
    }
  }

  /// Most names in `--other-peers` belong to nodes that may never exist, so their absence is no reason for a warning.
  private func logResolverWarnings() {
    let unknownName = String(cString: gai_strerror(EAI_NONAME))
    let expected = settings.replica.automation.otherPeers.compactMap { try? Endpoint($0).host }
      .filter { host in !plan.peers.contains { $0.host == host } }
      .map { "\(TransportError.cannotResolve(host: $0, reason: unknownName))" }
    ResolverWarningSink.send { [logger] text in
      DispatchQueue.global().async {
        logger.log(level: expected.contains(text) ? .debug : .warning, "\(text)")
      }
    }
  }

  private func warnOfFewFiles() {
    let files = OpenFileQuotas.claim()
    guard files.limit < 1_024 else { return }
    logger.warning(
      """
      the limit of \(files.limit) open files leaves room for \(files.connections) connections, including those of peers; \
      raise it with ulimit -n or LimitNOFILE
      """)
  }

  private func clientPort(expecting provision: ProvisionFile?) throws -> ClientPort {
    let port = try ClientPort(settings.clients, process: { .current })
    port.masterName = settings.masterName
    if settings.announcesOwnSite { port.announceOwnSite() }
    if settings.showsKeysToAll { port.showKeysToAll() }
    if let provision {
      port.expectsUsers = provision.restrictsDefault
      port.pendingUsers = provision.users
      port.holdsData = true
    }
    return port
  }

  private func start(
    _ security: TransportSecurity?, _ port: ClientPort, _ startup: NodeStartup
  ) async throws
    -> KeyValueReplica
  {
    var options = settings.replica
    options.sharedOptions = settings.sharedOptions
    (options.memoryLimit, options.memoryLimitSource) = (memory.bytes, memory.source.rawValue)
    startup.configure(&options)
    // The second file outlasts the first. Without it, a cluster that had users in memory could start again without them.
    if access(plan.memberFile, F_OK) == 0 || access("\(plan.memberFile).login", F_OK) == 0 {
      options.formerMemberFile = plan.memberFile
    }
    if settings.provision != nil { options.readinessHolds.append(Provisioner.hold) }
    return try await Replica.start(
      KeyValueMachine(), at: plan.address.description, listeningAt: plan.listen.description,
      peers: plan.peers.map(\.description), store: store, options: options, security: security,
      clients: port.accept)
  }

  private var store: ReplicaStore {
    guard settings.store != .memory else { return .memory(hint: plan.memberFile) }
    var volume = settings.volume
    if settings.store == .log { volume.foreignNames = redisFiles?.names ?? [] }
    return .durable(volume)
  }

  private func explanation(of error: any Error) -> (String, ExitStatus) {
    let volume = "--volume \(settings.volume.path)"
    if let error = error as? TransportError,
      let reason = settings.replica.transport.listeners.compactMap({
        $0.explanation(of: error, mainHost: plan.listen.host)
      }).first
    {
      return (reason, .unavailable)
    }
    return switch error {
    case let error as TransportError:
      ("\(plan.listen == plan.address ? "--ip" : "--listen"): \(error)", .unavailable)
    case let error as OutdatedPeerError: ("\(error)", .tooOld)
    case StoreError.tooNew(let reason):
      ("\(volume): \(reason). Install the version that the other nodes run; nothing was changed", .tooOld)
    case let error as StoreError: ("\(volume): \(explanation(ofStoreError: error))", .storeFailed)
    default: ("\(error)", .usage)
    }
  }

  /// Warns if the address is public. Resolving a host name can take a while.
  private func warnOfPublicAddress() {
    guard plan.listen.isPublic || plan.address.isPublic else { return }
    logger.warning(
      """
      this node has no key, and its address is public: anyone who can reach it can pose as another node. Create a key with \
      raftnode key new FILE, and start all nodes with --key FILE
      """)
  }

  /// A failure doesn't stop the node, because many containers have no home directory.
  private func rememberDefaultVolume() {
    guard settings.store != .memory else { return }
    do { try DefaultVolumeRecord(of: plan)?.save() } catch {
      logger.notice(
        "without --volume, this node would start empty in another working directory, because it can't record its own: \(error)"
      )
    }
  }

  private func tellOfMissingJoin() {
    guard settings.replica.site != Member.defaultSite, settings.replica.joinAddresses.isEmpty else { return }
    logger.notice(
      "--site without --join: with an empty directory, this node starts a new cluster. A standby needs --join ADDRESSES"
    )
  }

  private var redisFiles: RedisFilesInVolume? { RedisFilesInVolume(plan.givenVolume, node: plan.address) }

  private func explanation(ofStoreError error: StoreError) -> String {
    let volume = VolumeSurvey(at: settings.volume.path)
    // The store `log` shares its directory only with the data files of Redis, not with its other ones.
    if settings.volume.path == plan.givenVolume, volume == nil, let refusal = redisFiles?.refusal {
      return refusal
    }
    let error = error.namingOwner(in: settings.volume.path)
    // The directory of another user may have data, although it looks empty.
    guard !settings.isStoreChosen, volume?.isEmpty != false, !error.namesOwner else { return "\(error)" }
    return
      "\(error). For a cache that needs no directory, and loses its data when it stops, add --store memory"
  }

  private func tellOfStore() {
    if settings.startsEmpty, let warning = redisFiles?.warning {
      logger.warning("--volume \(plan.givenVolume): \(warning)")
    }
    if settings.store == .database, let warning = RocksVersion(inVolume: settings.volume.path)?.warning {
      logger.warning("\(warning)")
    }
    let place = "\(settings.store.rawValue) store in \(settings.volume.path)"
    switch (settings.store, settings.volume.isSynced) {
    case (.memory, _):
      logger.notice(
        """
        memory store: a node that stops loses its data, and receives it again from the others when it restarts; \
        if half of the nodes are down at the same time, data is lost
        """)
    case (_, true): logger.info("\(place)")
    case (_, false):
      logger.warning("\(place) WITHOUT SYNC: if the machine crashes, acknowledged writes may be lost")
    }
  }
}
