import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Status, the page and /health tell the truth", .tags(.heavy))
  struct VerdictTests {
    private func verdict(of node: NodeProcess) throws -> [String: Any] {
      let body = try HTTPAnswer(of: "/health", at: node.port.number).body
      return try #require(try Answer(body).fields["verdict"] as? [String: Any], "\(body)")
    }

    @Test("a follower knows which nodes can stop, and that backups fail")
    func follower() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      try await withCluster(of: 3) { cluster in
        let leader = try cluster.awaitLeader().node
        let others = cluster.others(than: leader)
        try eventually("all is well") {
          let verdict = try verdict(of: others[0])
          return verdict["healthy"] as? Bool == true && verdict["can_lose_any"] as? Bool == true
        }
        try Data().write(to: URL(filePath: "\(folder.path)/file"))
        try leader.insist(
          on:
            #"{"type":"backup","action":"schedule","to":"file://\#(folder.path)/file/x","every":60,"copies":3}"#
        )
        try eventually("the backup has failed") {
          let problems = try verdict(of: others[0])["problems"] as? [[String: Any]]
          return problems?.map { $0["code"] as? String } == ["backup_failed"]
        }
        #expect(try verdict(of: others[0])["healthy"] as? Bool == false)
        #expect(try HTTPAnswer(of: "/health", at: others[0].port.number).status == "200")
        others[1].send(SIGSTOP)
        try eventually("only the suspended node can stop") {
          try verdict(of: others[0])["can_stop"] as? [String] == [others[1].address]
        }
      }
    }

    @Test("two nodes that restart at each other's address are recorded there", arguments: [false, true])
    func exchange(includesLeader: Bool) async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let leader = try cluster.awaitLeader().node
        let others = cluster.others(than: leader)
        let pair = includesLeader ? [leader, others[0]] : others
        try leader.insist(on: Request.put("a", "1"))
        let ids = try pair.map { try $0.awaitAnswer().id }
        pair.kill()
        let volumes = try pair.map { try #require($0.volume) }
        for (from, to) in [
          (volumes[0], volumes[0] + "-"), (volumes[1], volumes[0]), (volumes[0] + "-", volumes[1]),
        ] {
          try FileManager.default.moveItem(atPath: from, toPath: to)
        }
        for node in pair { try node.startAgain() }
        try eventually("the moves are recorded") {
          let members = try pair[0].status()?.members ?? []
          return ids.map { id in members.first { $0.id == id }?.address } == [
            pair[1].address, pair[0].address,
          ]
        }
        try eventually("status finds no problem") {
          try operate(["status", "--ip", pair[0].address]).end == .exited(0)
        }
      }
    }

    @Test("with users, a member whose directory was emptied gets the command that replaces it")
    func emptied() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let leader = try cluster.awaitLeader().node
        let empty = cluster.others(than: leader)[0]
        try leader.insist(
          on: #"{"type":"user","action":"set","user":"root","rules":["on",">secret","~*","&*","+@all"]}"#)
        try empty.end(by: SIGKILL)
        try FileManager.default.removeItem(atPath: try #require(empty.volume))
        try empty.startAgain()
        try empty.awaitAnswer()
        let status = try operate(
          ["status", "--ip", leader.address],
          environment: ["RAFTNODE_USER": "root", "RAFTNODE_PASSWORD": "secret"])
        #expect(status.output.contains("has no data, and is trying to join"), "\(status)")
        #expect(
          status.output.contains("raftnode member replace \(empty.address) \(empty.address)"), "\(status)")
      }
    }
  }
}
