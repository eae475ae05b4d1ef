import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Nodes that are not what their address suggests")
  struct ForeignNodeTests {
    @Test(
      "and are new with another cluster name, or with none, don't join",
      arguments: [["--cluster-name", "b"], []])
    func anotherName(_ options: [String]) async throws {
      let member = try NodeProcess(at: try Port(), options: ["--cluster-name", "a"])
      defer { member.send(SIGKILL) }
      try member.awaitLeader()
      let stranger = try NodeProcess(at: try Port(), peers: [member.address], options: options)
      defer { stranger.send(SIGKILL) }
      try stranger.awaitLog("the cluster name 'a'")
      let fellow = try NodeProcess(at: try Port(), peers: [member.address], options: ["--cluster-name", "a"])
      defer { fellow.send(SIGKILL) }
      try fellow.awaitLeader()
      try eventually("only the node of the same name has joined") {
        try member.status()?.members.map(\.address).sorted() == [member.address, fellow.address].sorted()
      }
    }

    @Test("and are of another cluster, are kept apart, with a line on both sides (scenario 58)")
    func anotherCluster() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      try await withCluster(of: 3, store: .database) { cluster in
        try cluster.awaitLeader()
        try cluster.nodes[0].insist(on: Request.put("whose", "1"))
        let absent = cluster.nodes[0]
        let rest = cluster.others(than: absent)

        // A cluster of one, with data of its own, restarts at a stopped member's address.
        let volume = StoreChoice.database.options(volume: "\(folder.path)/stranger")
        let alone = try NodeProcess(at: try Port(), options: volume)
        try alone.awaitLeader()
        try alone.insist(on: Request.put("whose", "2"))
        try alone.end(by: SIGTERM)
        try absent.end(by: SIGKILL)
        let stranger = try NodeProcess(at: absent.port, peers: rest.map(\.address), options: volume)
        defer { stranger.send(SIGKILL) }
        try stranger.awaitLog("nodes of different clusters don't connect")
        for node in rest { try node.awaitLog("nodes of different clusters don't connect") }
        try stranger.awaitLeader()

        // Neither cluster admits the other's nodes, no data is mixed, and both continue.
        try rest[0].insist(on: Request.put("more", "1"))
        #expect(try rest[1].insist(on: Request.get("whose")).value == "1")
        #expect(try stranger.insist(on: Request.get("whose")).value == "2")
        #expect(try stranger.status()?.members.map(\.address) == [stranger.address])
        #expect(try rest[0].status()?.members.count == 3)
        try eventually("the absent member is unreachable") {
          try rest[0].status()?.members.first { $0.address == absent.address }?.isReachable == false
        }

        try stranger.end(by: SIGKILL)
        try absent.startAgain()
        try cluster.awaitLeader()
        #expect(try absent.insist(on: Request.get("more")).value == "1")
      }
    }

    @Test(
      "and have lost their disk, count for nothing until an operator has removed who they were (scenario 76)")
    func lostDisk() async throws {
      let options = ["--request-timeout", "2"]
      try await withCluster(of: 3, options, store: .database) { cluster in
        try cluster.nodes[0].insist(on: Request.put("kept", "1"))
        let leader = try cluster.awaitLeader().node
        let followers = cluster.others(than: leader)
        let (wiped, other) = (followers[0], followers[1])
        let former = try wiped.awaitAnswer().id
        try wiped.end(by: SIGKILL)
        try FileManager.default.removeItem(atPath: try #require(wiped.volume))
        try wiped.startAgain()
        try wiped.awaitLog("is the address of the disk-backed member \(former)")
        try leader.awaitLog("\(wiped.address) is rejected")
        #expect(try leader.status()?.members.contains { $0.id == former } == true)

        // The wiped node may have voted and acknowledged entries before. If it's the only other node, there
        // is no leader, and nothing is acknowledged.
        try leader.end(by: SIGKILL)
        try eventually("the other one misses the leader") { try other.status()?.leader == nil }
        let answer = try other.ask(Request.put("kept", "2"))
        #expect(answer.refusal?.isNotExecuted == true, "\(answer)")
        #expect(try other.status()?.leader == nil)

        try leader.startAgain()
        try cluster.awaitLeader(among: [leader, other])
        #expect(try other.insist(on: Request.get("kept")).value == "1")
        try eventually("the former one is removed") {
          try [leader, other].contains { node in
            let answer = try node.ask(#"{"type":"member","action":"remove","addr":"\#(former)"}"#)
            return answer.isSuccess || answer.refusal?.code == "not_a_member"
          }
        }
        // Then it joins as a new node, without further commands.
        try eventually("the wiped node is a voter") {
          guard let status = try wiped.status(), status.id != former else { return false }
          return try other.status()?.members.contains { $0.id == status.id && $0.role == "voter" } == true
        }
        #expect(try wiped.insist(on: Request.get("kept")).value == "1")
        #expect(try other.status()?.members.count == 3)
      }
    }

    @Test("and whose log is damaged, do not start; replaced, they have everything again (scenario 63)")
    func damagedLog() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        for number in 0..<50 { try cluster.nodes[0].insist(on: Request.put("key-\(number)", "\(number)")) }
        let leader = try cluster.awaitLeader().node
        let damaged = cluster.others(than: leader)[0]
        let rest = cluster.others(than: damaged)
        let former = try damaged.awaitAnswer().id
        // A read waits until this node has all the writes.
        try damaged.insist(on: Request.get("key-49"))
        try damaged.end(by: SIGKILL)
        let volume = try #require(damaged.volume)
        let folder = "\(volume)/consensus"
        let names = try FileManager.default.contentsOfDirectory(atPath: folder).filter {
          $0.hasSuffix(".segment")
        }
        let file = URL(filePath: "\(folder)/\(try #require(names.max()))")
        var bytes = try Data(contentsOf: file)
        // The file ends in zeros that are not used yet.
        bytes[try #require(bytes.lastIndex { $0 != 0 }) / 2] ^= 1
        try bytes.write(to: file)

        try damaged.startAgain()
        #expect(try damaged.process.awaitEnd() == .exited(74))
        #expect(damaged.log.split(separator: "\n").count == 1, "\(damaged.log)")
        #expect(damaged.log.contains(volume), "\(damaged.log)")
        try rest[0].insist(on: Request.put("meanwhile", "1"))

        try FileManager.default.removeItem(atPath: volume)
        try eventually("the damaged one is removed") {
          try rest.contains { node in
            let answer = try node.ask(#"{"type":"member","action":"remove","addr":"\#(former)"}"#)
            return answer.isSuccess || answer.refusal?.code == "not_a_member"
          }
        }
        try damaged.startAgain()
        try eventually("it is a voter") {
          guard let status = try damaged.status() else { return false }
          return status.members.count == 3 && status.members.allSatisfy { $0.role == "voter" }
        }
        for number in 0..<50 {
          #expect(try damaged.insist(on: Request.get("key-\(number)")).value == "\(number)")
        }
        #expect(try damaged.insist(on: Request.get("meanwhile")).value == "1")
      }
    }
  }
}
