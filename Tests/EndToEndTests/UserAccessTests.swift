import Foundation
import Synchronization
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Users of a cluster")
  struct UserAccessTests {
    private final class Counter: Sendable {
      let count = Mutex(0)
    }

    /// The observations of one client.
    private struct Writer {
      /// The time at which the last acknowledged write was sent.
      var lastBegin: UInt64 = 0
      var writes = 0
      var ending = ""
    }

    private func write(_ key: String, through node: NodeProcess, _ acknowledged: Counter) throws -> Writer {
      let redis = try RedisSocket(to: node.port.number)
      #expect(try redis.ask("AUTH", "app", "secret") == "+OK\r\n")
      var writer = Writer()
      while writer.ending.isEmpty {
        let begin = monotonicNanoseconds()
        let answer = try redis.ask("INCR", key)
        if answer.hasPrefix(":") {
          (writer.lastBegin, writer.writes) = (begin, writer.writes + 1)
          if writer.writes == 11 { acknowledged.count.withLock { $0 += 1 } }
        } else if !answer.hasPrefix("-LOADING") {
          writer.ending = answer
        }
      }
      // Every further attempt is rejected as well.
      for _ in 0..<20 { #expect(try redis.ask("INCR", key) == writer.ending) }
      return writer
    }

    @Test(
      "a user who is disabled while 50 connections write through all nodes writes nothing more", .tags(.heavy)
    )
    func switchedOff() async throws {
      try await withCluster(of: 3) { cluster in
        let admin = try RedisSocket(to: cluster.nodes[0].port.number)
        #expect(try admin.ask("ACL", "SETUSER", "app", "on", ">secret", "~n*", "+incr") == "+OK\r\n")
        // A read waits until the node knows the user.
        for node in cluster.nodes { try node.insist(on: Request.get("n0")) }
        let counter = Counter()
        async let writers = withThrowingTaskGroup(of: Writer.self) { group in
          for number in 0..<50 {
            group.addTask {
              try write("n\(number)", through: cluster.nodes[number % cluster.nodes.count], counter)
            }
          }
          return try await group.reduce(into: [Writer]()) { $0.append($1) }
        }
        try eventually("each has written 11 times") { counter.count.withLock { $0 } == 50 ? () : nil }
        #expect(try admin.ask("ACL", "SETUSER", "app", "off") == "+OK\r\n")
        let acknowledged = monotonicNanoseconds()
        func values() throws -> [String] { try (0..<50).map { try admin.ask("GET", "n\($0)") } }
        let before = try values()
        let all = try await writers
        #expect(all.allSatisfy { $0.ending == "-NOAUTH Authentication required.\r\n" })
        #expect(all.allSatisfy { $0.lastBegin < acknowledged })
        #expect(try values() == before)
        for node in cluster.nodes {
          let redis = try RedisSocket(to: node.port.number)
          #expect(try redis.ask("AUTH", "app", "secret").hasPrefix("-WRONGPASS"))
        }
      }
    }

    @Test("passwords appear in no file, log or response")
    func secrecy() async throws {
      let secret = "correct-horse-battery"
      try await withNode(["--log-level", "trace"], store: .database) { node in
        let redis = try RedisSocket(to: node.port.number)
        var answers = try redis.ask("ACL", "SETUSER", "app", "on", ">\(secret)", "~*", "+@all")
        answers += try redis.ask("AUTH", "app", secret)
        answers += try redis.ask("AUTH", "app", secret + "-wrong")
        answers += try redis.ask("HELLO", "3", "AUTH", "app", secret)
        for words in [
          ["ACL", "LIST"], ["ACL", "GETUSER", "app"], ["ACL", "LOG"], ["CLIENT", "LIST"], ["INFO"],
        ] {
          try redis.send(RedisSocket.encoded(words.map { Array($0.utf8) }))
          answers += String(decoding: try redis.reply(), as: UTF8.self)
        }
        #expect(answers.contains("%7\r\n") && answers.contains("client-info"))
        for request in [
          #"{"type":"login","user":"app","password":"\#(secret)"}"#,
          #"{"type":"ping","auth":["app","\#(secret)"]}"#,
          #"{"type":"get","key":"k","auth":["app","\#(secret)"]}"#,
          #"{"type":"user","action":"list","auth":["app","\#(secret)"]}"#,
        ] {
          let answer = try node.ask(request)
          #expect(answer.refusal == nil, "\(answer)")
          answers += answer.text
        }
        let volume = try #require(node.volume)
        let copy = volume + "-copy"
        let saved = try EndedCommand(
          ["snapshot", "save", copy, "--ip", node.address, "--user", "app"],
          environment: ["RAFTNODE_PASSWORD": secret])
        #expect(saved.end == .exited(0), "\(saved.errors)")
        try node.end(by: SIGTERM)
        let files =
          try FileManager.default.subpathsOfDirectory(atPath: volume).map { volume + "/" + $0 } + [copy]
        let contents = files.compactMap { FileManager.default.contents(atPath: $0) }
        #expect(contents.contains { $0.range(of: Data("+@all".utf8)) != nil })
        for bytes in contents + [Data(answers.utf8), Data(node.log.utf8)] {
          #expect(bytes.range(of: Data(secret.utf8)) == nil)
        }
        try node.startAgain()
        try node.awaitLeader()
        try node.insist(on: Request.get("k"))
        #expect(try RedisSocket(to: node.port.number).ask("AUTH", "app", secret) == "+OK\r\n")
      }
    }

    private func command(
      _ words: [String], of node: NodeProcess, as user: String? = nil
    ) throws -> EndedCommand {
      try EndedCommand(
        words + ["--ip", node.address] + (user.map { ["--user", $0] } ?? []),
        environment: user.map { ["RAFTNODE_PASSWORD": "\($0)-secret"] } ?? [:])
    }

    private func add(_ words: [String], of node: NodeProcess, as user: String? = nil) throws {
      let line = "echo \(words[0])-secret | \(try BuiltProduct.path("raftnode")) user add "
      let end = words.joined(separator: " ") + " --ip \(node.address)" + (user.map { " --user \($0)" } ?? "")
      let shell = try ChildProcess(
        "sh", ["-c", line + end], environment: user.map { ["RAFTNODE_PASSWORD": "\($0)-secret"] } ?? [:])
      #expect(try shell.awaitEnd() == .exited(0), "\(shell.errors)")
    }

    @Test("have roles that operators assign; only admins manage members, users and snapshots", .tags(.heavy))
    func roles() async throws {
      try await withCluster(of: 3) { cluster in
        let (node, other) = (cluster.nodes[0], cluster.nodes[1])
        try add(["app", "--role", "write", "--namespace", "shop"], of: node)
        let put = ["put", "k", "1"]
        #expect(try command(put + ["-n", "shop"], of: other, as: "app").end == .exited(0))
        #expect(try command(put, of: other, as: "app").errors.contains("forbidden, not_executed"))
        #expect(try command(put, of: other).end == .exited(0))
        // Once there is a user, administration needs a password.
        let demote = ["member", "demote", cluster.nodes[2].address]
        #expect(try command(demote, of: node).errors.contains("raftnode user add NAME --role admin"))
        #expect(try command(demote, of: node, as: "app").errors.contains("forbidden"))
        #expect(
          try command(["user", "remove", "default"], of: node).errors.contains("nobody could change users"))
        try add(["root", "--role", "admin"], of: node)
        try add(["viewer", "--role", "monitor"], of: other, as: "root")
        let late = try command(["user", "remove", "app"], of: node)
        #expect(late.end == .exited(75) && late.errors.contains("forbidden"), "\(late.errors)")
        #expect(try command(["user", "remove", "default"], of: other, as: "root").end == .exited(0))
        #expect(try command(put, of: node).errors.contains("login_required, not_executed"))
        #expect(try node.ask(Request.status).refusal?.code == "login_required")
        #expect(try node.ask(Request.ping).refusal == nil)
        #expect(try command(["status"], of: node, as: "viewer").end == .exited(0))
        #expect(try command(["get", "k"], of: node, as: "viewer").errors.contains("forbidden"))
        let session = try node.ask(#"{"type":"session","auth":["viewer","viewer-secret"]}"#)
        #expect(session.refusal?.code == "forbidden", "it could close the sessions of all others")
        // A watch ends when its user is removed.
        let watch = try other.connect()
        let auth = #""auth":["app","app-secret"]"#
        #expect(try watch.ask(#"{"type":"watch","prefix":"k","namespace":"shop",\#(auth)}"#).refusal == nil)
        #expect(try command(put + ["-n", "shop"], of: node, as: "root").end == .exited(0))
        #expect(try watch.receiveLine()?.contains("\"event\"") == true)
        #expect(try command(["user", "remove", "app"], of: node, as: "root").end == .exited(0))
        #expect(try command(put + ["-n", "shop"], of: node, as: "root").end == .exited(0))
        #expect(try watch.receiveLine()?.contains("forbidden") == true)
        #expect(try command(["transfer"], of: node, as: "root").end == .exited(0))
        let list = try command(["user", "list"], of: node, as: "root").output
        #expect(list.contains("root") && list.contains("~* &* +@all") && !list.contains("app"), "\(list)")
        #expect(try command(["status"], of: node).errors.contains("--user NAME"))
        let wrong = try node.ask(#"{"type":"get","key":"k","auth":["root","x"]}"#)
        #expect(wrong.refusal?.code == "wrong_password" && wrong.refusal?.isNotExecuted == true)
        let redis = try RedisSocket(to: node.port.number)
        #expect(try redis.ask("AUTH", "root", "root-secret") == "+OK\r\n")
        let log = try redis.ask("ACL", "LOG")
        #expect(log.contains("login") && log.contains("member") && log.contains("viewer"), "\(log)")
      }
    }

    @Test("can log in without a leader, hundreds at once")
    func withoutLeader() async throws {
      try await withCluster(of: 3) { cluster in
        let node = cluster.nodes[0]
        let redis = try RedisSocket(to: node.port.number)
        #expect(try redis.ask("ACL", "SETUSER", "app", "on", ">secret", "+@all") == "+OK\r\n")
        for other in cluster.others(than: node) { try other.end(by: SIGKILL) }
        let clients = try (0..<300).map { _ in try RedisSocket(to: node.port.number) }
        let login = RedisSocket.encoded(["AUTH", "app", "secret"].map { Array($0.utf8) })
        for client in clients { try client.send(login) }
        for client in clients { #expect(try client.reply() == Array("+OK\r\n".utf8)) }
        #expect(try redis.ask("AUTH", "app", "secret") == "+OK\r\n")
        #expect(try redis.ask("ACL", "WHOAMI") == "$3\r\napp\r\n")
      }
    }
  }
}
