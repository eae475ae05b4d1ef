import Logging
import RaftCore
import RaftKV
import RaftKVMachine
import RaftKVSupport
import RaftOperator
import RaftProcess
import RaftServer
import RaftTransport

/// Makes the cluster match the file of `--provision`, at startup and whenever the file changes.
///
/// It doesn't undo later changes by others. Otherwise, while a new file reaches one node after the other, they would
/// overwrite each other's values.
actor Provisioner {
  static let hold = "the node has not applied the file of --provision yet"

  private var file: ProvisionFile
  private let replica: KeyValueReplica
  private let port: ClientPort
  private let logger: Logger
  /// The cluster that has got the file. In-memory nodes can bootstrap another one while this process runs.
  private var appliedTo: ClusterID?
  /// Whether logins no longer have to satisfy the file too.
  private var acceptsStoredUsers = false
  /// The reason for each kind of problem, as it was last logged.
  private var faults: [ProblemKind: String] = [:]

  init(_ file: ProvisionFile, _ replica: KeyValueReplica, _ port: ClientPort, _ logger: Logger) {
    self.file = file
    self.replica = replica
    self.port = port
    self.logger = logger
  }

  /// Runs until the task is cancelled.
  func follow() async {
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
        try await applyIfDue()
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

  private func reload() async throws {
    let changed = try await BlockingWork.run { [file] in
      file.isOutdated ? try ProvisionFile.read(file.path) : nil
    }
    guard let changed else { return }
    file = changed
    appliedTo = nil
    replica.loop.async { [port, acceptsStoredUsers] in
      port.expectsUsers = changed.restrictsDefault
      if !acceptsStoredUsers { port.pendingUsers = changed.users }
    }
  }

  private func applyIfDue() async throws {
    let cluster = await replica.status().clusterID
    if appliedTo != nil, cluster == appliedTo {
      // The node admits no client while the cluster is open against its file, so that change is undone.
      guard file.restrictsDefault, (try? await users(.stale))?.isOpen == true else { return }
    }
    do {
      while try await !applyUsers() {}
      acceptStoredUsers()
      try await applySettings()
      for change in file.backups?.changes(in: try await replica.backups()) ?? [] {
        try await propose(.backup(change))
      }
    } catch let error as ReplicaError where error.reason == .notSupportedYet {
      // The feature level rises only after a rolling upgrade, which waits for this node. Meanwhile, the stored credentials
      // must work. Otherwise, the upgrade would lock each changed user out of all nodes.
      acceptStoredUsers()
      replica.releaseReadiness(from: Self.hold)
      throw error
    }
    appliedTo = cluster
    replica.releaseReadiness(from: Self.hold)
    logger.info("the cluster matches \(file.path)")
    // A misspelled `user remove default` is valid, and removes nobody.
    if !file.users.isEmpty, (try? await users(.stale))?.isOpen == true {
      logger.warning(
        "--provision: anonymous clients still have all permissions; to require a login, declare 'user remove default'"
      )
    }
  }

  private func acceptStoredUsers() {
    acceptsStoredUsers = true
    replica.loop.async { [port] in port.pendingUsers = [] }
  }

  private func users(_ consistency: ReadConsistency) async throws(ReplicaError) -> UserTable {
    guard case .users(let users) = try await replica.read(.users, consistency) else {
      throw .unknown(.unreadable)
    }
    return users
  }

  /// Changes all users in one entry. Returns false if another node has changed one of them first.
  private func applyUsers() async throws -> Bool {
    let current = try await users(.linearizable)
    let changes = try await BlockingWork.run { [file] in
      try file.users.compactMap { try $0.change(in: current) }
    }
    if !changes.isEmpty, case .changed = try await propose(.users(changes)) { return false }
    return true
  }

  private func applySettings() async throws {
    guard case .figures(let figures) = try await replica.read(.figures, .linearizable) else {
      throw ReplicaError.unknown(.unreadable)
    }
    let changes = file.settings.filter {
      !figures.settings.isSet($0.setting) || figures.settings[$0.setting] != $0.number
    }
    let own = file.namespaceSettings.filter {
      figures.record(of: $0.namespace)?.settings[$0.setting] != $0.number
    }
    // Protections begin before the cluster's settings change, and end after that. Otherwise, keys could be evicted in between.
    let (added, removed) = (own.filter { $0.number != nil }, own.filter { $0.number == nil })
    if !added.isEmpty { try await propose(.configure(changes.isEmpty ? own : added)) }
    if !changes.isEmpty { try await propose(.set(changes)) }
    if !removed.isEmpty, added.isEmpty || !changes.isEmpty { try await propose(.configure(removed)) }
  }

  @discardableResult
  private func propose(_ command: KeyValueCommand) async throws -> KeyValueOutcome {
    let outcome = try await replica.propose(.by(.keyHolder, command))
    if case .replies(let replies) = outcome, case .error(let text)? = replies.first {
      throw CommandError(text)
    }
    return outcome
  }
}
