import RaftCore
import RaftStore

/// A real directory that is removed when it is no longer used.
final class ScratchDirectory: MachineFilesDirectory {
  let path: String

  init(_ image: DirectoryCrashImage = DirectoryCrashImage(), in parent: String) throws(StoreError) {
    path = try image.write(in: parent)
  }

  deinit { try? DirectoryCrashImage.remove(path) }

  func willChange() {}

  func didSync() {}
}

/// The directories of a simulated host whose machine lives in its own files. The files are real. A crash puts them back to
/// a moment since their last sync, which may be in the middle of a transaction.
///
/// The classes are `@unchecked Sendable` because a simulation runs on one thread.
final class SimulatedDirectories: StateHome, @unchecked Sendable {
  private let parent: String
  private unowned let device: SimulatedDevice
  private var random: RandomSource
  private var places: [(generation: UInt64, place: Place)] = []

  private final class Place: MachineFilesDirectory, @unchecked Sendable {
    unowned let home: SimulatedDirectories
    let folder: ScratchDirectory
    /// The files at the last sync, and at some later moment.
    var synced: DirectoryCrashImage
    var later: DirectoryCrashImage?

    init(_ found: DirectoryCrashImage, synced: DirectoryCrashImage, in home: SimulatedDirectories)
      throws(StoreError)
    {
      folder = try ScratchDirectory(found, in: home.parent)
      (self.home, self.synced) = (home, synced)
    }

    var path: String { folder.path }

    func willChange() throws(StoreError) {
      if Int.random(in: 0..<16, using: &home.random) == 0 { later = try DirectoryCrashImage(of: path) }
      try home.device.begin(true)
    }

    func didSync() throws(StoreError) {
      try home.device.beginSync()
      (synced, later) = (try DirectoryCrashImage(of: path), nil)
    }

    /// Returns the files that the next process finds.
    func crashed() throws(StoreError) -> Place {
      let choice = Int.random(in: 0..<4, using: &home.random)
      // If only the process has ended, its commits are there, but a later power failure may still take them.
      if choice == 0 { return try Place(try DirectoryCrashImage(of: path), synced: synced, in: home) }
      let image = choice == 1 ? synced : later ?? synced
      return try Place(image, synced: image, in: home)
    }
  }

  init(in parent: String, on device: SimulatedDevice, seed: UInt64) {
    (self.parent, self.device, random) = (parent, device, RandomSource(seed: seed))
  }

  /// Opens a generation. A process does that once, so one that exists has been through a crash.
  func open(_ generation: UInt64) throws(StoreError) -> any StateDevice {
    let left = try places.first { $0.generation == generation }?.place.crashed()
    let place =
      if let left { left } else { try Place(DirectoryCrashImage(), synced: DirectoryCrashImage(), in: self) }
    places.removeAll { $0.generation == generation }
    places.append((generation, place))
    return DurableMachineMetadataDevice(place)
  }

  func removeAll(but generation: UInt64) { places.removeAll { $0.generation != generation } }

  func erase() { places = [] }
}
