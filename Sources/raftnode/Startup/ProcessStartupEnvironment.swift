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

/// The data directory, the backups and the log of a starting node, for one run of its replica.
///
/// `@unchecked Sendable`: the outcome and `continuesBackups` are confined to a queue, and the rest never changes.
final class ProcessStartupEnvironment: NodeStartupEnvironment, @unchecked Sendable {
  /// What the startup has done about the next run.
  enum Outcome {
    case unused
    case running
    case restored
    case failed(any Error)
  }

  private let plan: NodeLaunchConfiguration
  private let backups: PredecessorClusterBackups?
  /// Whether the schedule in a restored backup may go on by itself. A declared one takes its place, and may have another destination.
  ///
  /// Counter-example to going on from an earlier moment: the operator tries one, finds it too early, and restores again. That
  /// restore takes the backups of the first try, which lack the later writes.
  private let mayContinueBackups: Bool
  private var continuesBackups = false
  private let staging: RestoreStaging
  private let logger: Logger
  private var outcome = Outcome.unused
  private let outcomeQueue = DispatchQueue(label: "raftnode.restore")
  /// Writes files and lines of the log in order. Requests to a destination may hang, so each has a queue of its own.
  private let writes = DispatchQueue(label: "raftnode.startup")

  private var source: RestoreSource? { plan.settings.restoreSource }
  private var originPath: String { "\(staging.volume)/ORIGIN" }
  private var unlistedPath: String { "\(staging.volume)/UNLISTED" }
  private var firstNodePath: String { "\(staging.volume)/FIRST" }

  init(_ plan: NodeLaunchConfiguration, backups declared: ProvisionFile.Backups?, _ logger: Logger) {
    let settings = plan.settings
    (self.plan, self.logger, staging) = (plan, logger, RestoreStaging(volume: settings.volume.path))
    mayContinueBackups = declared == nil && settings.restoreSource?.isOpenEnded == true
    if case .scheduled(let destination, _, _, _)? = declared {
      backups = PredecessorClusterBackups(
        in: destination, named: settings.replica.backupName, ignoring: settings.ignoredCluster)
    } else {
      backups = nil
    }
  }

  /// Moves the files of a committed restore into place, and returns the decision for this start.
  func prepare(beside redisFiles: RedisFilesInVolume?) throws(StoreError) -> NodeStartup {
    var options = NodeStartup.Options(
      isDurable: plan.settings.store != .memory, peers: plan.peers.map(\.description))
    options.address = plan.address.description
    if source == nil, !plan.settings.startsEmpty { options.foreignData = redisFiles?.problem }
    options.awaitsMembers =
      plan.peers.isEmpty && plan.settings.replica.joinAddresses.isEmpty
      && plan.settings.replica.automation.bootstrapMilliseconds > 0
    options.destination = backups?.destination
    options.requiresListing = plan.settings.requiresBackupListing
    options.source = source.map { .init(name: $0.source, text: $0.text, isOpenEnded: $0.isOpenEnded) }
    var directory = NodeStartup.Directory()
    directory.isRestored = try staging.install()
    if options.isDurable {
      directory.origin = FileSystemCalls.text(of: originPath)
      directory.isUnlisted = access(unlistedPath, F_OK) == 0
      directory.firstNode = FileSystemCalls.text(of: firstNodePath).flatMap(FirstNodeRecord.init(text:))
      directory.hasMemberFile = access(plan.memberFile, F_OK) == 0
    }
    return NodeStartup(options, in: directory)
  }

  /// Removes the node's files if it has entered no cluster. Call this after the replica has stopped.
  func removeEmptyVolume() {
    writes.sync { VolumeSurvey(at: staging.volume)?.removeIfEmpty() }
    if staging.volume != plan.givenVolume { rmdir(staging.volume) }
  }

  /// Commits a restore. Call this after the replica has stopped.
  func finish() -> Outcome {
    let outcome = outcomeQueue.sync { self.outcome }
    guard case .restored = outcome else { return outcome }
    do { try writes.sync { try staging.commit() } } catch { return .failed(error) }
    let goesOn = outcomeQueue.sync { continuesBackups }
    let schedule =
      goesOn ? "goes on" : "is paused until raftnode backup now, unless --provision declares one"
    logger.notice("restored; starting with that data. A backup schedule in it \(schedule)")
    return .restored
  }

  func perform(_ step: NodeStartup.Step, answer: @escaping @Sendable (NodeStartup.Answer) -> Void) {
    func ask(_ work: @escaping @Sendable () -> NodeStartup.Answer) {
      DispatchQueue(label: "raftnode.destination").async { answer(work()) }
    }
    switch step {
    case .findObstacle: ask { [self] in .obstacle(list { try $0.obstacle(restoring: source) }) }
    case .findEarlierBackups(let id): ask { [self] in .earlierBackups(list { try $0.warning(for: id) }) }
    case .findSourceCluster: ask { [self] in .sourceCluster(try? source?.cluster()) }
    case .restore:
      outcomeQueue.sync { outcome = .running }
      writes.async { [self] in answer(makeDraft()) }
    case .restartRestored: outcomeQueue.sync { outcome = .restored }
    case .removeMemberFile: writes.async { [plan] in unlink(plan.memberFile) }
    // A node that has stopped serving must not end for a full disk, because its data is still to be saved.
    case .saveFirstNode(let record):
      writes.async { [self] in try? PrivateFile.replace(firstNodePath, with: record.text) }
    case .discardDraft: writes.async { [staging] in staging.discard() }
    case .finishRestore: writes.async { [staging] in staging.end() }
    // A full disk must not stop the node here, since these files only serve warnings.
    case .saveOrigin(let line): writes.async { [self] in try? PrivateFile.replace(originPath, with: line) }
    case .markUnlisted(true): writes.async { [self] in try? PrivateFile.replace(unlistedPath, with: "") }
    case .markUnlisted(false): writes.async { [self] in unlink(unlistedPath) }
    case .notice(let text): writes.async { [logger] in logger.notice("\(text)") }
    case .warning(let text): writes.async { [logger] in logger.warning("\(text)") }
    case .bootstrap, .stop, .admit, .yieldToClaim, .raise, .clear: break
    }
  }

  private func list(_ search: (PredecessorClusterBackups) throws -> Problem?) -> Result<
    Problem?, NodeStartup.ListingFailure
  > {
    Result { try backups.flatMap(search) }.mapError { NodeStartup.ListingFailure("\($0)") }
  }

  private func makeDraft() -> NodeStartup.Answer {
    do {
      try staging.begin()
      let goesOn = try source?.restore(
        into: staging.draft, at: plan.address.description, backingUpTo: backups?.destination,
        continuesBackups: mayContinueBackups)
      outcomeQueue.sync { (outcome, continuesBackups) = (.unused, goesOn == true) }
      return .restored
    } catch {
      staging.discard()
      outcomeQueue.sync { outcome = .failed(error) }
      return .restoreFailed
    }
  }
}
