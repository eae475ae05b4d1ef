import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Status of broken clusters")
  struct BrokenClusterTests {
    private func status(_ nodes: [NodeProcess], _ options: [String] = []) throws -> EndedCommand {
      try EndedCommand(["status", "--ip", nodes.map(\.address).joined(separator: ",")] + options)
    }

    @Test(
      "two of three nodes were killed: no majority, the missing nodes, and the remedy", .tags(.heavy),
      arguments: StoreChoice.allCases)
    func noQuorum(store: StoreChoice) async throws {
      try await withCluster(of: 3, store: store) { cluster in
        for node in cluster.nodes[1...] { try node.end(by: SIGKILL) }
        let report = try status([cluster.nodes[0]])
        #expect(report.end == .exited(1))
        #expect(
          report.output.contains("! 1 of 3 voters answer, and 2 are needed: nothing can be written or read."))
        #expect(report.output.contains("cannot come back") == (store == .memory), "\(report.output)")
        for node in cluster.nodes[1...] {
          #expect(report.output.contains("! \(node.address) does not answer: connection refused."))
        }
        try runSuggestions(of: report)
        // The first node in the list may be the one that's gone.
        let other = try status([cluster.nodes[2], cluster.nodes[1], cluster.nodes[0]])
        #expect(other.end == .exited(1))
        #expect(other.output.contains("! 1 of 3 voters answer"))
        let nobody = try status([cluster.nodes[1], cluster.nodes[2]])
        #expect(nobody.end == .exited(69))
        #expect(nobody.errors.split(separator: "\n").count == 1)
      }
    }

    /// Runs the commands that a report suggests exactly as printed, last one first. Once a member is removed,
    /// it can't be replaced.
    private func runSuggestions(of report: EndedCommand) throws {
      var commands = report.output.split(separator: "\n").filter { $0.hasPrefix("    raftnode ") }.map {
        $0.trimmingCharacters(in: .whitespaces)
      }
      commands += report.output.matches(of: /raftnode [a-z ]+ --help/).map { String($0.output) }
      #expect(!commands.isEmpty, "\(report.output)")
      let folder = (try BuiltProduct.path("raftnode") as NSString).deletingLastPathComponent
      let path = "\(folder):\(ProcessInfo.processInfo.environment["PATH"] ?? "")"
      for command in commands.reversed() {
        let shell = try ChildProcess("sh", ["-c", "exec \(command)"], environment: ["PATH": path])
        defer { shell.send(SIGKILL) }
        // A replacement only completes once the new node has joined.
        try eventually("'\(command)' succeeds, or waits for a node; it printed \(shell.errors)") {
          if let end = shell.end { return end == .exited(0) ? () : nil }
          return command.contains("member replace") && shell.errors.contains("waiting: ") ? () : nil
        }
      }
    }

    @Test(
      "one node has stopped: the suggested commands remove or replace it, exactly as printed", .tags(.heavy),
      arguments: [SIGKILL, SIGTERM], StoreChoice.allCases)
    func suggestions(signal: Int32, store: StoreChoice) async throws {
      try await withCluster(of: 3, store: store) { cluster in
        let gone = cluster.nodes[1]
        try gone.end(by: signal)
        try cluster.awaitLeader(among: cluster.others(than: gone))
        let report = try status([cluster.nodes[0]])
        #expect(
          report.output.contains("    raftnode member remove \(gone.address) --ip "), "\(report.output)")
        #expect(
          report.output.contains("    raftnode member replace \(gone.address) ") == (store != .memory))
        try runSuggestions(of: report)
        try eventually("two are left, and are well") {
          try status([cluster.nodes[0]]).output.hasSuffix("No problems found.\n") ? () : nil
        }
      }
    }

    @Test("a node has a wrong address among its peers: the report names the node and the address")
    func wrongPeers() async throws {
      let ports = try (0..<3).map { _ in try Port() }
      let missing = try Port()
      let addresses = ports.map(\.address)
      let nodes = try ports.enumerated().map { number, port in
        try NodeProcess(at: port, peers: number == 0 ? [addresses[1], missing.address] : addresses)
      }
      defer { nodes.kill() }
      for node in nodes { try node.awaitAnswer() }
      for node in nodes[..<2] {
        try eventually("the nodes have compared their peers") {
          try status([node]).output.contains("start it again with --peers")
        }
        let report = try status([node])
        #expect(report.end == .exited(1))
        #expect(
          report.output.contains("! \(addresses[0]) was started with \(missing.address) in --peers"),
          "\(report.output)")
        let right = addresses[1...].sorted().joined(separator: ",")
        #expect(report.output.contains("start it again with --peers \(right)."))
      }
    }

    @Test(
      "one disk is almost full: the report warns before a write fails",
      .enabled(if: SmallDisk.isPermitted, "small file systems cannot be mounted here"))
    func almostFullDisk() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let disk = try SmallDisk(at: "\(folder.path)/small")
      let node = try NodeProcess(
        at: try Port(), options: StoreChoice.database.options(volume: "\(disk.path)/node"))
      defer {
        _ = try? node.end(by: SIGKILL)
        disk.unmount()
      }
      try node.awaitLeader()
      try eventually("its disk is measured") {
        try status([node]).output.hasSuffix("No problems found.\n") ? () : nil
      }
      let space = try FileManager.default.attributesOfFileSystem(forPath: disk.path)
      let free = try #require(space[.systemFreeSize] as? Int)
      try Data(count: free - 1_000_000).write(to: URL(filePath: "\(disk.path)/filler"))
      try eventually("it is said") {
        try status([node]).output.contains("! The disk of \(node.address) is almost full") ? () : nil
      }
      try node.awaitLog("warning the disk is almost full")
      #expect(try node.ask(Request.put("k", "1")).isSuccess)
    }

    @Test(
      "a paused node, which accepts connections without responding, is told apart from a stopped one",
      .tags(.heavy))
    func paused() async throws {
      try await withCluster(of: 3) { cluster in
        let paused = cluster.nodes[2]
        paused.send(SIGSTOP)
        defer { paused.send(SIGCONT) }
        try cluster.awaitLeader(among: Array(cluster.nodes[..<2]))
        let report = try status([cluster.nodes[0]])
        #expect(report.end == .exited(1))
        #expect(report.output.contains("! \(paused.address) does not answer: it accepted the request"))
        #expect(report.output.contains("kill -CONT"))
        let asked = try status([paused], ["--patience", "1"])
        #expect(asked.end == .exited(69))
        #expect(asked.errors.contains("was silent for 1 s"))
      }
    }

    @Test("a node was shut down cleanly: the others know when, and do not report a failure")
    func stopped() async throws {
      try await withCluster(of: 3) { cluster in
        try cluster.nodes[1].end(by: SIGTERM)
        try cluster.awaitLeader(among: [cluster.nodes[0], cluster.nodes[2]])
        let report = try status([cluster.nodes[2]])
        #expect(
          report.output.contains("! \(cluster.nodes[1].address) does not answer: it was shut down"))
        #expect(report.output.contains("If one more voter fails, the cluster stops."))
        try cluster.nodes[1].startAgain()
        try eventually("everything is well again") {
          try status([cluster.nodes[2]]).output.hasSuffix("No problems found.\n") ? () : nil
        }
      }
    }

    @Test(
      "one disk is full: the node exits with status 74, and the others report the cause",
      .enabled(if: SmallDisk.isPermitted, "small file systems cannot be mounted here"))
    func fullDisk() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let disk = try SmallDisk(at: "\(folder.path)/small")
      let ports = try (0..<3).map { _ in try Port() }
      let nodes = try ports.enumerated().map { number, port in
        try NodeProcess(
          at: port, peers: ports.map(\.address).filter { $0 != port.address },
          options: StoreChoice.database.options(
            volume: number == 2 ? "\(disk.path)/node" : "\(folder.path)/node-\(number)"))
      }
      defer {
        for node in nodes { _ = try? node.end(by: SIGKILL) }
        disk.unmount()
      }
      for node in nodes { try node.awaitLeader() }
      let value = "\"" + String(repeating: "x", count: 200_000) + "\""
      try eventually("the disk is full", within: 60) {
        _ = try nodes[0].ask(Request.put("k", value))
        return nodes[2].isAlive ? nil : ()
      }
      #expect(nodes[2].process.end == .exited(74), "\(nodes[2].log.suffix(2_000))")
      let report = try status([nodes[0]])
      #expect(report.end == .exited(1))
      #expect(report.output.contains("because its disk is full"), "\(report.output)")
      #expect(report.output.contains("Free space on the disk of its --volume"))
      #expect(try nodes[1].insist(on: Request.put("after", "1")).isSuccess)
    }

    @Test(
      "an isolated node still responds: the report names its broken links and its clients' plight",
      .tags(.heavy),
      .enabled("networks can be made") { SeparateHosts.isPossible }, arguments: [false, true])
    func partitioned(isLeaderCutOff: Bool) async throws {
      let hosts = try SeparateHosts(3)
      defer { hosts.remove() }
      let addresses = hosts.addresses
      let processes = try hosts.startNodes()
      defer { for process in processes { process.send(SIGKILL) } }
      func report(_ asked: Int) throws -> EndedCommand {
        try EndedCommand(["status", "--ip", addresses[asked]])
      }
      try eventually("it is well") {
        try report(0).output.hasSuffix("No problems found.\n") ? () : nil
      }
      let leader = try #require(
        (0..<3).first { number in
          let answer = try? SocketClient(to: 5000, of: hosts.host(number), patience: 5).ask(Request.status)
          let status = answer.flatMap { try? NodeStatus($0) }
          return status?.role == "leader"
        })
      let lost = isLeaderCutOff ? leader : (leader + 1) % 3
      hosts.setCut(lost, true)
      let other = (lost + 1) % 3
      try eventually("the others say who is cut off", within: 60) {
        let report = try report(other)
        return report.end == .exited(1) && report.output.contains("! \(addresses[lost]) does not reach")
          && report.output.contains("is cut off from the majority, and cannot serve its clients")
          && report.output.contains("Check the network and the firewalls between them") ? () : nil
      }
      // This also holds for a report from the isolated node, which may not know the other nodes by now.
      let asked = try report(lost)
      #expect(asked.end == .exited(1))
      #expect(asked.output.contains("is cut off from the majority"), "\(asked.output)")
      hosts.setCut(lost, false)
      try eventually("it is well again", within: 60) {
        try report(lost).output.hasSuffix("No problems found.\n") ? () : nil
      }
    }

    @Test("one belongs to another cluster, and one still waits for its peers", .tags(.heavy))
    func foreignNodes() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let folder = try TemporaryDirectory()
        defer { folder.remove() }
        let place = cluster.nodes[2]
        try place.end(by: SIGKILL)
        // Without a name of its own, it would take itself for the member at that address.
        let alone = try NodeProcess(
          at: place.port,
          options: StoreChoice.database.options(volume: "\(folder.path)/alone") + ["--cluster-name", "alone"])
        defer { alone.send(SIGKILL) }
        try alone.awaitLeader()
        try cluster.nodes[0].insist(on: Request.put("k", "1"))
        let report = try status([cluster.nodes[0]])
        #expect(report.output.contains("! The node at \(place.address) belongs to another cluster"))
        #expect(report.output.contains("the right --volume"))
        try runSuggestions(of: report)
        let add = try EndedCommand(["member", "add", place.address, "--ip", cluster.nodes[0].address])
        #expect(add.end == .exited(64))
        #expect(add.errors.contains("is a node of another cluster"))

        let port = try Port()
        let missing = try Port()
        let waiting = try NodeProcess(at: port, peers: [missing.address])
        defer { waiting.send(SIGKILL) }
        try waiting.awaitAnswer()
        let founding = try status([waiting])
        #expect(founding.end == .exited(1))
        #expect(founding.output.contains("is not in a cluster yet: it waits for \(missing.address)"))
        #expect(founding.output.contains("Start \(missing.address), with the same set of addresses"))
      }
    }

    @Test("it refreshes until interrupted, even while nodes come and go")
    func watch() async throws {
      try await withCluster(of: 3) { cluster in
        let child = try ChildProcess(
          try BuiltProduct.path("raftnode"),
          ["status", "--ip", cluster.nodes[0].address, "--watch", "1", "--json"])
        defer { child.send(SIGKILL) }
        try eventually("it is well") { child.output.contains(#""troubles":[]"#) ? () : nil }
        // The node named on the command line is gone, but the command knows the others by now.
        try cluster.nodes[0].end(by: SIGKILL)
        try eventually("it is not well") { child.output.contains(#""code":"no_answer""#) ? () : nil }
        child.send(SIGINT)
        #expect(try child.awaitEnd() == .killed(signal: SIGINT))
        for line in child.output.split(separator: "\n") {
          #expect((try? JSONSerialization.jsonObject(with: Data(line.utf8))) is [String: Any], "\(line)")
        }
      }
    }
  }

  @Suite("Adding and replacing members by hand")
  struct MemberCommandTests {
    private func voters(_ node: NodeProcess) throws -> [String] {
      try node.status()?.members.filter { $0.role == "voter" }.map(\.address).sorted() ?? []
    }

    @Test("a durable member that lost its disk is replaced at its address, through any node")
    func replaceAtSameAddress() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let folder = try TemporaryDirectory()
        defer { folder.remove() }
        try cluster.nodes[0].insist(on: Request.put("k", "1"))
        let lost = cluster.nodes[1]
        let former = try #require(try lost.status()).id
        try lost.end(by: SIGKILL)
        let others = cluster.others(than: lost)
        try cluster.awaitLeader(among: others)
        let new = try NodeProcess(
          at: lost.port, peers: [others[0].address],
          options: StoreChoice.database.options(volume: "\(folder.path)/new"))
        defer { _ = try? new.end(by: SIGKILL) }
        try new.awaitLog("member replace")
        #expect(
          try EndedCommand(["status", "--ip", others[0].address]).output.contains(
            "member replace \(lost.address)"))
        let command = try EndedCommand([
          "member", "replace", lost.address, lost.address, "--ip",
          others.map(\.address).joined(separator: ","), "--json",
        ])
        #expect(command.end == .exited(0), "\(command.errors)")
        let result = try JSONSerialization.jsonObject(with: Data(command.output.utf8)) as? [String: String]
        #expect(result?["replaced"] == former)
        let id = try #require(try new.status()).id
        #expect(result?["id"] == id)
        for node in others + [new] {
          try eventually("\(node.address) knows that the new node votes") {
            try node.status()?.members.first { $0.id == id }?.role == "voter"
          }
        }
        try eventually("the former member is gone") {
          try voters(others[1]) == cluster.nodes.map(\.address).sorted()
        }
        #expect(try new.insist(on: Request.get("k")).value == "1")
        // If the same command is repeated by address, it doesn't name the new node as the one to stop.
        let leader = try cluster.awaitLeader(among: others).node
        let order =
          #"{"type":"member","action":"replace","addr":"\#(lost.address)","with":"\#(lost.address)"}"#
        #expect(try leader.ask(order).isSuccess)
        #expect(
          try leader.ask(#"{"type":"member","action":"remove","addr":"\#(lost.address)"}"#).refusal != nil)
        #expect(try new.status()?.members.contains { $0.id == id } == true)
        // The replaced node restarts with its old disk. It learns of its removal, and exits.
        try new.end(by: SIGKILL)
        try lost.startAgain()
        #expect(try lost.process.awaitEnd() == .exited(77))
      }
    }

    @Test(
      "a node at another address replaces a member, even if it joins after the command started", .tags(.heavy)
    )
    func replaceElsewhere() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let folder = try TemporaryDirectory()
        defer { folder.remove() }
        let lost = cluster.nodes[2]
        try lost.end(by: SIGKILL)
        let asked = cluster.nodes[0]
        try cluster.awaitLeader(among: cluster.others(than: lost))
        let port = try Port()
        let waiting = try ChildProcess(
          try BuiltProduct.path("raftnode"),
          ["member", "replace", lost.address, port.address, "--ip", asked.address])
        defer { waiting.send(SIGKILL) }
        try eventually("it says what it waits for") {
          waiting.errors.contains("no node is at \(port.address)") ? () : nil
        }
        let new = try NodeProcess(
          at: port, peers: [asked.address],
          options: StoreChoice.database.options(volume: "\(folder.path)/new"))
        defer { _ = try? new.end(by: SIGKILL) }
        #expect(try waiting.awaitEnd(within: 60) == .exited(0), "\(waiting.errors)")
        let members = [cluster.nodes[0].address, cluster.nodes[1].address, port.address].sorted()
        try eventually("\(members) are the voters") { try voters(cluster.nodes[1]) == members }

        let again = try EndedCommand(["member", "replace", lost.address, port.address, "--ip", asked.address])
        #expect(again.end == .exited(64))
        #expect(again.errors.contains("no member has the address or id"))
        let never = try EndedCommand([
          "member", "replace", new.address, "127.0.0.1:1", "--ip", asked.address, "--patience", "1",
        ])
        #expect(never.end == .exited(75))
        #expect(never.errors.contains("no node is at 127.0.0.1:1"))
        #expect(try voters(cluster.nodes[1]) == members, "nothing has changed")
      }
    }

    @Test("adding a member waits until the new node votes, and reports what it is waiting for")
    func add() async throws {
      try await withCluster(of: 1) { cluster in
        let port = try Port()
        let asked = cluster.nodes[0]
        let waiting = try ChildProcess(
          try BuiltProduct.path("raftnode"), ["member", "add", port.address, "--ip", asked.address, "--json"])
        defer { waiting.send(SIGKILL) }
        try eventually("it says how to start it") {
          waiting.errors.contains("raftnode --ip \(port.address) --peers \(asked.address)") ? () : nil
        }
        let folder = try TemporaryDirectory()
        defer { folder.remove() }
        let new = try NodeProcess(
          at: port, peers: [asked.address],
          options: StoreChoice.ofThisRun.options(volume: "\(folder.path)/new"))
        defer { _ = try? new.end(by: SIGKILL) }
        #expect(try waiting.awaitEnd(within: 60) == .exited(0), "\(waiting.errors)")
        #expect(waiting.output.contains(#""addr":"\#(port.address)""#))
        #expect(try voters(asked) == [asked.address, port.address].sorted())
        let list = try EndedCommand(["member", "list", "--ip", port.address]).output
        #expect(list.contains(asked.address) && list.contains("leads"), "\(list)")
        let late = try EndedCommand([
          "member", "add", "127.0.0.1:1", "--ip", asked.address, "--patience", "1",
        ])
        #expect(late.end == .exited(75))
        #expect(late.errors.contains("127.0.0.1:1 does not vote within 1 s"))
      }
    }
  }
}

/// A file system of a few megabytes.
final class SmallDisk: Sendable {
  let path: String

  /// Whether this process may mount a file system.
  static let isPermitted: Bool = {
    guard let folder = try? TemporaryDirectory() else { return false }
    defer { folder.remove() }
    guard let disk = try? SmallDisk(at: "\(folder.path)/try") else { return false }
    disk.unmount()
    return true
  }()

  init(at path: String) throws {
    self.path = path
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    let mount = try ChildProcess("mount", ["-t", "tmpfs", "-o", "size=8m", "raftnode-test", path])
    guard try mount.awaitEnd() == .exited(0) else { throw NeverHappened("a small file system is mounted") }
  }

  func unmount() { _ = try? ChildProcess("umount", ["--lazy", path]).awaitEnd() }
}
