import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  /// Each test runs alongside a ``Witness``, which must not be affected.
  @Suite("Misbehaving clients")
  struct BadClientTests {
    /// Bytes that aren't a request, with the response after which the node closes the connection.
    @Test(
      "get an error that explains malformed bytes", .tags(.heavy),
      arguments: [
        ("{\"type\":\"put\",}", "bad_json"), ("{\"type\": nope}", "bad_json"), ("{'type':'get'}", "bad_json"),
        ("{\"type\":\"put\",\"key\":\"\u{1}\"}", "bad_json"), ("[1,2,3]", "not_an_object"),
        ("\u{FEFF} [", "not_an_object"),
      ])
    func malformedRequests(request: String, code: String) async throws {
      try await withNode { node in
        try await Witness.watching(node) {
          let answer = try node.ask(request)
          #expect(answer.refusal?.code == code, "\(answer)")
          #expect(answer.refusal?.isNotExecuted == true)
          #expect(answer.fields["data"] as? Bool == false)
        }
      }
    }

    /// Valid requests that the node rejects without closing the connection.
    @Test(
      "get an error that explains an invalid request, and may continue", .tags(.heavy),
      arguments: [
        (#"{"type":"explode"}"#, "unknown_type"), (#"{"type":7}"#, "bad_type"), (#"{}"#, "bad_type"),
        (#"{"type":"get"}"#, "missing_key"), (#"{"type":"put","value":1}"#, "missing_key"),
        (#"{"type":"put","key":"k"}"#, "missing_value"), (#"{"type":"put","key":7,"value":1}"#, "bad_key"),
        (#"{"type":"get","key":"k","namespace":[]}"#, "bad_namespace"),
        (#"{"type":"add_peer","payload":"127.0.0.1"}"#, "bad_action"),
        (Request.put(String(repeating: "k", count: 65), "1"), "key_too_large"),
        (Request.put("k", "\"\(String(repeating: "v", count: 1_023))\""), "value_too_large"),
      ])
    func refusedRequests(request: String, code: String) async throws {
      try await withNode(["--key-bytes-max", "64", "--value-bytes-max", "1024"]) { node in
        try await Witness.watching(node) {
          let client = try node.connect()
          let answer = try client.ask(request)
          #expect(answer.refusal?.code == code, "\(answer)")
          #expect(answer.refusal?.isNotExecuted == true)
          #expect(answer.fields["data"] as? Bool == false)
          #expect(try client.ask(Request.put(String(repeating: "k", count: 64), "1")).isSuccess)
          #expect(try client.ask(Request.put("k", "\"\(String(repeating: "v", count: 1_022))\"")).isSuccess)
        }
      }
    }

    @Test("are rejected if a value exceeds the limit; the error names the limit")
    func valueOverTheLimit() async throws {
      try await withNode(["--value-bytes-max", "1048576"]) { node in
        try await Witness.watching(node) {
          let answer = try node.ask(Request.put("k", "\"\(String(repeating: "v", count: 1 << 20))\""))
          #expect(answer.refusal?.code == "value_too_large")
          #expect(answer.refusal?.message.contains("1048576") == true)
        }
      }
    }

    @Test("cannot send an endless object", .tags(.heavy))
    func endlessObject() async throws {
      try await withNode(["--request-bytes-max", "4194304"]) { node in
        try await Witness.watching(node) {
          let fast = try node.connect()
          try fast.send(#"{"type":"put","key":"k","value":""#)
          let piece = [UInt8](repeating: UInt8(ascii: "v"), count: 1 << 16)
          let code = try await refusalCode(of: fast, whileSending: piece, times: 128)
          #expect(code == "request_too_large")
        }
      }
    }

    @Test("cannot send an object slowly before their login")
    func slowObject() async throws {
      try await withNode(["--request-timeout", "1"]) { node in
        #expect(
          try RedisSocket(to: node.port.number).ask("ACL", "SETUSER", "default", ">secret") == "+OK\r\n")
        let slow = try node.connect()
        try slow.send(#"{"type":"put","key":"k","value":["#)
        async let answer = slow.receiveToEnd()
        // Sends one element after another until the node closes the connection.
        while (try? slow.send("1,")) != nil { usleep(20_000) }
        #expect(try Answer(String(decoding: try await answer, as: UTF8.self)).refusal?.code == "deadline")
      }
    }

    /// Sends the same bytes repeatedly, and returns the code of the error that ends the connection.
    private func refusalCode(
      of client: SocketClient, whileSending piece: [UInt8], times: Int
    ) async throws -> String? {
      async let line = client.receiveLine()
      for _ in 0..<times { guard (try? client.send(piece)) != nil else { break } }
      return try Answer(try #require(try await line)).refusal?.code
    }

    @Test("cannot nest values without limit")
    func deepNesting() async throws {
      try await withNode { node in
        try await Witness.watching(node) {
          let answer = try node.ask(
            #"{"type":"put","key":"k","value":"# + String(repeating: "[", count: 100_000))
          #expect(answer.refusal?.code == "too_deep")
        }
      }
    }

    @Test("may send random bytes, and disconnect in any way")
    func randomBytes() async throws {
      var random = SeededRandom(seed: 42)
      try await withCluster(of: 3) { cluster in
        try await Witness.watching(cluster.nodes[0]) {
          for round in 0..<300 {
            let client = try cluster.nodes[0].connect()
            var bytes = (0..<Int.random(in: 1...2_000, using: &random)).map { _ in
              UInt8.random(in: .min ... .max, using: &random)
            }
            // Every other round starts like a request, so that the node parses more than the first byte.
            if round % 2 == 0 { bytes = Array(#"{"type":"put","key":""#.utf8) + bytes }
            try? client.send(bytes)
            switch round % 3 {
            case 0: client.resetWhenClosed()
            case 1: client.endOutput()
            default: break
            }
          }
        }
        #expect(cluster.living.count == 3)
      }
    }

    @Test("may stop in the middle of a request, whether they close their side or go silent")
    func halfOpenConnections() async throws {
      try await withNode(["--request-timeout", "1"]) { node in
        try await Witness.watching(node) {
          let closing = try node.connect()
          try closing.send(#"{"type":"put","key":"k""#)
          closing.endOutput()
          let incomplete = try Answer(String(decoding: try closing.receiveToEnd(), as: UTF8.self))
          #expect(incomplete.refusal?.code == "incomplete")

          let silent = try node.connect()
          try silent.send(#"{"type":"put","key":"k""#)

          let polite = try node.connect()
          try polite.send(Request.put("k", "1"))
          polite.endOutput()
          #expect(try Answer(String(decoding: try polite.receiveToEnd(), as: UTF8.self)).isSuccess)
          #expect(try silent.ask(#","value":2}"#).isSuccess)
        }
      }
    }

    @Test("may never read their responses")
    func answersThatNobodyReads() async throws {
      try await withNode { node in
        let value = "\"\(String(repeating: "v", count: 1_000_000))\""
        #expect(try node.ask(Request.put("large", value)).isSuccess)
        try await Witness.watching(node) {
          let greedy = try (0..<8).map { _ in try node.connect() }
          for client in greedy {
            try client.send(String(repeating: Request.get("large") + "\n", count: 100))
          }
          // They stay connected while the node serves the witness.
          for number in 0..<50 { #expect(try node.ask(Request.put("k", "\(number)")).isSuccess) }
          withExtendedLifetime(greedy) {}
        }
      }
    }

    @Test(
      "may keep 1,500 idle connections; further ones get an error, and those within the limit are served",
      .enabled("the system lets a process open 4,096 files") { DescriptorLimit.raise(to: 4_096) })
    func idleConnections() async throws {
      try await withNode(["--max-clients", "1500"]) { node in
        try await Witness.watching(node) {
          // The witness takes up one of the connections.
          var idle = try (0..<1_499).map { _ in try node.connect() }
          for _ in 0..<500 {
            let answer = try node.ask(Request.get("k"))
            #expect(answer.refusal?.code == "too_many_connections")
            #expect(answer.refusal?.isNotExecuted == true)
          }
          #expect(try idle[0].ask(Request.put("k", "1")).isSuccess)
          #expect(try idle[1_498].ask(Request.get("k")).value == "1")
          idle.removeFirst(1_000)
          try eventually("a new client finds a place") {
            try? node.ask(Request.get("k")).value == "1" ? () : nil
          }
        }
      }
    }

    @Test("may use up all connections from one address without blocking other addresses")
    func crowdOfOneAddress() async throws {
      try await withNode(["--max-clients", "50"]) { node in
        let crowd = try (0..<50).map { _ in
          let client = try SocketClient(to: node.port.number, from: 0x7F00_0002)
          #expect(try client.ask(Request.get("k")).isSuccess)
          return client
        }
        try await Witness.watching(node) {
          let clients = try (0..<10).map { _ in try node.connect() }
          for client in clients { #expect(try client.ask(Request.put("k", "1")).isSuccess) }
          // The node closed the connection that was idle longest, and notified its client.
          let told = try Answer(String(decoding: try crowd[0].receiveToEnd(), as: UTF8.self))
          #expect(told.refusal?.code == "too_many_connections")
          for client in clients { #expect(try client.ask(Request.get("k")).value == "1") }
        }
        withExtendedLifetime(crowd) {}
      }
    }

    @Test("may open sessions up to a limit, which the error names")
    func sessions() async throws {
      try await withNode { node in
        let honest = try #require(try node.ask(#"{"type":"session"}"#).fields["session"] as? Int)
        try await Witness.watching(node) {
          let client = try node.connect()
          var codes: [String?: Int] = [:]
          for _ in 0..<100 {
            try client.send(String(repeating: #"{"type":"session"}"# + "\n", count: 100))
            for _ in 0..<100 {
              codes[try Answer(try #require(try client.receiveLine())).refusal?.code, default: 0] += 1
            }
          }
          #expect(codes["too_many_sessions", default: 0] > 5_000)
        }
        let write = #"{"type":"put","key":"k","value":1,"session":\#(honest),"seq":1}"#
        #expect(try node.ask(write).isSuccess)
      }
    }
  }
}

/// The number of files that this process may open.
enum DescriptorLimit {
  static func raise(to count: rlim_t) -> Bool {
    var limit = rlimit()
    #if canImport(Glibc)
    let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    #else
    let resource = RLIMIT_NOFILE
    #endif
    guard getrlimit(resource, &limit) == 0 else { return false }
    guard limit.rlim_cur < count else { return true }
    limit.rlim_cur = min(count, limit.rlim_max)
    return setrlimit(resource, &limit) == 0 && limit.rlim_cur >= count
  }
}
