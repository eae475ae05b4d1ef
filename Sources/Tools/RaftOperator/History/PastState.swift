import RaftBackup
import RaftCore
import RaftKV
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText

/// A snapshot file or a backup, with the part of the stored log that brings it to a moment.
package struct PastState {
  package let copy: FetchedBackup
  let replay: LogReplay?
  private let source: String

  /// Downloads the backup that a moment needs. Remove ``copy`` afterwards.
  package init(_ source: String, at moment: MomentOptions, beside volume: String?) throws {
    guard let point = try moment.point() else {
      try self.init(source, replay: nil, beside: volume)
      return
    }
    let log = try Self.reading(source) { try Self.log(at: source) }
    let replay = try Self.reading(source) { try LogReplay(log, to: point) }
    try self.init(source, replay: replay, beside: volume)
  }

  init(_ source: String, replay: LogReplay?, beside volume: String?) throws {
    (self.source, self.replay) = (source, replay)
    copy = try FetchedBackup(replay.map { "\(source)/\($0.base.name)" } ?? source, beside: volume)
  }

  static func log(at place: String) throws -> StoredLog {
    guard place.contains("://"), case let address = try BackupAddress(place), address.splitName == nil else {
      throw UsageError(
        "\(place) has no log; name the place of a schedule: s3://BUCKET/PREFIX or file:///FOLDER")
    }
    return try StoredLog(at: address)
  }

  /// Gives the errors of a place their exit status.
  static func reading<Value>(_ place: String, _ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as BackupError { throw NodeError(error, at: place) }
  }

  /// Lends the snapshot, which replays the log when it is loaded.
  func withSnapshot<Value>(showsProgress: Bool = true, _ body: (SavedSnapshot) throws -> Value) throws
    -> Value
  {
    var saved = try SavedSnapshot(file: copy.file)
    let line = ProgressLine(isLogged: true)
    defer { line.end() }
    saved.replay = replay
    if showsProgress { replay?.progress = { line.tell("replaying: \(CalendarTime.text(milliseconds: $0))") } }
    do { return try body(saved) } catch {
      if let failure = replay?.failure, failure.code != StoredLog.gapCode {
        throw NodeError(failure, at: source)
      }
      guard let error = error as? StoreError else { throw error }
      if case .failed = error { throw VolumeRefusal.failed("\(error)") }
      throw VolumeRefusal.unfit("\(error)")
    }
  }

  /// Rebuilds the keys in a temporary folder, because they may not fit into memory.
  package func examine(
    observe: SavedSnapshot.Observer<KeyValueMachine>?, _ body: (KeyValueMachine) throws -> Void
  )
    throws
  {
    let folder = FetchedBackup.path(beside: nil)
    defer { VolumeFolder.removeTree(folder) }
    // The history keeps all changes of the latest command, and no others.
    let history = ChangeHistory(bytesMax: 0, eventsMax: observe == nil ? 0 : .max)
    try withSnapshot(showsProgress: observe == nil) { saved in
      guard saved.label == nil else {
        throw VolumeRefusal.unfit(
          "\(source) is of a program's own machine, whose data only that program can read")
      }
      try saved.examine(
        KeyValueMachine(backend: NodeBackend(), history: history), in: folder, observe: observe, body)
    }
  }

  /// Says which moment was reached.
  package func tellMoment() {
    if let replay { StandardError.write("raftnode: the data is as of \(replay.reachedText)") }
  }
}
