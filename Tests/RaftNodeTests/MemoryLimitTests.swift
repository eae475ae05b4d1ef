import Foundation
import RaftServer
import RaftSystem
import Testing

@testable import RaftProcess
@testable import raftnode

@Suite("The memory available to a node")
struct MemoryLimitTests {
  /// Returns the limit on a system with these files.
  private func limit(_ files: [String: String]) throws -> Int {
    let root = FileManager.default.temporaryDirectory.appending(path: "raftnode-limit-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: root) }
    for (path, text) in files {
      let url = root.appending(path: path)
      try FileManager.default.createDirectory(
        at: url.deletingLastPathComponent(), withIntermediateDirectories: true)
      try text.write(to: url, atomically: true, encoding: .utf8)
    }
    return MemoryLimit(root: root.path + "/").bytes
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
