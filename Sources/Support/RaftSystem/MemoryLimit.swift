import Synchronization

/// The memory available to this process at one moment: that of the machine, or less if control groups, `ulimit -d` or the
/// operator limit it.
package struct MemoryLimit: Sendable {
  /// The origin of a limit. The raw values appear in a node's status.
  package enum Source: String, Sendable {
    case machine
    case controlGroup = "cgroup"
    case dataSegment = "ulimit"
    case option

    /// The source as the object of "from".
    package var words: String {
      switch self {
      case .machine: "the size of the machine"
      case .controlGroup: "the cgroup"
      case .dataSegment: "ulimit -d"
      case .option: "--memory-limit"
      }
    }
  }

  private static let statedForProcess = Mutex(Int?.none)

  /// The root of the system's files: `/`, or a directory of a test.
  private let root: String
  let statedBytes: Int?
  let groups: [ControlGroup]
  /// The limit of `ulimit -d`.
  package let dataBytes: Int?
  /// The limit on resident memory, which leaves out `ulimit -d`.
  let residentBytes: Int

  /// Sets a limit that the process can't see by itself. Call this before anything uses ``MemoryBudget/shared``.
  package static func state(_ bytes: Int?) { statedForProcess.withLock { $0 = bytes } }

  /// Reads the limits.
  ///
  /// - Parameter stated: The operator's limit in bytes; by default, that of ``state(_:)``.
  package init(root: String = "/", stated: Int? = nil) {
    self.root = root
    statedBytes = stated ?? Self.statedForProcess.withLock { $0 }
    groups = ControlGroup.all(below: root)
    dataBytes = (FileSystemCalls.text(of: "\(root)proc/self/limits") ?? "").split(separator: "\n")
      .filter { $0.hasPrefix("Max data size") }
      .compactMap { $0.split(separator: " ").dropFirst(3).first.flatMap { Int($0) } }.first { $0 > 0 }
    residentBytes = groups.compactMap(\.limit).reduce(min(Self.machineBytes, statedBytes ?? .max), min)
  }

  /// The same limits, read again.
  var reread: MemoryLimit {
    let present = MemoryLimit(root: root, stated: statedBytes)
    // A process can't leave all groups, so it has only failed to read them.
    return present.groups.isEmpty && !groups.isEmpty ? self : present
  }

  /// Whether the limit of a control group has changed since. This costs a small part of ``reread``.
  var isResized: Bool { groups.contains { $0.watched.contains(where: \.isOutdated) } }

  /// The limit in bytes.
  package var bytes: Int { min(residentBytes, dataBytes ?? .max) }

  package var source: Source {
    let bytes = bytes
    if groups.contains(where: { $0.limit == bytes }) { return .controlGroup }
    return bytes == statedBytes ? .option : bytes == dataBytes ? .dataSegment : .machine
  }

  /// The part of it that the data of a memory store may use by default. The rest is for the log, clients,
  /// commands, and a snapshot.
  package var dataShare: Int { bytes / 4 }

  package static var machineBytes: Int {
    let (pages, pageBytes) = (sysconf(Int32(_SC_PHYS_PAGES)), sysconf(Int32(_SC_PAGESIZE)))
    return pages > 0 && pageBytes > 0 ? pages * pageBytes : 1 << 30
  }
}
