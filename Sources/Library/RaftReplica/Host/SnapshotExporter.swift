import RaftCore
import RaftTransport

/// Decides when the state may be copied for a backup or an export, and passes the copies to ``ExportedSnapshotRegistry``.
final class SnapshotExporter {
  private let context: HostComponentContext
  private let shutdown: ReplicaShutdown
  private let held: ExportedSnapshotRegistry

  init(_ context: HostComponentContext, shutdown: ReplicaShutdown, held: ExportedSnapshotRegistry) {
    self.context = context
    self.shutdown = shutdown
    self.held = held
    held.whenStoreFails = { context.inputs?.fail($0) }
  }

  /// Whether the state may not be what the node's log leads to.
  var isStateInDoubt: Bool { context.running?.driver.isStateInDoubt ?? false }

  /// Takes a copy of the state and holds it.
  ///
  /// - Parameter isLabelled: Whether the copy begins with a ``SnapshotMachineHeader``.
  func hold(isLabelled: Bool = false, then handler: @escaping ExportedSnapshotRegistry.TakenHandler) {
    context.loop.preconditionOnLoop()
    guard !shutdown.isDraining, context.running != nil, !isStateInDoubt,
      let cluster = context.identity.cluster
    else {
      return handler(.failure(.notExecuted(shutdown.hasBegun ? .stopping : .notReady)))
    }
    // A copy stays until it is read, so it must leave room for the log and the node's own snapshots.
    guard context.withDriver({ $0.hasRoom(forCopies: 1) }) ?? true else {
      return handler(.failure(.notExecuted(.diskFull)))
    }
    let isMachineBusy = context.inputs?.isMachineBusy == true
    let isWhole = !isMachineBusy && context.running?.driver.freeApplier.isBetweenEntries == true
    guard isWhole || !isMachineBusy && context.running?.driver.isApplying != true else {
      context.inputs?.whenMachineIsFree { [self] in hold(isLabelled: isLabelled, then: handler) }
      return
    }
    guard isWhole, !held.isFull, let state = context.withDriver({ $0.frozenState() }) ?? nil else {
      return handler(.failure(.notExecuted(.busy)))
    }
    let label = isLabelled ? context.running?.driver.freeApplier.snapshotLabel.encoded() : nil
    held.hold(state, of: cluster, label: label, then: handler)
  }

  func read(_ id: UInt64, from offset: UInt64, then handler: @escaping ExportedSnapshotRegistry.ChunkHandler)
  {
    context.loop.preconditionOnLoop()
    guard !shutdown.isDraining else { return handler(.failure(.notExecuted(.stopping))) }
    guard !isStateInDoubt else { return handler(.failure(.notExecuted(.notReady))) }
    held.read(id, from: offset, then: handler)
  }

  func release(_ id: UInt64) { held.release(id) }

  func stop() { held.stop() }
}
