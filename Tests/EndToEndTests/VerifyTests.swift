import Foundation
import RaftCore
import RaftKVMachine
import RaftStore
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Nodes prove that they have the same data", .tags(.heavy))
  struct VerifyTests {
    private static let admin = ["RAFTNODE_USER": "root", "RAFTNODE_PASSWORD": "secret"]

    /// Flips a bit in the value of a key, in the directory of a stopped node. All checksums are right afterwards.
    private static func changeByte(of key: String, in volume: String) throws {
      var store = try Volume.open(VolumeOptions(path: volume), keepsState: true)
      _ = try store.recover()
      let state = try #require(try store.openState())
      let stored = KeyLayout.storedKey(namespace: Bytes("default".utf8), key: Bytes(key.utf8))
      var value = try #require(state.get(stored))
      value[value.count - 1] ^= 1
      state.put(value, for: stored)
      try state.flush()
    }

    private func spoil(_ node: NodeProcess, key: String) throws {
      try node.insist(on: Request.get(key))
      try node.end(by: SIGTERM)
      try Self.changeByte(of: key, in: try #require(node.volume))
      try node.startAgain()
      try node.awaitAnswer()
      try node.insist(on: Request.get(key))
    }

    @Test(
      "with one byte changed, verify names the node and the key, the node stops serving, and a repair loses nothing"
    )
    func oneByte() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let leader = try cluster.awaitLeader().node
        let wrong = cluster.others(than: leader)[0]
        let ip = ["--ip", leader.address]
        for key in ["a", "balance", "z"] { try leader.insist(on: Request.put(key, "100")) }
        let workload = Workload(on: cluster, keys: (0..<8).map { "key-\($0)" })
        async let history = workload.run(clients: 2)
        let repaired = Result {
          try spoil(wrong, key: "balance")
          let subscriber = try RedisSocket(to: wrong.port.number)
          #expect(try subscriber.ask("SUBSCRIBE", "news").contains("news"))
          let verify = try operate(["verify"] + ip)
          #expect(verify.end == .exited(1), "\(verify)")
          #expect(verify.output.contains("! The data of \(wrong.address) differs from that of"), "\(verify)")
          #expect(
            verify.output.contains("differences:\n    key \"balance\" in namespace \"default\"\n  Decide"))
          try wrong.awaitLog("error the state of this node differs")
          #expect(subscriber.rest().isOver)
          try expectOutvoted(wrong, leader: leader)
          try wrong.end(by: SIGKILL)
          try wrong.startAgain()
          try wrong.awaitLeader()
          try eventually("it has applied its log again") {
            try wrong.ask(#"{"type":"snapshot"}"#).refusal?.message.contains("users") == true ? nil : ()
          }
          try expectOutvoted(wrong, leader: leader)
          try workload.awaitWrites(10)
          try repair(wrong, from: leader)
          try workload.awaitWrites(10)
        }
        workload.stop()
        var operations = await history
        try repaired.get()
        for node in cluster.nodes {
          operations += try workload.readAll(through: node)
          #expect(try node.insist(on: Request.get("balance")).value == "100")
        }
        #expect(operations.contradictions == [])
        #expect(try operate(["verify"] + ip).end == .exited(0))
        try wrong.end(by: SIGTERM)
        #expect(try operate(["check", try #require(wrong.volume)]).end == .exited(0))
      }
    }

    private func expectOutvoted(_ wrong: NodeProcess, leader: NodeProcess) throws {
      let stale = #"{"type":"get","key":"balance","consistency":"stale"}"#
      for request in [Request.get("balance"), stale, Request.put("b", "1"), #"{"type":"snapshot"}"#] {
        let refusal = try wrong.ask(request).refusal
        #expect(
          refusal?.code == "not_ready" && refusal?.message.contains("data differs") == true, "\(request)")
      }
      let reply = try RedisSocket(to: wrong.port.number).ask("GET", "balance")
      #expect(reply.hasPrefix("-LOADING") && reply.contains("needs repair"), "\(reply)")
      let ready = try HTTPAnswer(of: "/readyz", at: wrong.port.number)
      #expect(ready.status == "503" && ready.body.contains("data differs"))
      #expect(try HTTPAnswer(of: "/metrics", at: wrong.port.number).body.contains("\nraftnode_outvoted 1\n"))
      #expect(
        try HTTPAnswer(of: "/metrics", at: leader.port.number).body.contains("\nraftnode_data_differs 1\n"))
      let health = try HTTPAnswer(of: "/health", at: leader.port.number)
      #expect(
        health.status == "200" && health.body.contains(#""code":"data_differs","node":"\#(wrong.address)""#))
      let status = try operate(["status", "--ip", wrong.address])
      #expect(status.end == .exited(1) && status.output.contains("! The data of \(wrong.address) differs"))
    }

    private func repair(_ wrong: NodeProcess, from source: NodeProcess) throws {
      let misdirected = #"{"type":"repair","addr":"\#(wrong.address)","from":"\#(wrong.address)"}"#
      #expect(try source.ask(misdirected).refusal?.code == "refused")
      let repair = try operate([
        "member", "repair", wrong.address, "--from", source.address, "--ip", source.address,
      ])
      #expect(
        repair.end == .exited(0) && repair.output.contains("All 3 members have the same data"), "\(repair)")
      let aside = try #require(repair.output.firstMatch(of: /is in (\S+\.snapshot)/)?.output.1, "\(repair)")
      #expect(try operate(["snapshot", "inspect", String(aside)]).end == .exited(0))
      #expect(try wrong.ask(Request.get("balance")).value == "100")
    }

    @Test("an outvoted node lets in only its operator and makes no backup, and old backups stay")
    func usersAndBackups() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      try await withCluster(of: 3, store: .database) { cluster in
        let leader = try cluster.awaitLeader().node
        let wrong = cluster.others(than: leader).min { $0.address < $1.address } ?? leader
        func run(_ words: String...) throws -> (end: ProcessEnd, output: String, errors: String) {
          try operate(words + ["--ip", leader.address], environment: Self.admin)
        }
        try leader.insist(on: Request.put("k", "1"))
        try spoil(wrong, key: "k")
        try addUsers(through: leader)
        let app = #"{"type":"verify","auth":["app","secret"]}"#
        #expect(try leader.ask(app).refusal?.code == "forbidden")
        let verify = try run("verify", "--json")
        #expect(verify.output.contains(#""keys":[{"key":"k","namespace":"default","#), "\(verify)")
        try wrong.awaitLog("serves no clients")
        #expect(try wrong.ask(Request.status).refusal?.code == "login_required")
        #expect(try HTTPAnswer(of: "/metrics", at: wrong.port.number).status == "401")

        #expect(try run("backup", "schedule", "file://\(folder.path)", "--keep", "3").end == .exited(0))
        func count() throws -> Int {
          try FileManager.default.subpathsOfDirectory(atPath: folder.path).count { $0.hasSuffix(".snapshot") }
        }
        try eventually("there are five backups") { try run("backup", "now").end == .exited(0) && count() > 4 }
        #expect(try run("backup").output.contains("not deleted: the nodes have different data"))
        #expect(!wrong.log.replacing("set the backup schedule", with: "").contains("backup"))
        #expect(try run("member", "repair", wrong.address, "--from", leader.address).end == .exited(0))
        try eventually("old backups are deleted") {
          try run("backup", "now").end == .exited(0) && count() == 4
        }
      }
    }

    private func addUsers(through node: NodeProcess) throws {
      let login = #""auth":["root","secret"]"#
      try node.insist(
        on: #"{"type":"user","action":"set","user":"root","rules":["on",">secret","~*","&*","+@all"]}"#)
      try node.insist(
        on: #"{"type":"user","action":"set","user":"app","rules":["on",">secret","~*","+@read"],\#(login)}"#)
      try node.insist(on: #"{"type":"user","action":"set","user":"default","rules":["off"],\#(login)}"#)
    }

    @Test("both stores agree, also after expiry, reclaiming and restarts; a missed check doesn't pass")
    func bothStores() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let ports = try (0..<3).map { _ in try Port() }
      let nodes = try ports.enumerated().map { number, port in
        try NodeProcess(
          at: port, peers: ports.map(\.address),
          options: ["--store", number == 0 ? "memory" : "database", "--volume", "\(folder.path)/\(number)"]
            + ["--verify-every", "1"])
      }
      defer { nodes.kill() }
      for node in nodes { try node.awaitLeader() }
      let ip = ["--ip", nodes[1].address]
      func expectAgreement() throws {
        try eventually("all three agree") {
          let verify = try operate(["verify"] + ip)
          try #require(verify.end != .exited(1), "\(verify)")
          return verify.output.hasPrefix("All 3 members")
        }
      }
      // A node that has never been restarted saves its former data too.
      try expectAgreement()
      for node in nodes[..<2] {
        let repair = try operate(["member", "repair", node.address, "--from", nodes[2].address] + ip)
        #expect(repair.output.contains("Its former data is in /"), "\(repair)")
      }
      for (node, signal) in [(nodes[2], SIGKILL), (nodes[1], SIGTERM), (nodes[0], SIGKILL)] {
        try fill(through: nodes[1])
        try eventually("\(node.address) can stop") {
          try operate(["status", "--can-stop", node.address] + ip).end == .exited(0)
        }
        try node.end(by: signal)
        if node === nodes[2] {
          let verify = try operate(["verify"] + ip)
          #expect(
            verify.end == .exited(75) && verify.output.contains("no digest from \(node.address)"), "\(verify)"
          )
          let next = try operate(["status", "--can-stop", nodes[0].address] + ip)
          #expect(
            next.end == .exited(1) && next.output.contains("\(node.address) is not reachable"), "\(next)")
        }
        try node.startAgain()
        try node.awaitAnswer()
        try node.insist(on: Request.get("k"))
        try expectAgreement()
      }
      #expect(try operate(["status"] + ip).output.contains("- The data of all members was last compared"))
      #expect(nodes.allSatisfy { !$0.log.contains("differ") })
    }

    private func fill(through node: NodeProcess) throws {
      let session = try node.insist(on: #"{"type":"session"}"#).fields["session"] as? Int ?? 0
      try node.insist(on: #"{"type":"incr","key":"n","session":\#(session),"seq":1}"#)
      let client = try RedisSocket(to: node.port.number)
      let members = (0..<1_500).map { "\($0)" }.joined(separator: " ")
      for line in [
        "SET brief x PX 50", "SET lasting x EX 1000", "HSET h a 1 b 2", "ZADD z 1 a 2 b", "RPUSH l a b",
        "XADD s * a b",
        "SADD gone \(members)", "DEL gone", "SADD fading \(members)", "PEXPIRE fading 100", "PFADD p a b",
        "SELECT 1", "SET brief x EX 1000", "HSET h a 1", "FLUSHDB",
      ] {
        _ = try client.ask(line: line)
      }
    }
  }
}
