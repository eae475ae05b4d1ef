import Foundation
import RaftTransport
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("HTTP clients")
  struct HTTPClientTests {
    private func get(
      _ path: String, of node: NodeProcess, as user: String? = nil, method: String = "GET"
    ) throws -> HTTPAnswer {
      try HTTPAnswer(of: path, at: node.port.number, as: user, method: method)
    }

    private func awaitReadiness(of nodes: [NodeProcess]) throws {
      for node in nodes {
        try eventually("\(node.address) is ready") { try get("/readyz", of: node).status == "200" ? () : nil }
      }
    }

    @Test("can check whether a node is alive and ready; it stays alive without a majority")
    func probes() async throws {
      try await withCluster(of: 3) { cluster in
        try awaitReadiness(of: cluster.nodes)
        let first = try cluster.awaitLeader()
        try first.node.end(by: SIGKILL)
        let others = cluster.others(than: first.node)
        try cluster.awaitLeader(among: others, after: first.term)
        try awaitReadiness(of: others)
        try others[0].end(by: SIGKILL)
        let last = others[1]
        let refusal = try eventually("\(last.address) is not ready") {
          let answer = try get("/readyz", of: last)
          return answer.status == "503" ? answer : nil
        }
        #expect(refusal.body.contains("the node"), "\(refusal)")
        #expect(try get("/livez", of: last).body == "ok\n")
        // This route tries no read, so it waits for the election timeout.
        let health = try eventually("\(last.address) is not healthy") {
          let answer = try get("/health", of: last)
          return answer.status == "503" ? answer : nil
        }
        #expect(health.body.hasPrefix(#"{"ready":false,"reason":"the node "#))
        #expect(try JSONSerialization.jsonObject(with: Data(health.body.utf8)) is [String: Any])
      }
    }

    /// The values of `/metrics`, by name and labels.
    private func metrics(of node: NodeProcess) throws -> [String: Double] {
      let lines = try get("/metrics", of: node).body.split(separator: "\n").filter { !$0.hasPrefix("#") }
      return try lines.reduce(into: [:]) { values, line in
        let space = try #require(line.lastIndex(of: " "), "\(line)")
        let value = try #require(Double(line[line.index(after: space)...]), "\(line)")
        #expect(values.updateValue(value, forKey: String(line[..<space])) == nil, "\(line) is there twice")
      }
    }

    @Test("get every metric that the manual's alerts and charts use")
    func metrics() async throws {
      try await withCluster(
        of: 3, ["--data-bytes-max", "100000000"], store: .database
      ) { cluster in
        let leader = try cluster.awaitLeader()
        for number in 0..<20 {
          try leader.node.insist(
            on: #"{"type":"put","key":"secret-\#(number)","value":1,"namespace":"shop"}"#)
        }
        try leader.node.insist(on: #"{"type":"config","namespace":"shop","value":{"maxmemory":"1mb"}}"#)
        try leader.node.insist(on: #"{"type":"get","key":"secret-1","namespace":"shop"}"#)
        try eventually("the keys are counted, and the disk is measured") { () throws -> Bool in
          let early = try metrics(of: leader.node)
          return early["raftnode_keys"] == 20 && early["raftnode_disk_free_bytes", default: 0] > 0
        }
        let values = try metrics(of: leader.node)
        #expect(values["raftnode_is_leader"] == 1 && values["raftnode_has_leader"] == 1)
        #expect(values["raftnode_term"] == Double(leader.term))
        #expect(values[#"raftnode_members{role="voter"}"#] == 3)
        #expect(values["raftnode_keys"] == 20)
        #expect(values["raftnode_leader_changes_total"] ?? 0 >= 1)
        #expect(values["raftnode_commit_duration_seconds_count"] ?? 0 >= 20)
        #expect(values["raftnode_read_duration_seconds_count"] ?? 0 >= 1)
        #expect(values["raftnode_log_sync_duration_seconds_count"] ?? 0 >= 1)
        #expect(values[#"raftnode_connections{protocol="http"}"#] ?? 0 >= 1)
        #expect(values["raftnode_disk_free_bytes"] ?? 0 > 0)
        for other in cluster.others(than: leader.node) {
          #expect(values[#"raftnode_peer_reachable{peer="\#(other.address)"}"#] == 1)
          #expect(values[#"raftnode_peer_lag_entries{peer="\#(other.address)"}"#] != nil)
          #expect(try metrics(of: other)["raftnode_is_leader"] == 0)
        }
        let text = try get("/metrics", of: leader.node).body
        #expect(!text.contains("secret"))
        for name in ["alerts.yml", "grafana.json"] {
          let file = BuiltProduct.packageDirectory.appending(path: "Docs/operating/\(name)")
          let names = try String(contentsOf: file, encoding: .utf8).matches(of: /(raftnode|process)_[a-z_]+/)
          for metric in Set(names.map(\.output.0)).sorted() {
            // A node without a key has no certificate, one without a schedule has no backup, and keys have no outbox.
            let isThere =
              text.contains(try Regex("\n\(metric)[ {]")) || metric.contains("certificate")
              || metric.contains("backup") || metric.contains("outbox")
            #expect(isThere, "\(name) has \(metric), which the node does not tell")
          }
        }
      }
    }

    @Test("may reuse a connection and send requests in pieces; the status page loads no external content")
    func connections() async throws {
      try await withNode { node in
        let client = try node.connect()
        for byte in "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n".utf8 { try client.send([byte]) }
        try client.send(
          ["HEAD /metrics", "GET /nothing", "GET /"].map { "\($0) HTTP/1.1\r\nHost: x\r\n\r\n" }.joined())
        client.endOutput()
        let text = String(decoding: try client.receiveToEnd(), as: UTF8.self)
        let answers = text.split(separator: "HTTP/1.1 ").map { $0.prefix(3) }
        #expect(answers == ["200", "200", "404", "200"], "\(text)")
        #expect(text.contains("\r\n\r\nok\nHTTP/1.1 200 OK\r\nContent-Type: text/plain; version=0.0.4"))
        #expect(!text.contains("# HELP"))
        let page = try get("/", of: node)
        #expect(page.head.contains("default-src 'none'") && page.head.contains("script-src 'sha256-"))
        // The name of SVG's namespace is no address that a browser loads.
        let content = page.body.replacing("http://www.w3.org/2000/svg", with: "")
        #expect(!content.contains("src=") && !content.contains("http"))
        // Any page in a browser can send this to any port.
        let attack = try node.connect()
        try attack.send("POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nSET a 1\r\n")
        #expect(!String(decoding: try attack.receiveToEnd(), as: UTF8.self).contains("+OK"))
        let redis = try RedisSocket(to: node.port.number)
        #expect(try redis.ask("EXISTS", "a") == ":0\r\n")
        let inline = try node.connect()
        for piece in ["G", "ET", " a", "\r\n"] { try inline.send(piece) }
        #expect(String(decoding: try inline.receive(), as: UTF8.self) == "$-1\r\n")
      }
    }

    @Test("must log in once all clients must, except for probes")
    func users() async throws {
      try await withNode { node in
        let redis = try RedisSocket(to: node.port.number)
        #expect(try get("/metrics", of: node).status == "200")
        for rules in [
          ["viewer", "on", ">v", "+info"], ["app", "on", ">a", "+get"], ["root", "on", ">r", "~*", "+@all"],
        ] {
          try redis.send(RedisSocket.encoded((["ACL", "SETUSER"] + rules).map { Array($0.utf8) }))
          #expect(String(decoding: try redis.reply(), as: UTF8.self) == "+OK\r\n")
        }
        #expect(try redis.ask("AUTH", "root", "r") == "+OK\r\n")
        #expect(try redis.ask("ACL", "SETUSER", "default", "off") == "+OK\r\n")
        #expect(try get("/livez", of: node).status == "200")
        #expect(try get("/readyz", of: node).status == "200")
        for path in ["/", "/health", "/metrics", "/nothing"] {
          let refusal = try get(path, of: node)
          #expect(refusal.status == "401" && refusal.head.contains("WWW-Authenticate: Basic"), "\(refusal)")
          #expect(try get(path, of: node, as: "viewer:wrong").status == "401")
          #expect(try get(path, of: node, as: "app:a").status == "403")
          #expect(try get(path, of: node, as: "viewer:v").status == (path == "/nothing" ? "404" : "200"))
        }
      }
    }

    @Test(
      "need a user and encryption if the cluster has a key",
      .enabled(if: Interpreter.isInstalled("curl"), "there is no curl"))
    func key() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let key = try ClusterKey()
      try Data(try key.text).write(to: URL(filePath: folder.path + "/cluster.key"))
      try Data(try key.authorities).write(to: URL(filePath: folder.path + "/ca.pem"))
      let options = ["--key", folder.path + "/cluster.key", "--plain-clients", "local"]
      try await withCluster(of: 1, options) { cluster in
        let node = cluster.nodes[0]
        #expect(try get("/livez", of: node).status == "200")
        #expect(try get("/metrics", of: node).status == "401")
        let program = try BuiltProduct.path("raftnode")
        let add =
          "echo secret | \(program) user add viewer --role monitor --ip \(node.address) --key \(options[1])"
        let adding = try ChildProcess("sh", ["-c", add])
        #expect(try adding.awaitEnd() == .exited(0), "\(adding.errors)")
        func curl(_ path: String, _ words: String...) throws -> String {
          let words =
            ["-sS", "--cacert", folder.path + "/ca.pem"] + words + ["https://\(node.address)\(path)"]
          let client = try ChildProcess("curl", words)
          #expect(try client.awaitEnd() == .exited(0), "\(client.errors)")
          return client.output
        }
        #expect(try curl("/readyz") == "ok\n")
        #expect(try curl("/metrics").contains("log in"))
        let text = try curl("/metrics", "--user", "viewer:secret")
        for use in ["node", "authority"] {
          #expect(text.contains("_expiry_timestamp_seconds{use=\"\(use)\"} "), "\(text)")
        }
      }
    }
  }
}
