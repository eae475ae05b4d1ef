import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("The command line, as seen from a shell")
  struct CommandLineTests {
    @Test(
      "wrong or contradictory options exit with status 64 and exactly one line", .tags(.heavy),
      arguments: [
        [], ["--ip", "nonsense"], ["--ip", "127.0.0.1:0x10"], ["--ip", "127.0.0.1:70000"],
        ["--ip", "127.0.0.1:1", "--peers", "a,,b"], ["--ip", "127.0.0.1:1", "--peers", "127.0.0.1"],
        ["--ip", "127.0.0.1:1", "--peers", "127.0.0.1:2,127.0.0.1:2"],
        ["--ip", "127.0.0.1:1", "--peers", "[::1]"],
        ["--ip", "127.0.0.1:1", "--store", "memory", "-d"], ["--ip", "127.0.0.1:1", "--store", "tape"],
        ["--ip", "127.0.0.1:1", "--store", "memory", "--database", "name"],
        ["--ip", "127.0.0.1:1", "--ip", "127.0.0.1:2"], ["--ip", "127.0.0.1:1", "--timeout", "soon"],
        ["--ip", "127.0.0.1:1", "--request-bytes-max", "1024", "--value-bytes-max", "1048576"],
        ["--ip", "127.0.0.1:1", "--colour"], ["--ip", "127.0.0.1:1", "stray"], ["--ip"],
      ])
    func usageErrors(arguments: [String]) throws {
      let process = try ChildProcess(try BuiltProduct.path("raftnode"), arguments)
      #expect(try process.awaitEnd() == .exited(64))
      #expect(process.errors.hasPrefix("raftnode: ") && process.errors.hasSuffix("\n"), "\(process.errors)")
      #expect(process.errors.split(separator: "\n").count == 1, "\(process.errors)")
      #expect(process.output.isEmpty)
    }

    @Test(
      "--help lists the options of a first start, and succeeds", arguments: [["--help"], ["-h"], ["help"]])
    func help(arguments: [String]) throws {
      let process = try ChildProcess(try BuiltProduct.path("raftnode"), arguments)
      #expect(try process.awaitEnd() == .exited(0))
      for option in ["--ip", "--peers", "--store", "-v, --volume", "raftnode run --help"] {
        #expect(process.output.contains(option))
      }
      #expect(process.errors.isEmpty)
    }

    @Test("the manual page and the completions are installed where systems look for them", .tags(.heavy))
    func installation() throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()
      let script = root.appending(path: "Scripts/share.sh").path
      let executable = try BuiltProduct.path("raftnode")
      for _ in 0..<2 {
        let process = try ChildProcess(script, [executable, "\(folder.path)/share"])
        #expect(try process.awaitEnd() == .exited(0), "\(process.errors)")
      }
      for (file, word) in [
        ("man/man1/raftnode.1", ".TH RAFTNODE"), ("bash-completion/completions/raftnode", "complete "),
        ("zsh/site-functions/_raftnode", "#compdef raftnode"),
        ("fish/vendor_completions.d/raftnode.fish", "complete "),
      ] {
        let text = try String(contentsOfFile: "\(folder.path)/share/\(file)", encoding: .utf8)
        #expect(text.contains(word), "\(file)")
        #expect(!FileManager.default.fileExists(atPath: "\(folder.path)/share/\(file).new"))
      }
      #expect(try ChildProcess(script, ["/bin/false", "\(folder.path)/other"]).awaitEnd() != .exited(0))
      #expect(!FileManager.default.fileExists(atPath: "\(folder.path)/other/man/man1/raftnode.1"))
    }

    @Test("an address in use causes a one-line error, and does not disturb its owner")
    func addressInUse() async throws {
      try await withNode { node in
        try await Witness.watching(node) {
          let second = try ChildProcess(try BuiltProduct.path("raftnode"), ["--ip", node.address])
          #expect(try second.awaitEnd() == .exited(69))
          #expect(second.errors.contains(node.address))
          #expect(second.errors.split(separator: "\n").count == 1, "\(second.errors)")
        }
      }
    }

    @Test("a node listens at --listen, and advertises --ip")
    func listening() throws {
      let (told, port) = (try Port(), try Port())
      let node = try NodeProcess(at: port, options: ["--listen", port.address], telling: told.address)
      defer { node.send(SIGKILL) }
      let status = try node.awaitLeader()
      #expect(status.leader == told.address)
      #expect(!node.log.contains("its address is public"))
      #expect(try node.ask(Request.put("k", "1")).isSuccess)
    }

    @Test("a node without a key warns if its address is public")
    func publicAddress() throws {
      let port = try Port()
      let node = try NodeProcess(at: port, options: ["--listen", port.address], telling: "203.0.113.7:5000")
      defer { [node].kill() }
      try node.awaitLog("its address is public")
    }

    @Test("SIGHUP is logged, and the node keeps running")
    func hangUp() async throws {
      try await withNode { node in
        for _ in 0..<2 {
          node.send(SIGHUP)
          try node.awaitLog("SIGHUP changes nothing")
          #expect(try node.ask(Request.put("k", "1")).isSuccess)
        }
        #expect(try node.end(by: SIGTERM) == .exited(0))
      }
    }

    @Test("other users cannot read anything that a node stores, even in a readable folder")
    func permissions() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let everybody: [FileAttributeKey: Any] = [.posixPermissions: 0o755]
      try FileManager.default.setAttributes(everybody, ofItemAtPath: folder.path)
      let node = try NodeProcess(at: try Port(), options: ["-d", "--volume", folder.path])
      defer { node.send(SIGKILL) }
      try node.awaitLeader()
      try node.insist(on: Request.put("k", "1"))
      let names = try FileManager.default.subpathsOfDirectory(atPath: folder.path)
      #expect(names.contains("consensus/00000001.segment"))
      for name in names {
        // The database may remove files during the loop.
        guard let attributes = try? FileManager.default.attributesOfItem(atPath: "\(folder.path)/\(name)"),
          let mode = attributes[.posixPermissions] as? Int
        else { continue }
        #expect(mode & 0o077 == 0, "\(name) has mode \(String(mode, radix: 8))")
      }
    }

    @Test("the original's options work: short ones, and a node's own address among its peers")
    func originalSpellings() async throws {
      let ports = try (0..<3).map { _ in try Port() }
      let all = ports.map(\.address)
      let nodes = try ports.map {
        try NodeProcess(at: $0, peers: all, options: ["-t", "2", "-v", "./data", "--store", "memory"])
      }
      defer { for node in nodes { node.send(SIGKILL) } }
      for node in nodes { try node.awaitLeader() }
      try nodes[0].insist(on: Request.put("k", "1"))
      #expect(try nodes[2].insist(on: Request.get("k")).value == "1")
    }
  }

  @Suite("A single node")
  struct SingleNodeTests {
    @Test("elects itself, serves requests, and uses no CPU time while idle")
    func idleNodeIsCheap() async throws {
      try await withNode { node in
        #expect(try node.ask(Request.put("k", "1")).isSuccess)
        #expect(try node.ask(Request.get("k")).value == "1")
        #expect(try node.status()?.isLeader == true)
        let start = monotonicNanoseconds()
        let used = try node.process.processorSeconds()
        try eventually("two seconds pass") { monotonicNanoseconds() >= start + 2_000_000_000 ? () : nil }
        let passed = Double(monotonicNanoseconds() - start) / 1e9
        #expect(
          try node.process.processorSeconds() - used < passed / 2, "an idle node has the processor to itself")
      }
    }

    @Test(
      "can restart immediately on the same port, however it exited", .tags(.heavy),
      arguments: [SIGTERM, SIGINT, SIGKILL])
    func restartsAtOnce(signal: Int32) async throws {
      try await withNode(store: .memory) { node in
        for _ in 0..<3 {
          // The node closes these connections itself. Without SO_REUSEADDR, the restarted node couldn't bind
          // the port.
          let open = try (0..<20).map { _ in try node.connect() }
          for client in open { #expect(try client.ask(Request.put("k", "1")).isSuccess) }
          #expect(try node.end(by: signal) == (signal == SIGKILL ? .killed(signal: SIGKILL) : .exited(0)))
          try node.startAgain()
          try node.awaitLeader()
          #expect(try node.ask(Request.get("k")).value == "null", "what memory held is gone")
        }
      }
    }
  }
}
