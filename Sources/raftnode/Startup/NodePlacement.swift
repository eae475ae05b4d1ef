import RaftOperator
import RaftProcess
import RaftProvisioning
import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// The directory and the store of a node, which follow from its options and from what is on the disk. A node never starts empty
/// beside data that may be its own.
struct NodePlacement {
  let plan: NodeLaunchConfiguration

  init(_ options: NodeCommandOptions) throws(UsageError) {
    var plan = try NodeLaunchConfiguration(options)
    if let subdirectory = try Self.subdirectory(for: plan) { plan.useVolume(subdirectory) }
    let volume = VolumeSurvey(at: plan.settings.volume.path)
    if let refusal = Self.refusal(of: volume, plan.settings) { throw UsageError(refusal) }
    if volume?.isEmpty != false, let former = DefaultVolumeRecord(of: plan)?.directoryWithData {
      throw UsageError(
        "this node has its data in \(former), and would start empty in this working directory. To use that data, add "
          + "\(TextFormatting.command("--volume", former)). To start empty, add "
          + TextFormatting.command("--volume", plan.settings.volume.path))
    }
    self.plan = plan
  }

  /// Returns the node's directory within the given one; nil if that is its directory itself.
  private static func subdirectory(for plan: NodeLaunchConfiguration) throws(UsageError) -> String? {
    guard VolumeSurvey(at: plan.givenVolume) == nil else { return nil }
    let (address, own) = (plan.address.description, "\(plan.givenVolume)/\(plan.addressAsFileName)")
    // This comes first, so that adding `--volume data` to the options changes nothing.
    // A database takes over even an empty one, because it would refuse the directory around it.
    if let volume = VolumeSurvey(at: own), !volume.isEmpty || plan.settings.store == .database { return own }
    guard !plan.settings.isVolumeChosen else { return nil }
    // A directory that names this address as another member's belongs to a neighbor. Any other may be this node's, if it has moved.
    var candidates: [(path: String, address: String?)] = []
    for other in VolumeSurvey.all(in: plan.givenVolume) where !other.isEmpty {
      let addresses = other.addresses
      if addresses?.own == address { return other.path }
      guard addresses?.members.contains(address) != true, !other.isInUse else { continue }
      candidates.append((other.path, addresses?.own))
    }
    guard let first = candidates.first else { return plan.settings.store == .log ? own : nil }
    let list = candidates.map { candidate in candidate.path + (candidate.address.map { " (\($0))" } ?? "") }
    throw UsageError(
      "a stopped node of another address has its data in \(TextFormatting.list(list)). If that is this node, add "
        + "\(TextFormatting.command("--volume", first.path)). To start empty, add \(TextFormatting.command("--volume", own))"
    )
  }

  /// Returns the reason why a node can't use its store in a directory.
  private static func refusal(of volume: VolumeSurvey?, _ settings: NodeSettings) -> String? {
    if settings.store == .database, !Volume.isSupported {
      return
        "--store database: this build has no RocksDB; leave out --store, or build with the package trait RocksDB"
    }
    guard let volume else { return nil }
    // The database may be larger than the memory, so only an explicit --store log converts one that a node has used.
    if volume.hasDatabase, settings.store == .memory || !settings.isStoreChosen && !volume.isRestored {
      return
        "--volume \(volume.path) holds the data of a disk-backed node; add --store database, or use another directory"
    }
    // Next to its existing data, the node would start empty, and its cluster would conclude that it lost its disk.
    guard settings.store == .memory, !volume.isEmpty else { return nil }
    return
      "--volume \(volume.path) holds the data of a durable node; remove --store memory, or use another directory"
  }
}

extension NodeLaunchConfiguration {
  var addressAsFileName: String {
    String(address.description.map { $0 == "/" || $0 == ":" ? "_" : $0 })
  }

  /// The file in which an in-memory node at this address keeps its members. Such nodes may share the directory.
  var memberFile: String { "\(givenVolume)/members-of-\(addressAsFileName)" }
}
