import RaftServer
import ServiceLifecycle

/// The error of a replica that stopped by itself while it ran as a service.
public struct ReplicaFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// The event that ended the replica: its store failed, its code is too old for the cluster, or it was removed.
  public let event: ReplicaEvent

  /// A description for logs.
  public var description: String { event.description }
}

extension Replica: Service {
  /// Keeps the replica running until a graceful shutdown or a cancellation. Then it transfers leadership, waits at
  /// most half a second for pending requests, and stops.
  ///
  /// List the replica before the services that use it, so that it is the last to shut down.
  ///
  /// - Throws: ``ReplicaFailure`` if the replica can't go on.
  public func run() async throws {
    let events = recentAndNewEvents()
    let failure = await cancelWhenGracefulShutdown { () -> ReplicaEvent? in
      for await event in events {
        switch event {
        case .storeFailed, .tooOld, .removed: return event
        default: break
        }
      }
      return nil
    }
    await stop(timeout: .milliseconds(500))
    if let failure { throw ReplicaFailure(event: failure) }
  }
}

extension LeaderWorker: Service {
  /// Runs the work whenever the replica leads, until a graceful shutdown or a cancellation.
  public func run() async throws {
    try await cancelWhenGracefulShutdown {
      try await work()
      // The replica has stopped. If the worker returned first, the group would report that instead of the cause.
      try? await gracefulShutdown()
    }
  }
}

extension ReplicaClient: Service {
  /// Keeps the client open until a graceful shutdown or a cancellation, and then closes it. List it before the services that
  /// use it.
  public func run() async {
    try? await gracefulShutdown()
    await close()
  }
}
