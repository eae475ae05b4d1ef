import Logging
import RaftCore
import RaftKV
import RaftKVMachine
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
  private var lastFaults: [String] = []

  init(_ file: ProvisionFile, _ replica: KeyValueReplica, _ port: ClientPort, _ logger: Logger) {
    self.file = file
    self.replica = replica
    self.port = port
    self.logger = logger
  }

  /// Runs until the task is cancelled.
  func follow() async {
    while !Task.isCancelled {
      try? await replica.ready()
      var faults: [String] = []
      do { try await reload() } catch { faults.append("the changed file is ignored: \(error)") }
      do { try await applyIfDue() } catch let error as ReplicaError where error.reason == .stopping {
        // The next start applies the file.
      } catch {
        faults.append("not applied yet: \((error as? CommandError)?.text ?? "\(error)")")
      }
      guard !Task.isCancelled else { return }
      for fault in faults where !lastFaults.contains(fault) { logger.warning("--provision: \(fault)") }
      lastFaults = faults
      try? await Task.sleep(for: .seconds(1))
    }
  }

  private func reload() async throws {
    let changed = try await BlockingWork.run { [file] in
      file.isOutdated ? try ProvisionFile.read(file.path) : nil
    }
    guard let changed else { return }
    file = changed
    appliedTo = nil
    replica.loop.async { [port] in port.expectsUsers = changed.restrictsDefault }
  }

  private func applyIfDue() async throws {
    let cluster = await replica.status().clusterID
    if appliedTo != nil, cluster == appliedTo {
      // The node admits no client while the cluster is open against its file, so that change is undone.
      guard file.restrictsDefault, (try? await users(.stale))?.isOpen == true else { return }
    }
    do {
      while try await !applyUsers() {}
      try await applySettings()
      for change in file.backups?.changes(in: try await replica.backups()) ?? [] {
        try await propose(.backup(change))
      }
    } catch let error as ReplicaError where error.reason == .notSupportedYet {
      // The feature level rises only after a rolling upgrade, which waits for this node.
      replica.releaseReadiness(from: Self.hold)
      throw error
    }
    appliedTo = cluster
    replica.releaseReadiness(from: Self.hold)
    logger.info("the cluster matches \(file.path)")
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
    if !changes.isEmpty { try await propose(.set(changes)) }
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
