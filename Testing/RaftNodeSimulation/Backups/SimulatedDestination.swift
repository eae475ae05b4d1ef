import RaftBackup
import RaftCore

/// A place for backups.
final class SimulatedDestination {
  let place: String
  /// One directory for all hosts, or one for each.
  let folders: [InMemoryObjectStore]
  /// The objects as they were before something other than a node removed or damaged them.
  var lost: [String: Bytes] = [:]

  init(_ place: String, folders count: Int = 1) {
    (self.place, folders) = (place, (0..<count).map { _ in InMemoryObjectStore() })
  }
}

/// A passing fault of all destinations.
enum DestinationFault: Equatable {
  /// Each request takes up to this time.
  case slow(milliseconds: Int)
  /// The requests of some hosts fail.
  case away(from: [Int])
  /// Some requests fail, before or after their effect.
  case flaky
  case refusingDeletes
}

/// A destination as one process reaches it.
final class DestinationConnection: WholeObjectStore {
  let destination: SimulatedDestination
  let folder: InMemoryObjectStore
  private let workers: SimulatedBackupThreads
  private let stage: BackupRunContext

  init(to destination: SimulatedDestination, by workers: SimulatedBackupThreads, on stage: BackupRunContext) {
    (self.destination, self.workers, self.stage) = (destination, workers, stage)
    folder = destination.folders[workers.host % destination.folders.count]
  }

  func write(_ content: Bytes, as name: String) throws(BackupError) {
    try reach(isWriting: true)
    if stage.isWriteOnce, folder.objects[name] != nil {
      note("may not overwrite", name)
      throw BackupError("\(name) may not be overwritten", code: "AccessDenied", status: 403)
    }
    note("writes", name)
    if stage.expectsEndMarker, let backup = BackupName(name),
      !folder.names(below: backup.cluster).contains(where: { $0.hasSuffix(".end.log") })
    {
      stage.timeline.fail("a backup looks as if its log archive was lost: \(name)")
    }
    folder.write(content, as: name)
    try reply(to: .write)
  }

  func delete(_ name: String) throws(BackupError) {
    if !workers.hasEnded { stage.promises.checkDeletion(of: name, in: folder, of: destination) }
    try reach()
    guard stage.fault != .refusingDeletes else {
      throw BackupError("\(name) may not be deleted", code: "AccessDenied", status: 403)
    }
    note("deletes", name)
    folder.delete(name)
    try reply(to: BackupName(name) == nil ? .deletion : .rotation)
  }

  func object(_ name: String) throws(BackupError) -> Bytes? {
    try reach()
    return folder.object(name)
  }

  func names(below name: String) throws(BackupError) -> [String] {
    try reach()
    return folder.names(below: name)
  }

  private func note(_ action: String, _ name: String) {
    workers.note("\(action) \(destination.place)/\(name)")
  }

  /// Carries a request to the destination. One that has left arrives even if its process ends.
  private func reach(isWriting: Bool = false) throws(BackupError) {
    guard !workers.hasEnded else { throw BackupError("the process has ended") }
    switch stage.fault {
    case .slow(let milliseconds):
      workers.pause(milliseconds: stage.random.draw(1...milliseconds / (isWriting ? 1 : 8)))
    case .away(let hosts) where hosts.contains(workers.host): throw Self.broken
    case .flaky where stage.random.oneIn(8): throw Self.broken
    default: if isWriting { workers.pause(milliseconds: stage.random.draw(1...80)) }
    }
  }

  private func reply(to request: BackupCoverageCounter) throws(BackupError) {
    stage.count(request)
    if let ambush = stage.ambush, ambush.request == request, !workers.hasEnded {
      stage.ambush = nil
      stage.timeline.after(0) { [host = workers.host] in ambush.strike(host) }
      workers.pause(milliseconds: 1)
    }
    if stage.fault == .flaky, stage.random.oneIn(4) { throw Self.broken }
  }

  private static let broken = BackupError("the connection is broken", isPassing: true)
}
