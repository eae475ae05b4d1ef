import Foundation
import RaftServer
import RaftStore
import RaftSystem
import Synchronization
import Testing

@testable import RaftProcess
@testable import raftnode

@Suite("The memory available to a node")
struct MemoryLimitTests {
  /// The files of a system.
  private final class System {
    private let directory = FileManager.default.temporaryDirectory.appending(
      path: "raftnode-limit-\(UUID().uuidString)")

    init(_ files: [String: String]) throws { try write(files) }
    deinit { try? FileManager.default.removeItem(at: directory) }

    func write(_ files: [String: String]) throws {
      for (path, text) in files {
        let url = directory.appending(path: path)
        try FileManager.default.createDirectory(
          at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
        try text.write(to: url, atomically: true, encoding: .utf8)
      }
    }

    func remove(_ path: String) throws {
      try FileManager.default.removeItem(at: directory.appending(path: path))
    }

    func limit(stated: Int? = nil) -> MemoryLimit { MemoryLimit(root: directory.path + "/", stated: stated) }

    /// Returns the allowance in MiB of a process that has 10 MiB.
    func allowance(stated: Int? = nil) -> Int {
      withExtendedLifetime(self) {
        ResidentMemoryAllowance(below: limit(stated: stated), anonymousBytes: { 10 << 20 }).bytes >> 20
      }
    }
  }

  /// Returns the limit on a system with these files.
  private func limit(_ files: [String: String]) throws -> Int { try System(files).limit().bytes }

  /// Returns the text of `memory.stat` for sizes in MiB.
  private func statistics(_ sizes: KeyValuePairs<String, Int>) -> String {
    sizes.map { "\($0.key) \($0.value << 20)\n" }.joined()
  }

  @Test("is the machine's memory, unless a control group has a lower limit")
  func machine() throws {
    let machine = try limit([:])
    #expect(machine >= 64 << 20)
    #expect(try limit(["proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"]) == machine)
    let unlimited = [
      "proc/self/cgroup": "4:memory:/a\n",
      "sys/fs/cgroup/memory/a/memory.limit_in_bytes": "9223372036854771712\n",
    ]
    #expect(try limit(unlimited) == machine)
    #expect(MemoryLimit().dataShare > 0)
  }

  @Test("heeds ulimit -d")
  func dataSegment() throws {
    let line = "Max data size             268435456            unlimited            bytes\n"
    #expect(try limit(["proc/self/limits": "Max cpu time  5  5  seconds\n" + line]) == 256 << 20)
  }

  @Test("is the lowest limit of its control group and the groups above it, in either version")
  func groups() throws {
    let second = [
      "proc/self/cgroup": "0::/system.slice/node.service\n",
      "sys/fs/cgroup/system.slice/memory.max": "33554432\n",
      "sys/fs/cgroup/system.slice/node.service/memory.max": "50331648\n",
    ]
    #expect(try limit(second) == 33_554_432)
    let first = [
      "proc/self/cgroup": "9:name=systemd:/x\n4:cpu,memory:/docker/ab:cd\n0::/\n",
      "sys/fs/cgroup/memory/docker/ab:cd/memory.limit_in_bytes": "20971520\n",
    ]
    #expect(try limit(first) == 20_971_520)
    // In a container, the path is the host's, and the root is the container's own group.
    let container = [
      "proc/self/cgroup": "4:memory:/docker/abcd\n",
      "sys/fs/cgroup/memory/memory.limit_in_bytes": "10485760\n",
    ]
    #expect(try limit(container) == 10_485_760)
  }

  @Test("heeds the limit of a parent group that the container can't see")
  func inherited() throws {
    let task = [
      "proc/self/cgroup": "4:memory:/ecs/task/container\n",
      "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
      "sys/fs/cgroup/memory/memory.stat": "cache 4096\nhierarchical_memory_limit 41943040\ntotal_rss 8192\n",
    ]
    #expect(try limit(task) == 40 << 20)
  }

  @Test("names its source, and an option only lowers it")
  func sources() throws {
    let system = try System(["proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"])
    #expect(system.limit().source == .machine)
    #expect(system.limit(stated: 64 << 20).source == .option)
    try system.write(["sys/fs/cgroup/memory.max": "\(48 << 20)\n"])
    #expect(system.limit(stated: 64 << 20).source == .controlGroup)
    #expect(system.limit(stated: 64 << 20).bytes == 48 << 20)
    try system.write(["proc/self/limits": "Max data size  \(32 << 20)  unlimited  bytes\n"])
    #expect(system.limit().source == .dataSegment)
  }

  @Test("--memory-limit sizes the buffers and the data")
  func option() throws {
    let disk = try plan("--ip", "h:1", "-d", "--memory-limit", "256MiB").settings
    #expect(disk.volume.cacheBytes == 16 << 20 && disk.replica.logBytesMax == 32 << 20)
    #expect(try plan("--ip", "h:1", "--memory-limit", "256MiB").settings.replica.dataBytesMax == 64 << 20)
    #expect(refusal("--ip", "h:1", "--memory-limit", "256")?.contains("--memory-limit is '256'") == true)
  }

  @Test("shrinks by what each limited group is charged for besides the process, except for caches")
  func charges() throws {
    let system = try System([
      "proc/self/cgroup": "0::/pod/node\n",
      "sys/fs/cgroup/pod/memory.max": "\(300 << 20)\n",
      "sys/fs/cgroup/pod/memory.stat": statistics(["anon": 10, "sock": 100]),
      "sys/fs/cgroup/pod/node/memory.max": "\(256 << 20)\n",
      "sys/fs/cgroup/pod/node/memory.stat":
        statistics(["anon": 10, "file": 90, "sock": 100, "pagetables": 1, "slab_reclaimable": 20]),
    ])
    #expect(system.allowance() == 155)
    try system.write(["sys/fs/cgroup/pod/memory.stat": statistics(["anon": 110, "sock": 100])])
    #expect(system.allowance() == 100)
    // The output of Unix sockets.
    try system.write([
      "sys/fs/cgroup/pod/memory.stat": statistics(["anon": 10, "kernel": 230, "slab_reclaimable": 20])
    ])
    #expect(system.allowance() == 90)
    let first = try System([
      "proc/self/cgroup": "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "\(256 << 20)\n",
      "sys/fs/cgroup/memory/memory.stat": statistics(["total_cache": 90, "total_rss": 40]),
    ])
    #expect(first.allowance() == 226)
  }

  @Test(
    "a stated limit counts the sockets of a container, but no other process or shared group",
    arguments: ["", "session/"])
  func statedCharges(group: String) throws {
    let system = try System([
      "proc/self/cgroup": "0::/\(group)\n", "sys/fs/cgroup/\(group)memory.max": "max\n",
      "sys/fs/cgroup/\(group)memory.stat": statistics(["anon": 500, "sock": 100]),
    ])
    #expect(system.allowance(stated: 256 << 20) == (group.isEmpty ? 156 : 256))
  }

  @Test(
    "follows a resized group within a second",
    arguments: [
      ("0::/a", "a/memory.max", ""), ("0::/a", "a/memory.high", ""), ("0::/a", "memory.max", ""),
      ("4:memory:/", "memory/memory.limit_in_bytes", ""),
      ("4:memory:/", "memory/memory.stat", "hierarchical_memory_limit "),
    ])
  func resizing(group: String, file: String, prefix: String) throws {
    let system = try System([
      "proc/self/cgroup": "\(group)\n", "sys/fs/cgroup/a/memory.max": "max\n",
      "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
    ])
    try system.write(["sys/fs/cgroup/\(file)": "\(prefix)\(256 << 20)\n"])
    let now = Atomic(0)
    let allowance = ResidentMemoryAllowance(below: system.limit(), clock: { now.load(ordering: .relaxed) })
    #expect(allowance.bytes == 256 << 20)
    try system.write(["sys/fs/cgroup/\(file)": "\(prefix)\(128 << 20)\n"])
    now.store(1_000, ordering: .relaxed)
    #expect(allowance.bytes == 128 << 20 && allowance.limit.bytes == 128 << 20)
    withExtendedLifetime(system) {}
  }

  @Test("searches for its groups only once a minute, and keeps its limit while it can't read them")
  func searching() throws {
    let system = try System([
      "proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "\(256 << 20)\n",
      "sys/fs/cgroup/b/memory.max": "\(128 << 20)\n",
    ])
    let now = Atomic(0)
    let allowance = ResidentMemoryAllowance(below: system.limit(), clock: { now.load(ordering: .relaxed) })
    func limit(at seconds: Int) -> Int {
      now.store(seconds * 1_000, ordering: .relaxed)
      return allowance.limit.bytes >> 20
    }
    try system.write(["proc/self/cgroup": "0::/b\n"])
    #expect(limit(at: 59) == 256)
    #expect(limit(at: 60) == 128)
    for path in ["proc/self/cgroup", "sys/fs/cgroup/b/memory.max"] { try system.remove(path) }
    #expect(limit(at: 61) == 128)
    #expect(limit(at: 120) == 128)
    withExtendedLifetime(system) {}
  }

  @Test("reads whole names in memory.stat, and skips a counter that has wrapped around")
  func parsing() throws {
    let system = try System([
      "proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "\(256 << 20)\n",
      "sys/fs/cgroup/memory.stat": statistics(["anon_thp": 70, "inactive_anon": 80, "anon": 30])
        + "shmem 18446744073709547520\npagetables \(Int.max)\n\nsock \(6 << 20)",
    ])
    #expect(system.allowance() == 230)
    #expect(ResidentMemoryAllowance(below: system.limit()).measureSockets() == (6 << 20, 256 << 20))
    withExtendedLifetime(system) {}
  }

  @Test("a memory store may use a quarter of it, unless the option says otherwise")
  func share() throws {
    #expect(try plan("--ip", "h:1").settings.replica.dataBytesMax == MemoryLimit().dataShare)
    #expect(try plan("--ip", "h:1", "-d").settings.replica.dataBytesMax == nil)
    for store in ["memory", "database"] {
      let given = try plan("--ip", "h:1", "--store", store, "--data-bytes-max", "1048576")
      #expect(given.settings.replica.dataBytesMax == 1_048_576)
    }
    #expect(
      refusal("--ip", "h:1", "--data-bytes-max", "0")?.contains("1048576 to 1125899906842624 bytes") == true)
  }
}
