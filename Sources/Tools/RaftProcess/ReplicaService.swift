import Logging
import RaftLogging
import RaftReplica
import RaftSystem
import RaftTransport

/// Runs a replica as a service. It logs the replica's events, notifies the service manager, and shuts the
/// replica down on a signal.
package struct ReplicaService<Machine: StateMachine>: Sendable {
  private let replica: Replica<Machine>
  private let leavesOnStop: Bool
  private let security: CertificateFileWatcher?
  private let logger: Logger

  /// - Parameters:
  ///   - leavesOnStop: Whether the replica leaves its cluster when it is stopped.
  ///   - security: Reloads the certificates of the replica; nil if it has none.
  package init(
    _ replica: Replica<Machine>, leavesOnStop: Bool, security: CertificateFileWatcher?, _ logger: Logger
  ) {
    (self.replica, self.leavesOnStop) = (replica, leavesOnStop)
    (self.security, self.logger) = (security, logger)
  }

  /// Follows the replica, and returns when it has stopped.
  ///
  /// - Parameter place: The address at which the replica listens, for the service manager.
  package func run(at place: String, until signals: AsyncStream<Int32>) async -> ExitStatus {
    // The node is ready even without a leader. Otherwise, the first of three machines would wait for the
    // others, and appear to hang.
    ServiceManagerNotifier.tell([("READY", "1"), ("STATUS", "listens at \(place)")])
    let watching = Task { await security?.follow { await replica.offer($0) } }
    let stopping = Task { await stop(on: signals) }
    Task { await logger.follow(replica.checkNotices) }
    Task { await logger.follow(replica.notableLines) }
    defer {
      watching.cancel()
      stopping.cancel()
    }
    return await follow()
  }

  /// Shuts the node down cleanly on the first signal, and at once on the second.
  private func stop(on signals: AsyncStream<Int32>) async {
    var isStopping = false
    for await number in signals {
      guard number != SIGHUP else {
        if let security {
          logger.info("reloading the certificate and key files on SIGHUP")
          Task { await security.look { await replica.offer($0) } }
        } else {
          logger.notice("SIGHUP changes nothing: options are read only when the node starts")
        }
        continue
      }
      logger.info("stopping on \(ProcessSignals.name(of: number))")
      // `_exit` skips all cleanup, because other threads still use what it would release.
      guard !isStopping else { _exit(128 + number) }
      isStopping = true
      ServiceManagerNotifier.tell([("STOPPING", "1")])
      let extending = Task { await extendStopTimeout() }
      replica.whenSafeToStop {
        extending.cancel()
        Task {
          if leavesOnStop { await replica.leave() } else { await replica.stop() }
        }
      }
    }
  }

  /// Postpones the service manager's SIGKILL during a safe stop, until the task is cancelled. Each extension is short,
  /// and follows an answer of the event loop, so a node that hangs is still killed.
  private func extendStopTimeout() async {
    while (try? await Task.sleep(for: .milliseconds(500))) != nil {
      let wait = await replica.status().problems.first { $0.kind == .stopWaits }
      ServiceManagerNotifier.tell([
        ServiceManagerNotifier.timeoutExtension, ("STATUS", wait?.what ?? "stopping"),
      ])
    }
  }

  /// Logs events until the last one.
  private func follow() async -> ExitStatus {
    var status = ExitStatus.success
    var log = ReplicaEventLogger()
    for await event in replica.events {
      if let text = ServiceManagerNotifier.status(after: event) {
        ServiceManagerNotifier.tell([("STATUS", text)])
      }
      if case .removed = event {
        // The reason for the exit is printed at every log level.
        if status == .success { StandardError.write("raftnode: \(event)") }
        status = .removed
        Task { await replica.stop() }
        continue
      }
      if case .storeFailed = event { status = .storeFailed }
      if case .tooOld = event {
        StandardError.write("raftnode: \(event)")
        status = .tooOld
      }
      if case .leaveFailed = event { status = .refused }
      for line in log.lines(for: event, at: replica.loop.milliseconds) {
        logger.log(level: line.level, "\(line.message)")
      }
    }
    return status
  }
}
