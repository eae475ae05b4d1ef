import Logging
import RaftCore
import RaftKV
import RaftKVMachine
import RaftKVSupport
import RaftOperator
import RaftProcess
import RaftServer
import RaftTransport

/// Follows the file of `--provision`, has a ``ProvisionReconciler`` apply it, and reports what goes wrong.
actor Provisioner {
  static let hold = "the node has not applied the file of --provision yet"

  private var file: ProvisionFile
  private let reconciler: ProvisionReconciler
  private let replica: KeyValueReplica
  private let port: ClientPort
  private let logger: Logger
  /// Whether the cluster is open by a newer file, so that this node admits anonymous clients against its own.
  private var admitsAnonymous = false
  private var differences = ProvisionDifferenceReporter()
  private var note: String?
  /// Whether logins no longer have to satisfy the file too.
  private var acceptsStoredUsers = false
  /// The reason for each kind of problem, as it was last logged.
  private var faults: [ProblemKind: String] = [:]

  init(_ file: ProvisionFile, _ replica: KeyValueReplica, _ port: ClientPort, _ logger: Logger) {
    self.file = file
    reconciler = ProvisionReconciler(file, replica)
    self.replica = replica
    self.port = port
    self.logger = logger
  }

  /// Runs until the task is cancelled.
  func follow() async {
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
        await clear(.provisionPending)
      } catch let error as ReplicaError where error.reason == .stopping {
        // The next start applies the file.
      } catch {
        let reason = (error as? CommandError)?.text ?? "\(error)"
        await report(.provisionPending, "not applied yet: \(reason)", advice: Self.advice(after: error))
      }
      try? await Task.sleep(for: .seconds(1))
    }
  }

  /// Returns the fix for a failure to apply the file; nil if the cluster is only unavailable, which other problems explain.
  private static func advice(after error: any Error) -> String? {
    switch (error as? ReplicaError)?.reason {
    case .noLeader?, .notReady?, .deadline?, .leaderChanged?, .snapshot?, .busy?: nil
    case .notSupportedYet?:
      "Finish the rolling upgrade and remove --hold-level from all nodes, or remove the new declaration from the file."
    default: "Change the file or the cluster accordingly. The node tries again every second."
    }
  }

  /// Logs a fault if it is new. If it has advice, `status` shows it too.
  private func report(_ kind: ProblemKind, _ fault: String, advice: String?) async {
    guard !Task.isCancelled, faults.updateValue(fault, forKey: kind) != fault else { return }
    logger.warning("--provision: \(fault)")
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
    admitsAnonymous = false
    logWarnings()
    await reconciler.replaceFile(with: changed)
    replica.loop.async { [port, acceptsStoredUsers] in
      port.expectsUsers = changed.restrictsDefault
      if !acceptsStoredUsers { port.pendingUsers = changed.users }
    }
  }

  private func reconcile() async throws {
    let outcome: ProvisionReconciler.Outcome?
    do {
      outcome = try await reconciler.run(afterUsers: { await self.acceptStoredUsers() })
    } catch let error as ReplicaError where error.reason == .notSupportedYet {
      // The feature level rises only after a rolling upgrade, which waits for this node. Meanwhile, the stored credentials
      // must work. Otherwise, the upgrade would lock each changed user out of all nodes.
      acceptStoredUsers()
      replica.releaseReadiness(from: Self.hold)
      throw error
    }
    guard let outcome else { return }
    if admitsAnonymous != outcome.admitsAnonymous {
      admitsAnonymous.toggle()
      replica.loop.async { [port, expects = file.restrictsDefault && !admitsAnonymous] in
        port.expectsUsers = expects
      }
    }
    await report(outcome)
    // A rollback restarts one node after the other, and takes effect at the last. So a node with an older copy must serve too.
    acceptStoredUsers()
    replica.releaseReadiness(from: Self.hold)
  }

  private func report(_ outcome: ProvisionReconciler.Outcome) async {
    if let changed = outcome.changed {
      if !changed.isEmpty { logger.notice("--provision: changed \(ProvisionItemKey.text(of: changed))") }
      if !outcome.isHeld { logger.info("the cluster matches \(file.path)") }
      // A misspelled `user remove default` is valid, and removes nobody.
      if !file.users.isEmpty, outcome.isOpen {
        logger.warning(
          "--provision: anonymous clients still have all permissions; to require a login, declare 'user remove default'"
        )
      }
    }
    let finding = differences.finding(in: outcome, at: .now)
    if let finding, finding.isProblem {
      await report(.provisionDiffers, finding.what, advice: finding.advice)
    } else {
      await clear(.provisionDiffers)
    }
    let text = finding.flatMap { $0.isProblem ? nil : "\($0.what). \($0.advice)" }
    guard text != note else { return }
    note = text
    if let text { logger.info("--provision: \(text)") }
    let address = await replica.status().address
    replica.setNotes(text.map { ["--provision at \(address): \($0)"] } ?? [])
  }

  private func acceptStoredUsers() {
    guard !acceptsStoredUsers else { return }
    acceptsStoredUsers = true
    replica.loop.async { [port] in port.pendingUsers = [] }
  }

  /// Tells the cluster that this node has no file. Otherwise, the copy that it once had would block every rollback.
  static func withdrawCopy(from replica: KeyValueReplica) async {
    while !Task.isCancelled {
      if (try? await replica.ready()) != nil, (try? await replica.withdrawProvisionCopy()) == true { return }
      try? await Task.sleep(for: .seconds(1))
    }
  }
}
