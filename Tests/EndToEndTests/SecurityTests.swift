import Foundation
import RaftCore
import RaftTransport
import Synchronization
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("A cluster with a key")
  struct SecurityTests {
    /// A directory with key and certificate files.
    private final class Files {
      let folder: TemporaryDirectory
      let key: ClusterKey

      init() throws {
        folder = try TemporaryDirectory()
        key = try ClusterKey()
        try write(try key.text, to: "cluster.key")
        try write(try key.authorities, to: "ca.pem")
        try write([], to: "revoked.pem")
      }

      deinit { folder.remove() }

      func path(_ name: String) -> String { "\(folder.path)/\(name)" }

      func write(_ text: Bytes, to name: String) throws {
        try Data(text).write(to: URL(filePath: path(name)), options: .atomic)
      }
    }

    /// The options of a node. The tests' clients connect without encryption, from the same machine.
    private func options(_ files: Files, key: String = "cluster.key") -> [String] {
      ["--key", files.path(key), "--revoked", files.path("revoked.pem"), "--plain-clients", "local"]
    }

    @Test("keeps out every node that cannot prove its membership, and logs its address and the reason")
    func foreignNodes() async throws {
      let files = try Files()
      try files.write(try ClusterKey().text, to: "other.key")
      let revoked = try files.key.issue(nodeAt: ["127.0.0.1"], days: 1)
      try files.write(revoked, to: "revoked.pem")
      let host = "127.0.0.1"
      try await withCluster(of: 3, options(files)) { cluster in
        let node = cluster.nodes[0]
        func refuses(_ options: [String], because reason: String) throws {
          let stranger = try NodeProcess(at: try Port(), peers: [node.address], options: options)
          defer { stranger.send(SIGKILL) }
          try node.awaitLog(reason)
          #expect(try stranger.status()?.members.isEmpty ?? true)
        }
        func refuses(certificate: Bytes, because reason: String) throws {
          try files.write(certificate, to: "node.pem")
          try refuses(
            ["--certificate", files.path("node.pem"), "--authority", files.path("ca.pem")]
              + ["--plain-clients", "local"], because: reason)
        }
        try refuses(
          ["--key", files.path("other.key"), "--plain-clients", "local"], because: "it has another key")
        try refuses([], because: "it does not use TLS")
        try refuses(
          certificate: try files.key.issue(nodeAt: ["10.9.9.9"], days: 1),
          because: "its certificate is for IP Address:10.9.9.9, not for \(host)")
        try refuses(
          certificate: try files.key.issue(nodeAt: [host], days: -1),
          because: "its certificate '\(host)' expired on")
        try refuses(certificate: revoked, because: "its certificate '\(host)' was revoked")
        try refuses(
          certificate: try files.key.issue(client: "app", days: 1),
          because: "its certificate 'app' is a client's")
        let program = """
          import socket, ssl, sys
          context = ssl.create_default_context(cafile=sys.argv[2])
          context.set_alpn_protocols(["raftnode"])
          with context.wrap_socket(socket.create_connection(("127.0.0.1", int(sys.argv[1]))), server_hostname="127.0.0.1") as node:
            node.sendall(b"\\xf2RFT")
            node.recv(1)
          """
        let client = try ChildProcess(
          "python3", ["-c", program, "\(node.port.number)", files.path("ca.pem")])
        try client.awaitEnd()
        try node.awaitLog("it presented no certificate")
        #expect(try node.status()?.members.count == 3)
      }
    }

    @Test(
      "serves redis-cli, Python and its own commands over TLS; plain clients get an error with the fix",
      .enabled(if: Interpreter.isInstalled("redis-cli"), "there is no redis-cli"))
    func clients() async throws {
      let files = try Files()
      let node = try NodeProcess(at: try Port(), options: ["--key", files.path("cluster.key")])
      defer { [node].kill() }
      func run(_ program: String, _ arguments: [String]) throws -> String {
        let process = try ChildProcess(program, arguments)
        try process.awaitEnd()
        return process.output + process.errors
      }
      let raftnode = try BuiltProduct.path("raftnode")
      let put = ["put", "color", "blue", "--ip", node.address]
      try eventually("the node takes a write") {
        try run(raftnode, put + ["--key", files.path("cluster.key")]).contains("done")
      }
      #expect(try run(raftnode, put).contains("--authority FILE"))
      let port = "\(node.port.number)"
      let redis = ["--tls", "--cacert", files.path("ca.pem"), "-p", port, "GET", "color"]
      #expect(try run("redis-cli", redis).contains("blue"))
      let request = #"node.sendall(b'{"type":"get","key":"color"}\n'); print(node.recv(1024).decode())"#
      let answer = try run("python3", ["-c", Self.program(request), port, files.path("ca.pem")])
      #expect(answer.contains(#""value":"blue""#), "\(answer)")
      #expect(try node.ask(Request.get("color")).refusal?.code == "tls_required")
    }

    @Test(
      "logs a client in as the user in its certificate, or as no user",
      .enabled(if: Interpreter.isInstalled("redis-cli"), "there is no redis-cli"))
    func clientCertificate() async throws {
      let files = try Files()
      try files.write(try files.key.issue(client: "app", days: 1), to: "app.pem")
      try await withCluster(of: 1, options(files)) { cluster in
        let node = cluster.nodes[0]
        func redis(_ words: String...) throws -> String {
          let encryption = ["--tls", "--cacert", files.path("ca.pem"), "-p", "\(node.port.number)"]
          let proof = ["--cert", files.path("app.pem"), "--key", files.path("app.pem")]
          let client = try ChildProcess("redis-cli", encryption + proof + words)
          try client.awaitEnd()
          return client.output + client.errors
        }
        func manage(_ words: String) throws {
          let program = "\(try BuiltProduct.path("raftnode")) user \(words)"
          let place = "--ip \(node.address) --key \(files.path("cluster.key"))"
          let shell = try ChildProcess("sh", ["-c", "echo secret | \(program) \(place)"])
          #expect(try shell.awaitEnd() == .exited(0), "\(shell.errors)")
        }
        try manage("add root --role admin")
        // Clients without a certificate log in as `default`, which may run every command.
        #expect(try redis("SET", "color", "blue").contains("NOAUTH"))
        try manage("add app --role read")
        #expect(try redis("ACL", "WHOAMI") == "app\n")
        #expect(try redis("SET", "color", "blue").contains("NOPERM"))
        try manage("remove app")
        #expect(try redis("GET", "color").contains("NOAUTH"))
      }
    }

    /// A Python program that connects over TLS, and uses the connection as `node`.
    private static func program(_ body: String, offering protocols: String = "[]") -> String {
      """
      import socket, ssl, sys
      context = ssl.create_default_context(cafile=sys.argv[2])
      context.set_alpn_protocols(\(protocols))
      connection = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
      with context.wrap_socket(connection, server_hostname="127.0.0.1") as node:
        \(body)
      """
    }

    @Test("lets nodes with the key join, and survives its leader, which comes back", .tags(.heavy))
    func membership() async throws {
      let files = try Files()
      try await withCluster(of: 3, options(files)) { cluster in
        let newcomer = try NodeProcess(
          at: try Port(), peers: [cluster.nodes[1].address],
          options: options(files) + StoreChoice.ofThisRun.options(volume: files.path("newcomer")))
        defer { [newcomer].kill() }
        let add = try EndedCommand([
          "member", "add", newcomer.address, "--ip", cluster.nodes[0].address, "--key",
          files.path("cluster.key"),
        ])
        #expect(add.end == .exited(0), "\(add.errors)")
        let large = String(repeating: "x", count: 900_000)
        try newcomer.insist(on: Request.put("large", #""\#(large)""#))
        let leader = try cluster.awaitLeader()
        try leader.node.end(by: SIGKILL)
        let others = cluster.others(than: leader.node)
        try cluster.awaitLeader(among: others + [newcomer], after: leader.term)
        #expect(try others[0].insist(on: Request.get("large")).value == #""\#(large)""#)
        try leader.node.startAgain()
        try leader.node.awaitLeader()
        #expect(try leader.node.insist(on: Request.get("large")).value == #""\#(large)""#)
      }
    }

    @Test(
      "admits a node that an operator permits, before or after it asks", .tags(.heavy),
      arguments: [true, false])
    func admission(hasKey: Bool) async throws {
      let files = try Files()
      let options = hasKey ? options(files) : ["--admission", "ask"]
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      try await withCluster(of: 1, options) { cluster in
        let first = cluster.nodes[0]
        func run(_ command: String..., at node: NodeProcess) throws -> EndedCommand {
          try EndedCommand(
            command + ["--ip", node.address] + (hasKey ? ["--key", files.path("cluster.key")] : []))
        }
        func start(at port: Port, through peer: NodeProcess) throws -> NodeProcess {
          try NodeProcess(
            at: port, peers: [peer.address],
            options: options
              + StoreChoice.ofThisRun.options(volume: "\(folder.path)/\(port.number)"))
        }
        let second = try start(at: try Port(), through: first)
        defer { [second].kill() }
        let reason = "it needs permission to join: raftnode member add \(second.address)"
        try second.awaitLog(reason)
        try first.awaitLog(reason)
        #expect(try run("status", at: second).output.contains(reason))
        #expect(try first.status()?.members.count == 1)
        let add = try run("member", "add", second.address, at: first)
        #expect(add.end == .exited(0), "\(add.errors)")
        // The permission outlives both the command and the leader that granted it.
        let port = try Port()
        #expect(try run("member", "add", port.address, "--patience", "1", at: first).end == .exited(75))
        try eventually("\(second.address) leads") {
          if try first.status()?.leader == second.address { return true }
          _ = try run("transfer", second.address, at: first)
          return false
        }
        let third = try start(at: port, through: first)
        defer { [third].kill() }
        try eventually("\(third.address) votes; it logged:\n\(third.log)") {
          try first.status()?.members.contains { $0.address == third.address && $0.role == "voter" } == true
        }
      }
    }

    @Test("gets a key while it runs, one node at a time", .tags(.heavy))
    func firstKey() async throws {
      let files = try Files()
      let ports = try (0..<3).map { _ in try Port() }
      func start(_ port: Port, _ options: [String]) throws -> NodeProcess {
        try NodeProcess(
          at: port, peers: ports.map(\.address).filter { $0 != port.address },
          options: StoreChoice.database.options(volume: files.path("\(port.number)")) + options)
      }
      var nodes = try ports.map { try start($0, []) }
      defer { nodes.kill() }
      for node in nodes { try node.awaitLeader() }
      var count = 0
      for more in [["--plain-peers"], []] {
        for position in nodes.indices {
          try nodes[position].end(by: SIGTERM)
          nodes[position] = try start(ports[position], options(files) + more)
          for node in nodes {
            try node.awaitLeader()
            count += 1
            try node.insist(on: Request.put("count", "\(count)"))
          }
          try eventually("all nodes reach each other") {
            try nodes.allSatisfy { try $0.status()?.members.allSatisfy(\.isReachable) == true }
          }
        }
      }
      // The cluster now rejects nodes without the key.
      let stranger = try NodeProcess(at: try Port(), peers: [nodes[0].address])
      defer { [stranger].kill() }
      try nodes[0].awaitLog("it does not use TLS")
      #expect(try nodes[0].insist(on: Request.get("count")).value == "\(count)")
    }

    @Test(
      "stays available during key renewal, whatever the order in which nodes get the new files", .tags(.heavy)
    )
    func renewal() async throws {
      let files = try Files()
      let ports = try (0..<3).map { _ in try Port() }
      for port in ports { try files.write(try files.key.text, to: "\(port.number).key") }
      let nodes = try ports.map { port in
        try NodeProcess(
          at: port, peers: ports.map(\.address).filter { $0 != port.address },
          options: options(files, key: "\(port.number).key"))
      }
      defer { nodes.kill() }
      for node in nodes { try node.awaitLeader() }
      let isOver = Mutex(false)
      async let written = Self.write(through: nodes) { isOver.withLock { $0 } }
      var key = files.key
      var changes = 0
      for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let renewed = try key.renewed()
        let retired = try renewed.retired()
        for next in [renewed, retired] {
          changes += 1
          for position in order {
            try files.write(try next.text, to: "\(ports[position].number).key")
            nodes[position].send(SIGHUP)
            try eventually("\(nodes[position].address) uses the new key; it logged:\n\(nodes[position].log)")
            {
              nodes[position].log.split(separator: "\n").count { $0.contains("new certificates are in use") }
                == changes
            }
          }
        }
        key = retired
      }
      isOver.withLock { $0 = true }
      let count = try await written
      #expect(count > 0)
      for node in nodes {
        #expect(try node.insist(on: Request.get("count")).value == "\(count)")
        try eventually("\(node.address) reaches all others") {
          try node.status()?.members.allSatisfy(\.isReachable) == true
        }
      }
    }

    /// Writes 1, 2, 3 and so on through one node after another, and retries each until it's acknowledged.
    /// Returns the last one.
    private static func write(through nodes: [NodeProcess], until isOver: () -> Bool) async throws -> Int {
      var count = 0
      while !isOver() {
        count += 1
        try nodes[count % nodes.count].insist(on: Request.put("count", "\(count)"))
      }
      return count
    }

    @Test("keeps its leader under 4,000 concurrent handshakes that strangers never finish", .tags(.heavy))
    func storm() async throws {
      _ = DescriptorLimit.raise(to: 1 << 16)
      let files = try Files()
      let session = TLSSession(try ClusterKey().context(hosts: []), .dialing(host: nil))
      session.shakeHands()
      let message = session.takeOutput()
      try await withCluster(of: 3, options(files)) { cluster in
        let leader = try cluster.awaitLeader()
        let strangers = try (0..<4_000).map { _ in try leader.node.connect() }
        for stranger in strangers { try stranger.send(message) }
        for number in 0..<100 { try leader.node.insist(on: Request.put("key", "\(number)")) }
        #expect(try cluster.awaitLeader().term == leader.term)
      }
    }
  }
}
