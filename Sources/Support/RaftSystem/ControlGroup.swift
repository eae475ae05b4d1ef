/// A control group (cgroup) that accounts for the memory of this process.
struct ControlGroup: Hashable, Sendable {
  /// The memory that the kernel charges to a group and can't reclaim, in bytes. That excludes the page cache.
  struct Charge: Hashable {
    var bytes: Int
    /// The part of it that the buffers of sockets take. Version 1 doesn't charge them.
    var socketBytes: Int
  }

  /// A file that states a limit, and what it said.
  struct LimitReading: Hashable {
    private let file: ControlGroupFile
    /// Whether the file is `memory.stat` of version 1, whose limit includes those of all groups above.
    private let isHierarchical: Bool
    /// The limit in bytes: `Int.max` if there is none, and nil if the file couldn't be read.
    private(set) var bytes: Int?

    init(_ path: String, isHierarchical: Bool = false) {
      (file, self.isHierarchical) = (ControlGroupFile(path: path), isHierarchical)
      bytes = presentBytes
    }

    /// A failure to read, such as for lack of descriptors, is no change.
    var isOutdated: Bool { presentBytes.map { $0 != bytes } ?? false }

    private var presentBytes: Int? {
      file.read { contents in
        let number = isHierarchical ? contents["hierarchical_memory_limit"] : contents.number
        return number.flatMap { $0 > 0 ? $0 : nil } ?? .max
      }
    }
  }

  private let statistics: ControlGroupFile
  /// Whether this is a group of version 2.
  let chargesSockets: Bool
  /// The limit in bytes; nil if there is none.
  let limit: Int?
  /// The readings to repeat in order to notice a new limit.
  let watched: [LimitReading]
  /// Whether this is the top of the visible groups, but not the machine's root. It then holds only one container.
  let isContainer: Bool

  /// Returns the groups that the process belongs to, and those above them, which limit it as well.
  ///
  /// - Parameter root: The root of the system's files: `/`, or a directory of a test.
  static func all(below root: String) -> [ControlGroup] {
    (FileSystemCalls.text(of: "\(root)proc/self/cgroup") ?? "").split(separator: "\n").flatMap {
      line -> [ControlGroup] in
      let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
      guard fields.count == 3 else { return [] }
      let top = "\(root)sys/fs/cgroup"
      // Version 2 has a single hierarchy without a name. Version 1 has a separate one for memory.
      if fields[1].isEmpty { return [top, "\(top)/unified"].flatMap { unified(in: $0, along: fields[2]) } }
      return fields[1].split(separator: ",").contains("memory")
        ? legacy(in: "\(top)/memory", along: fields[2]) : []
    }
  }

  private static func unified(in top: String, along path: Substring) -> [ControlGroup] {
    directories(in: top, along: path, having: "memory.max").map { directory in
      let readings = ["memory.max", "memory.high"].map { LimitReading("\(directory)/\($0)") }
      return ControlGroup(
        statistics: ControlGroupFile(path: "\(directory)/memory.stat"), chargesSockets: true,
        limit: lowest(of: readings), watched: readings, isContainer: directory == top)
    }
  }

  private static func legacy(in top: String, along path: Substring) -> [ControlGroup] {
    let visible = directories(in: top, along: path, having: "memory.limit_in_bytes")
    guard let innermost = visible.last else { return [] }
    // Only this file shows the limit of a parent that a container can't see, such as its task on Amazon ECS.
    let overall = LimitReading("\(innermost)/memory.stat", isHierarchical: true)
    return visible.map { directory in
      let own = [LimitReading("\(directory)/memory.limit_in_bytes")]
      let inherited = directory == innermost ? [overall] : []
      return ControlGroup(
        statistics: ControlGroupFile(path: "\(directory)/memory.stat"), chargesSockets: false,
        limit: lowest(of: own + inherited), watched: overall.bytes == nil ? own + inherited : inherited,
        isContainer: false)
    }
  }

  private static func lowest(of readings: [LimitReading]) -> Int? {
    readings.compactMap(\.bytes).filter { $0 < .max }.min()
  }

  /// Returns the directories from the top down to a group. In a container, only the top may be visible.
  private static func directories(in top: String, along path: Substring, having file: String) -> [String] {
    let names = path.split(separator: "/")
    return (0...names.count).map { top + names.prefix($0).map { "/\($0)" }.joined() }
      .filter { access("\($0)/\(file)", F_OK) == 0 }
  }

  /// The present charge, for all processes of the group; nil if the kernel doesn't tell.
  var charge: Charge? {
    statistics.read { numbers -> Charge? in
      func size(_ name: StaticString) -> Int { numbers[name] ?? 0 }
      guard chargesSockets else {
        return numbers["total_rss"].map { Charge(bytes: $0 + size("total_shmem"), socketBytes: 0) }
      }
      let sockets = size("sock")
      // Only `kernel` has the pages that Unix sockets hold, and Linux shows it from version 5.18 on.
      let kernel = max(
        size("kernel_stack") + size("pagetables") + size("slab_unreclaimable"),
        size("kernel") - size("slab_reclaimable"))
      return numbers["anon"].map {
        Charge(bytes: $0 + size("shmem") + sockets + kernel, socketBytes: sockets)
      }
    } ?? nil
  }
}
