import Foundation
import Testing

@testable import RaftSmokeTests

extension RedisSocket {
  /// Writes all requests before it reads the first reply, as client libraries do. Returns the replies.
  @discardableResult
  fileprivate func pipeline(_ lines: [String]) throws -> [String] {
    try send(lines.flatMap { Self.encoded($0.utf8.split(separator: 32).map { Array($0) }) })
    return try lines.map { _ in try text() }
  }

  /// Returns the reply to EXEC.
  fileprivate func transact(_ lines: [String]) throws -> String {
    try pipeline(["MULTI"] + lines + ["EXEC"]).last ?? ""
  }
}

private func words(_ range: Range<Int>, _ each: (Int) -> String) -> String {
  range.map(each).joined(separator: " ")
}

extension EndToEnd {
  @Suite("Settings of a real cluster")
  struct SettingTests {
    @Test("a limit that is set at one node undoes a transaction at all of them")
    func transactions() async throws {
      try await withCluster(of: 3) { cluster in
        let clients = try cluster.nodes.map { try RedisSocket(to: $0.port.number) }
        try cluster.nodes[0].configure("reply-limit", "1mb")
        #expect(
          try EndedCommand(["config", "set", "work-limit", "0.001", "--ip", cluster.nodes[0].address]).end
            == .exited(0))
        #expect(
          try EndedCommand(["config", "get", "work-limit", "--ip", cluster.nodes[1].address]).output
            == "1ms\n")
        #expect(
          try EndedCommand(["config", "set", "work-limit", "soon", "--ip", cluster.nodes[0].address]).end
            != .exited(0))
        try clients[0].ask("SET", "alice", "100")
        let lines = ["DECRBY alice 100", "ZADD z " + words(0..<1_000) { "\($0) m\($0)" }, "INCRBY bob 100"]
        let refusal = try clients[1].transact(lines)
        #expect(
          refusal.hasPrefix("-EXECABORT") && refusal.contains("1ms, set by raftnode config set work-limit"))
        for client in clients {
          #expect(try client.ask("MGET", "alice", "bob") == "*2\r\n$3\r\n100\r\n$-1\r\n")
        }
        try cluster.nodes[2].configure("work-limit", "5s")
        #expect(try clients[1].transact(lines) == "*3\r\n:0\r\n:1000\r\n:100\r\n")

        #expect(try clients[0].transact(["CONFIG SET notify-keyspace-events E$ hz 20"]) == "*1\r\n+OK\r\n")
        try clients[2].ask("SUBSCRIBE", "__keyevent@0__:set")
        try clients[1].ask("SET", "k", "1")
        #expect(try clients[2].text().hasSuffix("$1\r\nk\r\n"))
        #expect(try clients[0].ask("CONFIG", "GET", "hz").hasSuffix("20\r\n"))
        #expect(try clients[0].ask("CONFIG", "SET", "maxmemory", "1gb", "nothing", "1").contains("'nothing'"))
        #expect(
          try clients[0].ask("CONFIG", "SET", "work-limit", "1s").contains("raftnode config set work-limit"))
      }
    }

    @Test(
      "a cache takes twice its limit, and keeps a key that is only read at a follower; without a policy, it is full"
    )
    func eviction() async throws {
      try await withCluster(of: 3) { cluster in
        let leader = try cluster.awaitLeader().node
        let writer = try RedisSocket(to: leader.port.number)
        let reader = try RedisSocket(to: cluster.others(than: leader)[0].port.number)
        try leader.configure("maxmemory", "20mb")
        #expect(try reader.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru") == "+OK\r\n")
        try eventually("the leader knows it") {
          try writer.ask("CONFIG", "GET", "maxmemory-policy").contains("lru")
        }
        try writer.ask("SET", "hot", "1")
        let value = String(repeating: "v", count: 50_000)
        for round in 0..<80 {
          #expect(Set(try writer.pipeline((0..<10).map { "SET k\(round):\($0) \(value)" })) == ["+OK\r\n"])
          #expect(try reader.ask("GET", "hot") == "$1\r\n1\r\n")
        }
        try eventually("the data is within the limit") {
          let line = try writer.ask("INFO", "memory").split(separator: "\r\n").first {
            $0.hasPrefix("used_memory:")
          }
          return (Int(line?.dropFirst(12) ?? "") ?? .max) <= 20 << 20
        }
        #expect(try writer.pipeline(["EXISTS k0:0", "EXISTS k79:9 k60:0"]) == [":0\r\n", ":2\r\n"])
        #expect(try !writer.ask("INFO", "stats").contains("evicted_keys:0"))

        #expect(
          try writer.ask("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", "1mb") == "+OK\r\n")
        #expect(try writer.ask("SET", "more", "1").hasPrefix("-OOM"))
        #expect(try writer.ask("EVAL", "return redis.call('set', 'more', 1)", "0").hasPrefix("-OOM"))
        #expect(try writer.ask("EVAL", "return redis.call('del', 'hot')", "0") == ":1\r\n")
      }
    }
  }

  @Suite("Work of real size, with the default limits", .tags(.heavy))
  struct RealSizeTests {
    private func withClient(_ body: (RedisSocket) throws -> Void) async throws {
      try await withNode { node in
        try node.configure("work-limit", "5s")
        try body(try RedisSocket(to: node.port.number, patience: 120))
      }
    }

    @Test("large transactions run whole")
    func transactions() async throws {
      try await withClient { client throws in
        let halves = [0..<5_000, 5_000..<10_000].map { words($0) { "\($0) m\($0)" } }
        try client.ask("SET", "alice", "100")
        #expect(
          try client.transact(["DECRBY alice 100"] + halves.map { "ZADD board \($0)" } + ["INCRBY bob 100"])
            == "*4\r\n:0\r\n:5000\r\n:5000\r\n:100\r\n")
        #expect(
          try client.transact(["DEL board", "ZADD board \(halves[0]) \(halves[1])"])
            == "*2\r\n:1\r\n:10000\r\n")
        for _ in 0..<10 { try client.ask("RPUSH", "long", String(repeating: "v", count: 1 << 20)) }
        #expect(
          try client.transact(Array(repeating: "LPOP long", count: 10)).utf8.count == 5 + 10 * (1 << 20 + 12))
        // As BullMQ adds jobs with a long script, and RQ with several commands each.
        let script = "redis.call('hset', KEYS[1], 'a', 1) return redis.call('lpush', 'wait', KEYS[1]) --"
        let digest = try client.ask("SCRIPT", "LOAD", script + String(repeating: "x", count: 30_000)).utf8
          .dropFirst(5).prefix(40)
        #expect(
          try client.transact((0..<500).map { "EVALSHA \(String(decoding: digest, as: UTF8.self)) 1 b\($0)" })
            .hasSuffix(":500\r\n"))
        let jobs = (0..<3_000).flatMap {
          ["SADD queues q", "HSET j\($0) " + words(0..<12) { "f\($0) v" }, "RPUSH q j\($0)"]
        }
        #expect(try client.transact(jobs).hasSuffix(":3000\r\n"))
        let empty = "local n = 0 while true do local j = redis.call('lpop', 'q') if not j then return n end "
        #expect(
          try client.ask("EVAL", empty + "redis.call('del', j, j .. ':d') n = n + 1 end", "0") == ":3000\r\n")
        #expect(
          try client.ask("EVAL", "local s = 0 for i = 1, 1e5 do s = s + i end return s", "0")
            == ":5000050000\r\n")
      }
    }

    @Test("commands on large collections and on many keys work")
    func collections() async throws {
      try await withClient { client throws in
        #expect(
          try client.ask(line: "ZADD z " + words(0..<100_000) { "\($0 * 7_919 % 100_003) m\($0)" })
            == ":100000\r\n")
        #expect(try client.ask(line: "SADD s " + words(0..<50_000) { "m\($0)" }) == ":50000\r\n")
        #expect(try client.ask(line: "SUNIONSTORE t s none") == ":50000\r\n")
        #expect(try client.ask(line: "HSET h " + words(0..<200_000) { "f\($0) v" }) == ":200000\r\n")
        #expect(try client.ask(line: "HGETALL h").hasPrefix("*400000\r\n"))
        for start in stride(from: 0, to: 300_000, by: 20_000) {
          #expect(try client.ask(line: "MSET " + words(start..<start + 20_000) { "k\($0) v" }) == "+OK\r\n")
        }
        #expect(try client.ask(line: "KEYS *").hasPrefix("*300004\r\n"))
        #expect(try client.ask(line: "DEL " + words(0..<20_000) { "k\($0)" }) == ":20000\r\n")
        #expect(try client.transact((20_000..<40_000).map { "DEL k\($0)" }).hasPrefix("*20000\r\n:1\r\n"))
        #expect(try client.transact(["FLUSHDB", "SET a 1", "DBSIZE"]) == "*3\r\n+OK\r\n+OK\r\n:1\r\n")
      }
    }

    @Test("a value may have 64 MiB, and a longer one is rejected by name")
    func values() async throws {
      try await withClient { client throws in
        for count in [900_000, 2_000_000, 64 << 20] {
          #expect(try client.ask("SET", "k", String(repeating: "v", count: count)) == "+OK\r\n")
          try client.send(line: "GET k")
          #expect(try client.reply().count == count + 5 + "\(count)".count)
        }
        #expect(try client.ask("APPEND", "k", "v").contains("config set proto-max-bulk-len"))
        #expect(
          try client.ask("SET", "k", String(repeating: "v", count: 65 << 20)).contains("--value-bytes-max"))
        #expect(try client.ask("STRLEN", "k") == ":\(64 << 20)\r\n")
      }
    }

    @Test("with a tiny limit, no transfer is half applied while leaders are killed")
    func transfersUnderFaults() async throws {
      try await withCluster(of: 3) { cluster in
        try cluster.nodes[0].configure("work-limit", "1ms")
        // Every other one reaches the limit between its two halves.
        let transfers = (0..<60).flatMap { number -> [[String]] in
          let loop = ["EVAL", "for i = 1, \(number % 2 == 0 ? 10 : 10_000_000) do end", "0"]
          return [["MULTI"], ["DECRBY", "alice", "7"], loop, ["INCRBY", "bob", "7"], ["EXEC"]]
        }
        var (term, done, undone) = (-1, 0, 0)
        for _ in 0..<3 {
          let leader = try cluster.awaitLeader(after: term)
          term = leader.term
          let clients = try ([leader.node] + cluster.others(than: leader.node)).map {
            try RedisSocket(to: $0.port.number, patience: 60)
          }
          for client in clients {
            try client.send(transfers.flatMap { RedisSocket.encoded($0.map { Array($0.utf8) }) })
          }
          for _ in 0..<50 { _ = try clients[0].text() }
          try leader.node.end(by: SIGKILL)
          for client in clients.dropFirst() {
            let replies = try transfers.map { _ in try client.text() }
            done += replies.count { $0.hasPrefix("*3") }
            undone += replies.count { $0.hasPrefix("-EXECABORT") }
          }
          try leader.node.startAgain()
          try leader.node.awaitLog(
            StoreChoice.ofThisRun == .memory ? "joined cluster" : "restarted as a member of cluster")
          try leader.node.insist(on: Request.get("caught-up"))
          // A memory node returns as a learner, which answers reads. Until it votes, the next kill ends the majority.
          let returned = try leader.node.awaitAnswer().id
          for node in cluster.nodes {
            try eventually("\(node.address) counts \(returned) among three voters") {
              guard let members = try node.status()?.members else { return false }
              return members.count == 3 && members.allSatisfy { $0.role == "voter" }
                && members.contains { $0.id == returned }
            }
            let lines = try RedisSocket(to: node.port.number).ask("MGET", "alice", "bob").split(
              separator: "\r\n")
            #expect(lines[2] == "-" + lines[4] && Int(lines[4]) ?? 0 >= 7 * done)
          }
        }
        #expect(done == 180 && undone == 180)
      }
    }

    @Test("a client may write 200,000 requests before it reads")
    func deepPipeline() async throws {
      try await withClient { client throws in
        let (key, value) = (String(repeating: "k", count: 80), String(repeating: "v", count: 100))
        try client.ask("SET", key, value)
        #expect(
          Set(try client.pipeline(Array(repeating: "GET \(key)", count: 200_000))) == ["$100\r\n\(value)\r\n"]
        )
      }
    }
  }
}
