import RaftCore
import RaftSystem
import Synchronization

/// The states of a machine that lives in its own files, each in a directory of the volume: `machine-1`, and so on.
final class MachineDirectories: ClusterIDRecordingStorage {
  static let prefix = "machine-"

  private let volume: VolumeDirectory
  private let clusters = VolumeClusterHistory()
  private let opened = Mutex<[WeakReference]>([])

  private struct WeakReference {
    weak var place: OpenGenerationDirectory?
  }

  /// A directory in use. It keeps the volume locked.
  private final class OpenGenerationDirectory: MachineFilesDirectory {
    let path: String
    let isObsolete = Atomic(false)
    private let volume: VolumeDirectory

    init(_ path: String, in volume: VolumeDirectory) { (self.path, self.volume) = (path, volume) }

    deinit {
      volume.neededFiles.forget(path)
      // If this fails, the next start tries again.
      if isObsolete.load(ordering: .relaxed) { try? DirectoryCrashImage.remove(path) }
    }

    func willChange() {}

    func didSync() throws(StoreError) { try VolumeDirectory.syncDirectory(path) }
  }

  init(in volume: VolumeDirectory) { self.volume = volume }

  func enter(_ cluster: ClusterID) throws(StoreError) {
    let path = "\(volume.path)/CLUSTERS"
    let text = FileSystemCalls.text(of: path)
    // Counter-example to starting a new list: after a recovery, the machine's own files pass for another cluster's.
    guard text != nil || errno == ENOENT else { throw .file(path, cannotBe: "read") }
    var names = (text ?? "").split(separator: "\n").map(String.init)
    if names.last != cluster.description {
      names = names.suffix(63) + [cluster.description]
      try PrivateFile.replace(path, with: names.joined(separator: "\n") + "\n")
    }
    clusters.names.withLock { [names] in $0 = names }
  }

  func open(_ generation: UInt64) throws(StoreError) -> any StateDevice {
    let place = OpenGenerationDirectory("\(volume.path)/\(Self.prefix)\(generation)", in: volume)
    try VolumeDirectory.makePrivateDirectory(place.path)
    volume.neededFiles.add(place.path)
    opened.withLock { $0.append(WeakReference(place: place)) }
    return DurableMachineMetadataDevice(place, clusters: clusters)
  }

  func removeAll(but generation: UInt64) throws(StoreError) {
    let used = opened.withLock { opened in
      opened.removeAll { $0.place == nil }
      return opened.compactMap(\.place)
    }
    for name in try VolumeDirectory.names(in: volume.path) where name.hasPrefix(Self.prefix) {
      guard let found = UInt64(name.dropFirst(Self.prefix.count)), found != generation else { continue }
      let path = "\(volume.path)/\(name)"
      // Its last user may have ended without having come to this yet.
      volume.neededFiles.forget(path)
      if let place = used.first(where: { $0.path == path }) {
        place.isObsolete.store(true, ordering: .relaxed)
      } else {
        try DirectoryCrashImage.remove(path)
      }
    }
  }
}
