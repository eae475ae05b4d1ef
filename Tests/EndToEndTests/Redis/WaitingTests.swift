import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Clients that wait for an element")
  struct WaitingTests {
    private func connect(to node: NodeProcess) throws -> RedisSocket {
      let client = try RedisSocket(to: node.port.number)
      try #require(try client.ask("SET", "ready", "1") == "+OK\r\n")
      return client
    }

    private func awaitWaiting(_ count: Int, at client: RedisSocket) throws {
      try eventually("\(count) clients wait") {
        try client.ask("INFO", "clients").contains("blocked_clients:\(count)") ? () : nil
      }
    }

    @Test("get one that is pushed in the same log entry, or that another woken client has left")
    func wakeUps() async throws {
      try await withNode { node in
        let (first, second, pusher) = (try connect(to: node), try connect(to: node), try connect(to: node))
        let own = try first.ask("CLIENT", "ID").filter(\.isNumber)
        #expect(
          try first.ask("CLIENT", "UNBLOCK", own) == ":0\r\n", "a client that names itself isn't waiting")
        for _ in 0..<5 {
          // After a pause, the node reads both requests in one turn.
          node.send(SIGSTOP)
          try first.send(line: "BLPOP q 0")
          try pusher.send(line: "LPUSH q v")
          node.send(SIGCONT)
          #expect(try pusher.text() == ":1\r\n")
          #expect(try first.text().hasSuffix("v\r\n"))
        }
        try first.send(line: "BLPOP a b 0")
        try awaitWaiting(1, at: pusher)
        try second.send(line: "BLPOP b 0")
        try awaitWaiting(2, at: pusher)
        #expect(try pusher.ask("CLIENT", "LIST").components(separatedBy: " cmd=blpop ").count == 3)
        for line in ["MULTI", "LPUSH b y", "LPUSH a x", "EXEC"] { _ = try pusher.ask(line: line) }
        #expect(try first.text().hasSuffix("x\r\n"))
        #expect(try second.text().hasSuffix("y\r\n"))
      }
    }

    @Test("don't hold up others if one of their keys gets another type")
    func otherType() async throws {
      try await withNode { node in
        let (first, second, pusher) = (try connect(to: node), try connect(to: node), try connect(to: node))
        try first.send(line: "BLPOP a b 0")
        try awaitWaiting(1, at: pusher)
        try second.send(line: "BLPOP b 0")
        try awaitWaiting(2, at: pusher)
        for line in ["SET a x", "RPUSH b v"] { _ = try pusher.ask(line: line) }
        #expect(try second.text().hasSuffix("v\r\n"))
        #expect(try first.text().hasPrefix("-WRONGTYPE"))
      }
    }

    @Test("keep waiting for a stream whose key has another type for a while")
    func replacedStream() async throws {
      try await withNode { node in
        let (reader, other) = (try connect(to: node), try connect(to: node))
        _ = try other.ask(line: "XADD s 1 f v")
        try reader.send(line: "XREAD BLOCK 0 STREAMS s $")
        try awaitWaiting(1, at: other)
        for line in ["SET s text", "DEL s", "XADD s 2 f v"] { _ = try other.ask(line: line) }
        #expect(try reader.text().contains("2-0"))
      }
    }

    @Test("get published messages in order, even if the next entry changes more than the history holds")
    func messages() async throws {
      try await withNode { node in
        let (first, second) = (try connect(to: node), try connect(to: node))
        let (publisher, writer) = (try connect(to: node), try connect(to: node))
        _ = try first.ask(line: "SUBSCRIBE c")
        _ = try second.ask(line: "PSUBSCRIBE c*")
        for _ in 0..<3 {
          for line in ["MULTI"] + Array(repeating: "SETBIT b 8000000 1", count: 20) {
            _ = try writer.ask(line: line)
          }
          for line in ["MULTI", "PUBLISH c 1", "PUBLISH c 2"] { _ = try publisher.ask(line: line) }
          // After a pause, the node applies both transactions in one turn.
          node.send(SIGSTOP)
          for client in [publisher, writer] { try client.send(line: "EXEC") }
          node.send(SIGCONT)
          for client in [publisher, writer] { _ = try client.text() }
          for number in 1...2 {
            let end = "$1\r\nc\r\n$1\r\n\(number)\r\n"
            #expect(try first.text() == "*3\r\n$7\r\nmessage\r\n" + end)
            #expect(try second.text() == "*4\r\n$8\r\npmessage\r\n$2\r\nc*\r\n" + end)
          }
        }
      }
    }

    @Test("aren't held up by a client that doesn't read")
    func unreadOutput() async throws {
      try await withNode(["--request-timeout", "300"]) { node in
        let (first, second, pusher) = (try connect(to: node), try connect(to: node), try connect(to: node))
        for line in ["HELLO 3", "SUBSCRIBE c", "BLPOP q 0"] { try first.send(line: line) }
        try awaitWaiting(1, at: pusher)
        try second.send(line: "BLPOP q 0")
        try awaitWaiting(2, at: pusher)
        let message = String(repeating: "x", count: 1_000_000)
        for _ in 0..<12 { _ = try pusher.ask("PUBLISH", "c", message) }
        _ = try pusher.ask(line: "RPUSH q a b")
        #expect(try second.text().hasSuffix("b\r\n"))
      }
    }

    @Test("get an error if their consumer group is removed")
    func removedGroup() async throws {
      try await withNode { node in
        let (reader, other) = (try connect(to: node), try connect(to: node))
        for (removal, error) in [
          ("XGROUP DESTROY s g", "-NOGROUP"), ("DEL s", "-NOGROUP"), ("SET s v", "-UNBLOCKED"),
        ] {
          #expect(try other.ask(line: "XGROUP CREATE s g $ MKSTREAM") == "+OK\r\n")
          try reader.send(line: "XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
          try awaitWaiting(1, at: other)
          _ = try other.ask(line: removal)
          #expect(try reader.text().hasPrefix(error))
        }
      }
    }

    @Test("get each element exactly once, at whichever node they wait, while the leader is killed")
    func failover() async throws {
      try await withCluster(of: 3, ["--request-timeout", "30"]) { cluster in
        let leader = try cluster.awaitLeader().node
        let others = cluster.others(than: leader)
        let pushers = try others.map(connect)
        let takers = try (0..<20).map { try connect(to: others[$0 % 2]) }
        for taker in takers { try taker.send(line: "BRPOP q 0") }
        for pusher in pushers { try awaitWaiting(10, at: pusher) }
        for number in takers.indices {
          try pushers[number % 2].send(line: "LPUSH q \(number)")
          if number == 10 { try leader.end(by: SIGKILL) }
          #expect(try pushers[number % 2].text().hasPrefix(":"))
        }
        let taken = try takers.compactMap { Int(try $0.text().split(separator: "\r\n").last ?? "") }
        #expect(taken.sorted() == Array(takers.indices))
        #expect(try pushers[0].ask("LLEN", "q") == ":0\r\n")
      }
    }
  }
}
