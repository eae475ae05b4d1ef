import Foundation
import RaftTestSupport
import Testing

extension EndToEnd {
  @Suite("Restarted nodes with a database")
  struct RestartTests {
    @Test(
      "keep every acknowledged write, however they exited", .long, arguments: [SIGTERM, SIGKILL])
    func alone(signal: Int32) async throws {
      try await withNode(store: .database) { node in
        for round in 0..<3 {
          let client = try node.connect()
          for number in 0..<50 {
            #expect(try client.ask(Request.put("k-\(round)-\(number)", "\(number)")).isSuccess)
          }
          #expect(try client.ask(Request.delete("k-\(round)-7")).isSuccess)
          try node.end(by: signal)
          try node.startAgain()
          try node.awaitLeader()
          for earlier in 0...round {
            #expect(try node.ask(Request.get("k-\(earlier)-49")).value == "49")
            #expect(try node.ask(Request.get("k-\(earlier)-7")).value == "null")
          }
        }
        try node.awaitLog(" ms: replayed ")
      }
    }

    @Test("keep every acknowledged write if all of them are killed at once", .tags(.slow))
    func all() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        for round in 0..<3 {
          try cluster.awaitLeader()
          let client = try cluster.nodes[round].connect()
          for number in 0..<100 {
            #expect(try client.ask(Request.put("k-\(round)-\(number)", "\(number)")).isSuccess)
          }
          for node in cluster.nodes { node.send(SIGKILL) }
          for node in cluster.nodes { _ = try node.process.awaitEnd() }
          for node in cluster.nodes { try node.startAgain() }
          try cluster.awaitLeader()
          for earlier in 0...round {
            for number in [0, 42, 99] {
              #expect(
                try cluster.nodes[(round + 1) % 3].insist(on: Request.get("k-\(earlier)-\(number)")).value
                  == "\(number)")
            }
          }
        }
      }
    }

    @Test("exit with one line and status 74 if another process uses their volume")
    func twoOnOneVolume() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let options = StoreChoice.database.options(volume: folder.path)
      let first = try NodeProcess(at: try Port(), options: options)
      defer { first.send(SIGKILL) }
      try first.awaitLeader()
      let second = try NodeProcess(at: try Port(), options: options)
      #expect(try second.process.awaitEnd() == .exited(74))
      #expect(second.log.split(separator: "\n").count == 1, "\(second.log)")
      #expect(second.log.contains(folder.path))
      #expect(try first.ask(Request.put("k", "1")).isSuccess)
    }
  }
}
