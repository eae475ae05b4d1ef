import Logging
import RaftCore
import RaftKVClient
import RaftKVMachine
import RaftKVSupport
import RaftProcess
import RaftServer
import RaftTransport

/// Follows the file of `--provision`, has a ``ProvisionReconciler`` apply it, and reports what goes wrong.
package actor Provisioner {
  package static let hold = "the node has not applied the file of --provision yet"
  private static let levelAdvice =
    "Finish the rolling upgrade and remove --hold-level from all nodes, or remove the new declaration from the file."
  private static let waitingAdvice =
    "Wait: each new or changed password takes a few tenths of a second. A starting node serves no data until then."

  private var file: ProvisionFile
  private let reconciler: ProvisionReconciler
  private let replica: KeyValueReplica
  private let port: any ProvisioningPortAccess
  private let logger: Logger
  /// Whether the cluster is open by a newer file, so that this node admits anonymous clients against its own.
  private var admitsAnonymous = false
  private var differences = ProvisionDifferenceReporter()
  private var note: String?
  /// Whether logins no longer have to satisfy the file's rules too.
  private var acceptsStoredUsers = false
  /// The number of users whose passwords the node checks at each login.
  private var uncheckedCount = 0
  /// The ID of the cluster whose data the node serves.
  private var servedCluster: String?
  /// Whether no run has come to an end since the file was read.
  private var isPending = true
  /// Whether the file was applied, and the log has yet to say that the cluster matches it.
  private var isMatchUnlogged = false
  /// The reason for each kind of problem, as it was last logged.
  private var faults: [ProblemKind: String] = [:]

  package init(
    _ file: ProvisionFile, _ replica: KeyValueReplica, _ port: any ProvisioningPortAccess, _ logger: Logger
  ) {
    self.file = file
    reconciler = ProvisionReconciler(file, replica)
    self.replica = replica
    self.port = port
    self.logger = logger
  }

  /// Runs until the task is cancelled.
  package func follow() async {
    logWarnings()
    while !Task.isCancelled {
      do {
        try await reload()
        await clear(.provisionInvalid)
      } catch {
        await report(
          .provisionInvalid, "the changed file is ignored: \(error)",
          advice:
            "Correct the file before the node restarts, or it won't start. The node reads it every second.")
      }
      // The wait is short, because a corrected password must take effect without a leader too.
      do throws(ReplicaError) {
        try await replica.ready(timeout: .seconds(1))
      } catch {
        if error.reason == .deadline { continue }
      }
      do {
        try await reconcile()
        // Nothing else waits for the passwords, so they need no pause.
        if try await checkPasswords() { continue }
      } catch let error as ReplicaError where error.reason == .stopping {
        // The next start applies the file.
      } catch {
        let reason = (error as? CommandError)?.text ?? "\(error)"
        await report(.provisionPending, "not applied yet: \(reason)", advice: advice(after: error))
      }
      try? await Task.sleep(for: .seconds(1))
    }
  }

  /// Returns the fix for a failure to apply the file; nil if it's applied, and the cluster is only unavailable.
  private func advice(after error: any Error) -> String? {
    switch (error as? ReplicaError)?.reason {
    case .noLeader?, .notReady?, .deadline?, .leaderChanged?, .snapshot?, .busy?:
      isPending ? "The node tries again every second." : nil
    case .notSupportedYet?: Self.levelAdvice
    default: "Change the file or the cluster accordingly. The node tries again every second."
    }
  }

  /// Logs a fault if it is new. If it has advice, `status` shows it too.
  private func report(_ kind: ProblemKind, _ fault: String, advice: String?, logs: Bool = true) async {
    guard !Task.isCancelled, faults.updateValue(fault, forKey: kind) != fault else { return }
    if logs { logger.warning("--provision: \(fault)") }
    let address = await replica.status().address
    // The fault may quote a long line, and the members exchange their problems every second.
    let reason = fault.prefix(500)
    let what = "--provision at \(address): \(reason)\(reason.last == "." ? "" : ".")"
    replica.raise(Problem(kind, at: address, what, advice: advice ?? ""), for: advice == nil ? 0 : nil)
  }

  private func clear(_ kind: ProblemKind) async {
    guard faults.removeValue(forKey: kind) != nil else { return }
    let address = await replica.status().address
    replica.raise(Problem(kind, at: address, ""), for: 0)
  }

  private func logWarnings() { for warning in file.warnings { logger.warning("--provision: \(warning)") } }

  private func reload() async throws {
    let changed = try await BlockingWork.run { [file] in
      file.isOutdated ? try ProvisionFile.read(file.path) : nil
    }
    guard let changed else { return }
    // A file that is being written may end within a password, or before the rules that restrict a user.
    try await Task.sleep(for: .milliseconds(200))
    guard try await BlockingWork.run({ !changed.isOutdated }) else { return }
    file = changed
    (admitsAnonymous, isPending) = (false, true)
    logWarnings()
    await reconciler.replaceFile(with: changed)
    replica.loop.async { [port, acceptsStoredUsers] in
      port.expectsUsers = changed.restrictsDefault
      if !acceptsStoredUsers { port.pendingUsers = changed.users }
    }
  }

  /// Compares some of the passwords that the start has left out, and applies those that differ. Returns false if none were left.
  private func checkPasswords() async throws -> Bool {
    guard uncheckedCount > 0 else { return false }
    let awaited = replica.loop.run { [port] in port.awaitedUsers }
    guard try await reconciler.checkPasswords(first: awaited) else { return false }
    try await reconcile()
    return true
  }

  private func reconcile() async throws {
    let cluster = await replica.provisionedNode().cluster
    // In-memory nodes can bootstrap another cluster, which starts without the declared limits.
    if let served = servedCluster, served != cluster {
      (servedCluster, isPending) = (nil, true)
      replica.loop.async { [port] in port.holdsData = true }
    }
    if isPending, faults[.provisionPending] == nil {
      await report(.provisionPending, "not applied yet", advice: Self.waitingAdvice, logs: false)
    }
    let outcome: ProvisionReconciler.Outcome?
    do {
      outcome = try await reconciler.run(afterUsers: { await self.acceptStoredUsers() })
    } catch let error as ReplicaError where error.reason == .notSupportedYet {
      // The feature level rises only after a rolling upgrade, which waits for this node. Meanwhile, the stored credentials
      // must work. Otherwise, the upgrade would lock each changed user out of all nodes.
      await report(.provisionPending, "not applied yet: \(error)", advice: Self.levelAdvice)
      return await serve(cluster)
    }
    guard let outcome else { return }
    if admitsAnonymous != outcome.admitsAnonymous {
      admitsAnonymous.toggle()
      replica.loop.async { [port, expects = file.restrictsDefault && !admitsAnonymous] in
        port.expectsUsers = expects
      }
    }
    await report(outcome, unchecked: reconciler.uncheckedUsers.count)
    // A rollback restarts one node after the other, and takes effect at the last. So a node with an older copy must serve too.
    await serve(cluster)
  }

  private func serve(_ cluster: String) async {
    await acceptStoredUsers()
    isPending = false
    guard servedCluster != cluster else { return }
    servedCluster = cluster
    replica.releaseReadiness(from: Self.hold)
    replica.loop.async { [port] in port.holdsData = false }
  }

  private func report(_ outcome: ProvisionReconciler.Outcome, unchecked: Int) async {
    await clear(.provisionPending)
    if let changed = outcome.changed {
      if !changed.isEmpty { logger.notice("--provision: changed \(ProvisionItemKey.text(of: changed))") }
      isMatchUnlogged = true
      // A misspelled `user remove default` is valid, and removes nobody.
      if !file.users.isEmpty, outcome.isOpen {
        logger.warning(
          "--provision: clients on loopback and in --trust still need no login; to require one, declare 'user remove default'"
        )
      }
    }
    if isMatchUnlogged, !outcome.isHeld, unchecked == 0 {
      isMatchUnlogged = false
      logger.info("the cluster matches \(file.path)")
    }
    let finding = differences.finding(in: outcome, at: .now)
    if let finding, finding.isProblem {
      await report(.provisionDiffers, finding.what, advice: finding.advice)
    } else {
      await clear(.provisionDiffers)
    }
    let checking = "it is still comparing the declared passwords, and checks those of each login first."
    let text =
      finding.flatMap { $0.isProblem ? nil : "\($0.what). \($0.advice)" } ?? (unchecked > 0 ? checking : nil)
    guard text != note else { return }
    note = text
    if let text { logger.info("--provision: \(text)") }
    let address = await replica.status().address
    replica.setNotes(text.map { ["--provision at \(address): \($0)"] } ?? [])
  }

  /// Lets the stored users decide logins, except for the passwords that aren't compared yet.
  private func acceptStoredUsers() async {
    let unchecked = await reconciler.uncheckedUsers
    guard !acceptsStoredUsers || uncheckedCount != unchecked.count else { return }
    (acceptsStoredUsers, uncheckedCount) = (true, unchecked.count)
    replica.loop.async { [port] in port.expectPasswords(of: unchecked) }
  }

  /// Tells the cluster that this node has no file. Otherwise, the copy that it once had would block every rollback.
  package static func withdrawCopy(from replica: KeyValueReplica) async {
    while !Task.isCancelled {
      if (try? await replica.ready()) != nil, (try? await replica.withdrawProvisionCopy()) == true { return }
      try? await Task.sleep(for: .seconds(1))
    }
  }
}
