import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  /// Each test runs alongside a ``Witness``, which must not be affected.
  @Suite("Redis clients that ask for too much")
  struct RedisLimitTests {
    private func resident(_ node: NodeProcess) throws -> Int {
      let status = try String(contentsOfFile: "/proc/\(node.process.processID)/status", encoding: .utf8)
      let line = status.split(separator: "\n").first { $0.hasPrefix("VmRSS:") } ?? ""
      return (line.split(separator: " ").dropFirst().first.flatMap { Int($0) } ?? 0) << 10
    }

    @Test("one that never reads is not served further, and costs little")
    func neverReads() async throws {
      try await withNode { node in
        let value = String(repeating: "v", count: 1 << 20)
        try RedisSocket(to: node.port.number).ask("SET", "k", value)
        let before = try resident(node)
        try await Witness.watching(node) {
          var clients: [SocketClient] = []
          for _ in 0..<8 {
            let client = try SocketClient(to: node.port.number, patience: 2)
            // The node would execute 1,024 of these together, with a gigabyte of responses.
            try? client.send(String(repeating: "GET k\r\n", count: 4_000))
            clients.append(client)
          }
          let other = try RedisSocket(to: node.port.number)
          for _ in 0..<50 { #expect(try other.ask("PING") == "+PONG\r\n") }
          #expect(try resident(node) - before < 300 << 20)
          withExtendedLifetime(clients) {}
        }
      }
    }

    @Test("one that reads late gets every answer, in order", .tags(.heavy))
    func readsLate() async throws {
      try await withNode { node in
        try await Witness.watching(node) {
          let client = try RedisSocket(to: node.port.number)
          let words = String(repeating: "x", count: 500)
          async let sending: Void = client.send(
            Array((0..<20_000).map { "ECHO \($0)-\(words)\r\n" }.joined().utf8))
          for number in 0..<20_000 {
            let answer = String(decoding: try client.reply(), as: UTF8.self)
            guard answer.contains("\r\n\(number)-x") else {
              Issue.record("answer \(number) is \(answer.prefix(20))")
              break
            }
          }
          try await sending
        }
      }
    }

    @Test(
      "unread answers do not add up: the clients that ask for them are closed, and others are served",
      .tags(.heavy))
    func greedyReaders() async throws {
      try await withNode { node in
        try RedisSocket(to: node.port.number).ask("SET", "k", String(repeating: "v", count: 1 << 20))
        let before = try resident(node)
        try await Witness.watching(node) {
          let request = RedisSocket.encoded(
            [Array("MGET".utf8)] + Array(repeating: Array("k".utf8), count: 30))
          let clients = try (0..<24).map { _ in
            let client = try SocketClient(to: node.port.number, from: 0x7F00_0002)
            try client.send(request)
            return client
          }
          let other = try RedisSocket(to: node.port.number)
          for _ in 0..<50 { #expect(try other.ask("GET", "k").utf8.count > 1 << 20) }
          #expect(try resident(node) - before < 450 << 20)
          withExtendedLifetime(clients) {}
        }
      }
    }

    @Test(
      "before the login, a request that does not end is given up, also if a byte of it comes now and then")
    func unfinished() async throws {
      try await withNode(["--request-timeout", "1"]) { node in
        let idle = try RedisSocket(to: node.port.number)
        #expect(try idle.ask("ACL", "SETUSER", "default", ">secret") == "+OK\r\n")
        #expect(try idle.ask("AUTH", "secret") == "+OK\r\n")
        let slow = try RedisSocket(to: node.port.number)
        try slow.send(Array("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1000\r\n".utf8))
        async let answer = slow.rest()
        while (try? slow.send([0x76])) != nil { usleep(20_000) }
        let (bytes, isOver) = await answer
        #expect(isOver)
        #expect(String(decoding: bytes, as: UTF8.self).hasPrefix("-ERR the request did not arrive whole"))
        #expect(try idle.ask("PING") == "+PONG\r\n")
      }
    }

    @Test("a value that is too long is refused by name, and the connection goes on")
    func longValue() async throws {
      try await withNode(["--value-bytes-max", "1048576"]) { node in
        try await Witness.watching(node) {
          let client = try RedisSocket(to: node.port.number)
          #expect(
            try client.ask("SET", "k", String(repeating: "v", count: 20 << 20))
              == "-ERR string exceeds maximum allowed size (20971520 bytes; the limit is 1048576, set by "
              + "--value-bytes-max)\r\n")
          #expect(try client.ask("CONFIG", "GET", "proto-max-bulk-len").hasSuffix("$7\r\n1048576\r\n"))
        }
      }
    }

    @Test("a word of a gigabyte is refused when it is announced")
    func hugeWord() async throws {
      try await withNode { node in
        try await Witness.watching(node) {
          let client = try RedisSocket(to: node.port.number)
          try client.send(Array("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1073741824\r\n".utf8))
          let (bytes, isOver) = client.rest()
          #expect(String(decoding: bytes, as: UTF8.self) == "-ERR Protocol error: invalid bulk length\r\n")
          #expect(isOver)
        }
      }
    }

    @Test("words that are announced and never come hold nothing")
    func announcedWords() async throws {
      try await withNode { node in
        let before = try resident(node)
        try await Witness.watching(node) {
          let clients = try (0..<200).map { _ in
            let client = try node.connect()
            try client.send("*1000000\r\n$4\r\nMGET\r\n$4000000\r\n")
            return client
          }
          #expect(try resident(node) - before < 100 << 20)
          withExtendedLifetime(clients) {}
        }
      }
    }

    @Test("a pipeline of 100,000 requests is answered whole", .tags(.heavy))
    func deepPipeline() async throws {
      try await withNode { node in
        try await Witness.watching(node) {
          let client = try RedisSocket(to: node.port.number, patience: 60)
          async let sending: Void = client.send(
            Array(String(repeating: "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n", count: 100_000).utf8))
          var last: [UInt8] = []
          for _ in 0..<100_000 { last = try client.reply() }
          #expect(String(decoding: last, as: UTF8.self) == ":100000\r\n")
          try await sending
        }
      }
    }

    @Test("a line without an end is refused")
    func endlessLine() async throws {
      try await withNode { node in
        let before = try resident(node)
        try await Witness.watching(node) {
          let client = try RedisSocket(to: node.port.number)
          let piece = [UInt8](repeating: UInt8(ascii: "a"), count: 1 << 16)
          for _ in 0..<256 { guard (try? client.send(piece)) != nil else { break } }
          let (bytes, isOver) = client.rest()
          #expect(isOver)
          // A client that keeps sending may see a connection reset before it has read this error.
          let text = String(decoding: bytes, as: UTF8.self)
          #expect(text.isEmpty || text == "-ERR Protocol error: too big inline request\r\n")
          #expect(try resident(node) - before < 64 << 20)
        }
      }
    }

    @Test("a flood of short lines is answered line by line", .tags(.heavy))
    func floodOfLines() async throws {
      try await withNode { node in
        try await Witness.watching(node) {
          let client = try RedisSocket(to: node.port.number, patience: 60)
          async let sending: Void = client.send(
            Array(String(repeating: "\r\nPING\r\n \r\n", count: 100_000).utf8))
          for _ in 0..<100_000 { guard try client.reply() == Array("+PONG\r\n".utf8) else { break } }
          try await sending
        }
      }
    }

    @Test("answers beyond the limit are errors; the nodes stay connected")
    func answersBetweenNodes() async throws {
      try await withCluster(of: 3) { cluster in
        let (leader, term) = try cluster.awaitLeader()
        let follower = try #require(cluster.others(than: leader).first)
        try follower.configure("reply-limit", "8mb")
        try await Witness.watching(follower) {
          let client = try RedisSocket(to: follower.port.number)
          try client.ask("SET", "k", String(repeating: "v", count: 1 << 20))
          try client.ask("MULTI")
          for _ in 0..<40 { try client.ask("GET", "k") }
          try client.ask("SET", "done", "1")
          let answer = try client.ask("EXEC")
          #expect(answer.hasPrefix("-EXECABORT") && answer.contains("reply-limit"))
          #expect(try client.ask("GET", "done") == "$-1\r\n")
          // The same holds without a transaction, where every request gets a response.
          try client.send(Array(String(repeating: "GETEX k\r\n", count: 30).utf8))
          for _ in 0..<30 { #expect(try client.reply().count == (1 << 20) + 12) }
        }
        let after = try cluster.awaitLeader()
        #expect(after.node === leader && after.term == term)
      }
    }

    @Test("connections beyond their number are turned away")
    func connections() async throws {
      try await withNode(["--max-clients", "20"]) { node in
        var clients = (0..<20).compactMap { _ in try? RedisSocket(to: node.port.number) }
        for client in clients { #expect(try client.ask("PING") == "+PONG\r\n") }
        let late = try RedisSocket(to: node.port.number)
        try? late.send(Array("PING\r\n".utf8))
        let (bytes, isOver) = late.rest()
        #expect(isOver)
        #expect(String(decoding: bytes, as: UTF8.self) == "-ERR max number of clients reached\r\n")
        clients.removeLast()
        try eventually("a place is free") {
          (try? RedisSocket(to: node.port.number).ask("PING")) == "+PONG\r\n"
        }
      }
    }
  }
}
