import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Sentinel and Cluster clients, and monitors")
  struct SentinelClientTests {
    private static let python = findPython(with: "redis")

    @discardableResult
    private func run(_ program: String, _ arguments: [String], environment: [String: String] = [:]) throws
      -> String
    {
      let process = try ChildProcess(program, arguments, environment: environment)
      #expect(try process.awaitEnd(within: 120) == .exited(0), "\(process.output)\(process.errors)")
      return process.output
    }

    private func failOver(
      _ cluster: ClusterOfProcesses, named name: String, environment: [String: String] = [:]
    )
      throws
    {
      let script = BuiltProduct.packageDirectory.appending(
        path: "Tests/EndToEndTests/Programs/redis_py_failover.py")
      let arguments = [script.path, name] + cluster.nodes.map { "\($0.port.number)" }
      #expect(try run(try #require(Self.python), arguments, environment: environment) == "done\n")
    }

    @Test("redis-py carries on when its node is killed", .enabled("there is redis-py") { python != nil })
    func plain() async throws {
      try await withCluster(of: 3) { cluster in
        try cluster.awaitLeader()
        try failOver(cluster, named: "mymaster")
      }
    }

    @Test(
      "redis-py carries on with TLS, a user and another name", .enabled("there is redis-py") { python != nil }
    )
    func protected() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let (key, authority) = (folder.path + "/cluster.key", folder.path + "/ca.pem")
      let program = try BuiltProduct.path("raftnode")
      try run(program, ["key", "new", key])
      try Data(try run(program, ["key", "authority", key]).utf8).write(to: URL(filePath: authority))
      try await withCluster(of: 3, ["--key", key, "--plain-clients", "local", "--master-name", "shop"]) {
        cluster in
        let place = "--ip \(try cluster.awaitLeader().node.address) --key \(key)"
        for (user, role) in [("root", "admin"), ("app", "write")] {
          try run("sh", ["-c", "echo \(user)-secret | \(program) user add \(user) --role \(role) \(place)"])
        }
        try run("sh", ["-c", "\(program) user remove default \(place)"])
        try failOver(cluster, named: "shop", environment: ["CA": authority])
      }
    }

    @Test("a monitor sees commands without passwords until it loses its right, and INFO counts them")
    func monitor() async throws {
      try await withNode { node in
        let (monitor, client) = (try RedisSocket(to: node.port.number), try RedisSocket(to: node.port.number))
        try #require(try client.ask(line: "ACL SETUSER root on nopass ~* &* +@all") == "+OK\r\n")
        #expect(try client.ask(line: "ACL SETUSER eye on >secret ~* &* +monitor") == "+OK\r\n")
        #expect(try monitor.ask(line: "AUTH eye secret") + monitor.ask("MONITOR") == "+OK\r\n+OK\r\n")
        for line in [
          "CONFIG RESETSTAT", "AUTH root secret", "SELECT 2", "SET k v", "INCR k", "GET", "SET k w",
        ] {
          _ = try client.ask(line: line)
        }
        let lines = try (0..<5).map { _ in
          try monitor.text().replacing(/^\+\d+\.\d{6} | 127.0.0.1:\d+|\r\n/, with: "")
        }
        #expect(
          lines == [
            #"[0] "AUTH" "(redacted)" "(redacted)""#, #"[0] "SELECT" "2""#, #"[2] "SET" "k" "v""#,
            #"[2] "INCR" "k""#, #"[2] "SET" "k" "w""#,
          ])
        #expect(try client.ask(line: "ACL SETUSER eye resetkeys ~own:*") == "+OK\r\n")
        let text = try client.ask("INFO", "all")
        let rest = monitor.rest()
        #expect(rest.isOver && rest.bytes.isEmpty)
        for pattern in [
          /cmdstat_set:calls=2,usec=[1-9]\d*,usec_per_call=\d+\.\d\d,rejected_calls=0,failed_calls=0/,
          /cmdstat_incr:calls=1,.*failed_calls=1/, /cmdstat_get:calls=0,.*rejected_calls=1/,
          /errorstat_ERR:count=2/, /latency_percentiles_usec_set:p50=\d+/, /total_net_input_bytes:[1-9]/,
          /total_net_output_bytes:[1-9]/,
        ] { #expect(text.contains(pattern), "\(text)") }
        #expect(try !client.ask("INFO").contains("cmdstat_"))
      }
    }
  }
}
