import Foundation
import RaftCore
import RaftKV
import RaftTransport
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("The Swift client", .timeLimit(.minutes(3)))
  struct SwiftClientTests {
    private struct Profile: Codable, Equatable {
      var id: UInt64
      var name: String
    }

    private var options: KeyValueStore.Options {
      var options = KeyValueStore.Options()
      options.timeout = .seconds(30)
      return options
    }

    private func failure(_ call: () async throws -> Void) async -> KeyValueError? {
      await #expect(throws: KeyValueError.self) { try await call() }
    }

    @Test("shares values with JSON and Redis clients, also as an embedded store", arguments: [false, true])
    func otherClients(isEmbedded: Bool) async throws {
      let port = try Port()
      let processes = isEmbedded ? [] : [try NodeProcess(at: port)]
      defer { processes.kill() }
      let store: KeyValueStore
      if isEmbedded {
        store = try await .start(at: port.address, store: .memory(), servingClients: true, options: options)
      } else {
        store = try await .connect(to: [port.address], options: options)
      }
      let text = #"{"id":18446744073709551615,"name":"Zoë"}"#
      let profile = Profile(id: .max, name: "Zoë")
      try await store.put(profile, for: "swift")
      let redis = try RedisSocket(to: port.number)
      #expect(try redis.ask("GET", "swift").contains(text))
      #expect(try SocketClient.askOnce(Request.get("swift"), of: port.number).text.contains(text))
      #expect(try SocketClient.askOnce(Request.put("json", text), of: port.number).isSuccess)
      try redis.ask("SET", "redis", text)
      try redis.ask("HSET", "hash", "name", "Zoë")
      try redis.ask("INCRBY", "count", "9007199254740993")
      try redis.ask("BF.ADD", "filter", "x")
      for key in ["json", "redis"] { #expect(try await store.get(key, as: Profile.self) == profile) }
      #expect(try await store.get("redis", as: String.self) == text)
      #expect(try await store.get("hash", as: [String: String].self) == ["name": "Zoë"])
      #expect(try await store.get("count", as: Int.self) == 9_007_199_254_740_993)
      let direct = await failure { _ = try await store.get("filter", as: String.self) }
      let scanned = await failure { for try await _ in store.scan(prefix: "f", as: String.self) {} }
      for error in [direct, scanned] { #expect(error?.code == .wrongType && error?.key == "filter") }
      await store.close()
    }

    @Test("connects with the cluster's key, an authority or a certificate, and has the rights of its user")
    func security() async throws {
      let (folder, key, port) = (try TemporaryDirectory(), try ClusterKey(), try Port())
      defer { folder.remove() }
      try Data(try key.text).write(to: URL(filePath: "\(folder.path)/key"))
      let node = try NodeProcess(at: port, options: ["--key", "\(folder.path)/key"])
      defer { [node].kill() }
      func connect(
        _ security: KeyValueStore.Security?, user: String? = nil, password: String = ""
      ) async throws -> KeyValueStore {
        try await .connect(
          to: [port.address], security: security, user: user, password: password, options: options)
      }
      func raftnode(_ arguments: [String]) throws {
        let command = [try BuiltProduct.path("raftnode")] + arguments
        let process = try ChildProcess(
          "sh",
          ["-c", #"echo secret | "$@""#, "sh"] + command + [
            "--ip", port.address, "--key", "\(folder.path)/key",
          ])
        try #require(try process.awaitEnd() == .exited(0), "\(process.errors)")
      }
      let admin = try await connect(.clusterKey(try key.text))
      try await admin.put(1, for: "n")
      let authority = try KeyValueStore.Security.authority(try key.authorities)
      #expect(try await connect(authority).get("n", as: Int.self) == 1)
      #expect(await failure { _ = try await connect(nil) }?.code == .tlsRequired)
      let other = try ClusterKey()
      #expect(await failure { _ = try await connect(.clusterKey(try other.text)) }?.code == .tlsFailed)
      let forged = try other.issue(client: "app", days: 1)
      #expect(
        await failure { _ = try await connect(.certificate(forged, authority: try key.authorities)) }?.code
          == .tlsFailed)

      try raftnode(["user", "add", "app", "--role", "write", "--namespace", "shop"])
      try raftnode(["user", "add", "root", "--role", "admin"])
      try raftnode(["user", "remove", "default"])
      #expect(await failure { try await connect(authority).put(2, for: "n") }?.code == .loginRequired)
      #expect(
        await failure { _ = try await connect(authority, user: "app", password: "x") }?.code == .wrongPassword
      )
      let certificate = try key.issue(client: "app", days: 1)
      for store in [
        try await connect(authority, user: "app", password: "secret"),
        try await connect(.certificate(certificate, authority: try key.authorities)),
      ] {
        let shop = store.inNamespace("shop")
        try await shop.ready()
        try await shop.withLock("l", lease: .seconds(60)) { _ = try await shop.fenced(by: $0).increment("n") }
        let refusal = await failure { try await store.put(2, for: "n") }
        #expect(refusal?.code == .forbidden && refusal?.mayHaveBeenApplied == false)
      }
      #expect(try await admin.inNamespace("shop").get("n", as: Int.self) == 2)
      #expect(try await admin.get("n", as: Int.self) == 1)
    }

    @Test("an embedded store keeps all rights when its cluster requires a login")
    func embeddedWithUsers() async throws {
      let port = try Port()
      let store = try await KeyValueStore.start(
        at: port.address, store: .memory(), servingClients: true, options: options)
      try await store.put(1, for: "n")
      let redis = try RedisSocket(to: port.number)
      #expect(try redis.ask("ACL", "SETUSER", "default", "resetpass", ">secret") == "+OK\r\n")
      let stranger = try await KeyValueStore.connect(to: [port.address], options: options)
      #expect(await failure { try await stranger.increment("n") }?.code == .loginRequired)
      #expect(try await store.increment("n") == 2)
      await store.close()
    }

    @Test("leaves a frozen node and a killed one; no write runs twice, and a watch misses none")
    func failover() async throws {
      try await withCluster(of: 3) { cluster in
        let addresses = cluster.nodes.map(\.address)
        let (writer, watcher) = (
          try await KeyValueStore.connect(to: addresses, options: options),
          try await KeyValueStore.connect(to: addresses, options: options)
        )
        let version = try await writer.put(0, for: "n")
        var events = watcher.watch("n", as: Int.self, from: .after(version - 1)).makeAsyncIterator()
        var seen = [try await events.next()?.value]
        func add(_ count: Int, during fault: () throws -> Void) async throws {
          try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<count { group.addTask { try await writer.increment("n") } }
            try fault()
            group.addTask { try await writer.increment("n") }
            try await group.waitForAll()
          }
          for _ in 0...count { seen.append(try await events.next()?.value) }
        }
        try await add(49) { cluster.nodes[0].send(SIGSTOP) }
        // The node wakes up with copies of writes that have run elsewhere.
        cluster.nodes[0].send(SIGCONT)
        try cluster.nodes[0].insist(on: Request.get("n"))
        try await add(49) { try cluster.nodes[1].end(by: SIGKILL) }
        #expect(seen == Array(0...100))
        #expect(try await writer.get("n", as: Int.self) == 100)
      }
    }

    @Test("the example of the article runs")
    func example() throws {
      let port = try Port()
      let process = try ChildProcess(try BuiltProduct.path("RaftKeyValueExample"), [port.address])
      #expect(try process.awaitEnd() == .exited(0), "\(process.errors)")
      #expect(process.output == "Ada\nuser/1 1\nput user/1 Ada\ntea 3\nschema 2\nleader: \(port.address)\n")
    }
  }
}
