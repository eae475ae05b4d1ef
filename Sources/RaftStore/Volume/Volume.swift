import RaftCore
import Synchronization

/// The location and settings of a durable node's storage.
public struct VolumeOptions: Hashable, Sendable {
  /// The directory. Each node needs its own. It is created if it is missing.
  public var path: String
  /// The size of the database's read cache, in bytes. Default 32 MiB.
  public var cacheBytes = 32 << 20
  /// The number of bytes that the database buffers in memory before it writes a file. Default 16 MiB.
  public var writeBufferBytes = 16 << 20
  /// Whether writes are on the device before they are proved durable. Default true. Use false only for
  /// disposable data. Terms and votes are synced in either case.
  public var isSynced = true
  /// Whether a `Codable` state machine keeps its tables in a database instead of in memory. Default false.
  public var keepsTablesOnDisk = false
  /// The feature level at which a volume of an earlier version gets its final format. If it is nil, the volume keeps
  /// its format.
  package var conversionLevel: UInt8?
  /// Whether a state consists of the machine's own files, instead of a database.
  package var hasMachineFiles = false
  /// Whether a state stays in memory and starts from snapshots, although its machine could keep it in a database.
  package var isLogStore = false
  /// The files of another program that may be in a new volume.
  package var foreignNames: [String] = []
  /// The size that flushes of the state may reach, if that exceeds ``writeBufferBytes``.
  package var flushBytes = 0

  /// Creates the default options for a directory.
  public init(path: String) { self.path = path }
}

/// A directory that holds everything a node stores.
public enum Volume {
  /// Whether this build can open every volume. True unless the package trait `RocksDB` was disabled. Without it, a volume
  /// can't keep a ``MachineState``, and one from a version before 0.7 doesn't open.
  public static var isSupported: Bool {
    #if RocksDB
    true
    #else
    false
    #endif
  }

  /// Returns the error of a build without RocksDB that needs a database. It advises no other store, which would lack the data.
  static func unsupported(at path: String) -> StoreError {
    .failed("the database in \(path) needs the package trait RocksDB: build with that trait")
  }

  /// Throws if a volume has a format for which this build lacks RocksDB.
  static func expectReadable(_ folder: VolumeDirectory) throws(StoreError) {
    guard !isSupported, folder.format != .files else { return }
    throw .failed(
      "\(folder.path) is of format \(folder.format.rawValue), which needs the package trait RocksDB: build with that trait. "
        + "Such a build converts the directory of an ordinary state machine with its first write after the replica is ready; "
        + "its file VOLUME then says format 3, which needs no trait")
  }

  /// Opens a node's stores.
  ///
  /// - Parameters:
  ///   - options: The directory and its settings.
  ///   - keepsState: Whether the state machine keeps its state here (``MachineState``), in a separate
  ///     database. Otherwise, it starts from snapshots.
  /// - Throws: ``StoreError`` with a message that names the directory, the problem and a remedy.
  public static func open(
    _ options: VolumeOptions, keepsState: Bool = false
  ) throws(StoreError) -> DurableStore<RocksBackend> {
    let needsDatabase = keepsState && !options.hasMachineFiles
    guard isSupported || !needsDatabase else { throw unsupported(at: options.path) }
    let folder = try VolumeDirectory(
      at: options.path, needsLinks: needsDatabase,
      newFormat: needsDatabase ? .segments : .files, besides: options.foreignNames)
    try expectReadable(folder)
    let synced = try SyncedWriteCountFile(in: options.path)
    let volume = SystemVolume(folder: folder, writeBufferBytes: options.writeBufferBytes)
    volume.addStoredFiles()
    try volume.beginLog(synced)
    let log = try VolumeLog(in: volume, synced)
    // A volume whose state is a database gains nothing from a move.
    let staysDatabase = needsDatabase && folder.format != .files && !options.isLogStore
    let snapshots = staysDatabase ? nil : try volume.openSnapshots()
    let data = if let snapshots { RocksBackend(snapshots) } else { try volume.openSnapshotDatabase() }
    try VolumeDirectory.syncDirectory(options.path)
    var states: (any StateHome)?
    if keepsState {
      states =
        options.hasMachineFiles ? MachineDirectories(in: folder) : try StateDirectories(in: folder, options)
    }
    var store = DurableStore(
      consensus: RocksBackend(log), data: data,
      states: states, isSynced: options.isSynced,
      synced: synced, unsynced: try UnsyncedWritesMarkerFile(in: options.path, isSynced: options.isSynced))
    folder.neededFiles.add(synced.path, openAs: synced.descriptor)
    store.neededFiles = folder.neededFiles
    store.conversion = options.conversionLevel.map { VolumeConversion(of: log, snapshots, at: $0) }
    return store
  }
}

extension DurableStore<RocksBackend> {
  /// Checks that the state in a volume reaches the log's beginning. Call this before the state is opened.
  ///
  /// Opening a database for writing removes the tables that its manifest doesn't list. Counter-example to checking
  /// afterwards: the manifest was cut, and putting it back no longer helps.
  ///
  /// - Parameters:
  ///   - path: The directory of the volume.
  ///   - progress: Returns the last entry applied to a state.
  /// - Throws: ``StoreError/corrupt(_:)`` with the name of the manifest.
  package func expectState(in path: String, progress: OfflineVolumeChecker.Progress) throws(StoreError) {
    guard states is StateDirectories, let base = try LogBaseRecord.read(in: consensus),
      base.base.index > .zero
    else {
      return
    }
    let generation = max(base.state, 1)
    let folder = "\(path)/data-\(generation)"
    var options = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20)
    options.isReadOnly = true
    let applied: EntryID
    do throws(StoreError) {
      applied =
        try progress(MachineState(try RocksDatabase(at: folder, options), generation: generation)) ?? .zero
    } catch {
      // Opening the state reports all other faults.
      return
    }
    guard applied.index < base.base.index else { return }
    throw .corrupt(
      "\(folder)/\(try RocksLogFileInspector(in: folder).manifest) has been truncated or replaced "
        + "by an old copy: the state ends at entry \(applied), but the log begins after "
        + "entry \(base.base). Put the current files back, or replace this member")
  }
}

/// The states of a node's state machine, each in its own database: `data-1`, and so on.
private final class StateDirectories: CheckpointableStateStorage {
  private let folder: VolumeDirectory
  private let options: VolumeOptions
  private let copies: TemporarySnapshotDirectories
  private let open = Mutex<[WeakReference]>([])

  /// A reference that does not keep a directory in use. One to the database itself would slow all its reference counting.
  private struct WeakReference {
    weak var place: DatabaseDirectory?
  }

  init(in folder: VolumeDirectory, _ options: VolumeOptions) throws(StoreError) {
    self.folder = folder
    self.options = options
    copies = try TemporarySnapshotDirectories(in: folder)
  }

  private func path(of generation: UInt64) -> String { "\(folder.path)/data-\(generation)" }

  func open(_ generation: UInt64) throws(StoreError) -> any StateDevice {
    var settings = RocksDatabase.Options(
      hasLog: false, cacheBytes: options.cacheBytes, writeBufferBytes: options.writeBufferBytes)
    settings.flushBytes = options.flushBytes
    let database = try RocksLogFileInspector.openDatabase(
      at: path(of: generation), settings, holding: folder, copies)
    try VolumeDirectory.syncDirectory(folder.path)
    open.withLock { $0.append(WeakReference(place: database.place)) }
    return database
  }

  func open(_ generation: UInt64, sharing files: SnapshotFolder) throws(StoreError) -> any StateDevice {
    try files.share(as: path(of: generation))
    return try open(generation)
  }

  func receive(bytes: UInt64) throws(StoreError) -> DirectorySnapshotReceiver {
    try copies.receive(bytes: bytes)
  }

  func removeAll(but generation: UInt64) throws(StoreError) {
    let used = open.withLock { open in
      open.removeAll { $0.place == nil }
      return open.compactMap(\.place)
    }
    for name in try VolumeDirectory.names(in: folder.path) {
      guard name.hasPrefix("data-"), let found = UInt64(name.dropFirst(5)), found != generation else {
        continue
      }
      if let place = used.first(where: { $0.path == path(of: found) }) {
        place.leave()
      } else {
        try VolumeDirectory.removeDirectory(path(of: found))
      }
    }
  }
}
