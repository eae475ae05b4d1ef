/// The memory available to this process: that of the machine, or less if control groups or `ulimit -d` limit it.
package struct MemoryLimit {
  /// The root of the system's files: `/`, or a directory of a test.
  private let root: String

  package init(root: String = "/") { self.root = root }

  /// The limit in bytes.
  package var bytes: Int { min(residentBytes, dataBytes ?? .max) }

  /// The limit of the machine and the control groups, and that of `ulimit -d`.
  var residentBytes: Int { groupLimits.reduce(machineBytes, min) }
  var dataBytes: Int? { processLimits.min() }

  /// The part of it that the data of a memory store may use by default. The rest is for the log, clients,
  /// commands, and a snapshot.
  package var dataShare: Int { bytes / 4 }

  package var machineBytes: Int {
    let (pages, pageBytes) = (sysconf(Int32(_SC_PHYS_PAGES)), sysconf(Int32(_SC_PAGESIZE)))
    return pages > 0 && pageBytes > 0 ? pages * pageBytes : 1 << 30
  }

  private var processLimits: [Int] {
    (FileSystemCalls.text(of: "\(root)proc/self/limits") ?? "").split(separator: "\n").filter {
      $0.hasPrefix("Max data size")
    }
    .compactMap { $0.split(separator: " ").dropFirst(3).first.flatMap { Int($0) } }.filter { $0 > 0 }
  }

  /// The limits of the groups that the process belongs to. The groups above them limit the process as well.
  private var groupLimits: [Int] {
    (FileSystemCalls.text(of: "\(root)proc/self/cgroup") ?? "").split(separator: "\n").flatMap {
      line -> [Int] in
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3 else { return [] }
      // Version 2 has a single hierarchy without a name. Version 1 has a separate one for memory.
      let places: [(folder: String, file: String)] =
        if fields[1].isEmpty {
          [("", "memory.max"), ("", "memory.high"), ("/unified", "memory.max")]
        } else if fields[1].split(separator: ",").contains("memory") {
          [("/memory", "memory.limit_in_bytes"), ("/memory", "memory.stat")]
        } else {
          []
        }
      return places.flatMap { limits(in: "\(root)sys/fs/cgroup\($0.folder)", along: fields[2], $0.file) }
    }
  }

  /// Returns the limits from a group up to the top. In a container, only the top may be visible, which is
  /// then the container's own group.
  private func limits(in folder: String, along path: Substring, _ file: String) -> [Int] {
    let names = path.split(separator: "/")
    return (0...names.count).compactMap { count in
      let group = names.prefix(count).map { "/\($0)" }.joined()
      let lines = (FileSystemCalls.text(of: "\(folder)\(group)/\(file)") ?? "").split(separator: "\n")
      // Only this line shows the limit of a parent that a container can't see, such as its task on Amazon ECS.
      let inherited = lines.first { $0.hasPrefix("hierarchical_memory_limit ") }?.split(separator: " ").last
      let text = inherited ?? lines.first
      // "max" isn't a number. It means that there is no limit.
      return text.flatMap { Int($0) }.flatMap { $0 > 0 ? $0 : nil }
    }
  }
}
