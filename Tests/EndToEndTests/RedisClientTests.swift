import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Redis clients")
  struct RedisClientTests {
    private static let hasCommandLine = Interpreter.isInstalled("redis-cli")
    private static let pythonWithRedis = findPython(with: "redis")
    private static let pythonWithValkey = findPython(with: "valkey")

    private func run(
      _ program: String, _ arguments: [String], environment: [String: String] = [:]
    ) throws -> String {
      let process = try ChildProcess(program, arguments, environment: environment)
      let end = try process.awaitEnd(within: 120)
      #expect(end == .exited(0), "\(program) printed: \(process.output)\(process.errors)")
      return process.output
    }

    @Test("redis-cli works against any node", .enabled("there is a redis-cli") { hasCommandLine })
    func commandLine() async throws {
      try await withCluster(of: 3) { cluster in
        func redis(_ node: Int, _ words: String...) throws -> String {
          try run("redis-cli", ["-p", "\(cluster.nodes[node].port.number)"] + words)
        }
        #expect(try redis(0, "PING") == "PONG\n")
        #expect(try redis(0, "SET", "color", "dark blue") == "OK\n")
        #expect(try redis(1, "GET", "color") == "dark blue\n")
        #expect(try redis(2, "INCRBY", "n", "41") == "41\n")
        #expect(try redis(0, "INCR", "n") == "42\n")
        #expect(try redis(1, "-3", "HELLO", "3").contains("proto 3"))
        #expect(try redis(2, "DBSIZE") == "2\n")
        // Values put through one protocol can be read through the other.
        #expect(try cluster.nodes[1].ask(Request.get("color")).value == "\"dark blue\"")
        try cluster.nodes[2].insist(on: Request.put("json", #"{"a":[1,null]}"#))
        try cluster.nodes[2].insist(on: Request.put("text", #""plain""#))
        #expect(try redis(0, "GET", "json") == "{\"a\":[1,null]}\n")
        #expect(try redis(0, "GET", "text") == "plain\n")
      }
    }

    @Test(
      "redis-py works with every node of a cluster, including with a user and password", .tags(.heavy),
      .enabled("there is redis-py") { pythonWithRedis != nil },
      arguments: ["redis_py.py", "redis_py_users.py"])
    func python(program: String) async throws {
      try await withCluster(of: 3) { cluster in
        let script = BuiltProduct.packageDirectory.appendingPathComponent(
          "Tests/EndToEndTests/Programs/\(program)"
        ).path
        let output = try run(
          try #require(Self.pythonWithRedis), [script] + cluster.nodes.map { "\($0.port.number)" })
        #expect(output == "done\n")
      }
    }

    @Test(
      "redis-py works over TLS with a cluster that has a key, with a user and password",
      .enabled("there is redis-py") { pythonWithRedis != nil })
    func encryptedPython() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let (key, authority) = (folder.path + "/cluster.key", folder.path + "/ca.pem")
      let program = try BuiltProduct.path("raftnode")
      _ = try run(program, ["key", "new", key])
      try Data(try run(program, ["key", "authority", key]).utf8).write(to: URL(filePath: authority))
      try await withCluster(of: 3, ["--key", key, "--plain-clients", "local"]) { cluster in
        let add = "user add root --role admin --ip \(cluster.nodes[0].address) --key \(key)"
        _ = try run("sh", ["-c", "echo root-secret | \(program) \(add)"])
        let script = BuiltProduct.packageDirectory.appending(
          path: "Tests/EndToEndTests/Programs/redis_py_users.py")
        let ports = cluster.nodes.map { "\($0.port.number)" }
        let output = try run(
          try #require(Self.pythonWithRedis), [script.path] + ports, environment: ["CA": authority])
        #expect(output == "done\n")
      }
    }

    @Test(
      "valkey-py works with every node of a cluster",
      .enabled("there is valkey-py") { pythonWithValkey != nil })
    func valkey() async throws {
      try await withCluster(of: 3) { cluster in
        let script = BuiltProduct.packageDirectory.appendingPathComponent(
          "Tests/EndToEndTests/Programs/valkey_py.py"
        ).path
        let output = try run(
          try #require(Self.pythonWithValkey), [script] + cluster.nodes.map { "\($0.port.number)" })
        #expect(output == "done\n")
      }
    }

    @Test(
      "redis-benchmark works with every node, with and without a pipeline", .tags(.heavy),
      .enabled("there is a redis-benchmark") { Interpreter.isInstalled("redis-benchmark") })
    func benchmark() async throws {
      try await withCluster(of: 3) { cluster in
        for node in cluster.nodes {
          for pipeline in [["-n", "500"], ["-n", "3200", "-P", "32"]] {
            let output = try run(
              "redis-benchmark",
              ["-p", "\(node.port.number)", "-c", "20", "--csv", "-t", "ping,set,get,incr,mset"] + pipeline)
            for test in ["PING_INLINE", "PING_MBULK", "SET", "GET", "INCR", "MSET (10 keys)"] {
              #expect(output.contains("\"\(test)\""), "\(output)")
            }
          }
        }
      }
    }

    @Test("bytes that are not a request cause an error, and the connection closes")
    func badBytes() async throws {
      try await withNode { node in
        for (bytes, error) in [
          ("*1\r\n:5\r\n", "-ERR Protocol error: expected '$', got ':'\r\n"),
          ("*x\r\n", "-ERR Protocol error: invalid multibulk length\r\n"),
          ("*1\r\n$-5\r\n", "-ERR Protocol error: invalid bulk length\r\n"),
          ("SET \"a\r\n", "-ERR Protocol error: unbalanced quotes in request\r\n"),
          ("GET / x\r\nHost: x\r\n\r\n", "-ERR wrong number of arguments for 'get' command\r\n"),
        ] {
          let client = try node.connect()
          try client.send(bytes)
          #expect(String(decoding: try client.receiveToEnd(), as: UTF8.self) == error)
        }
        // Sends requests in chunks, and several at once.
        let client = try node.connect()
        for byte in "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\n\r\n\r\nGET k\r\nPING\r\n".utf8 {
          try client.send([byte])
        }
        client.endOutput()
        #expect(
          String(decoding: try client.receiveToEnd(), as: UTF8.self) == "+OK\r\n$2\r\n\r\n\r\n+PONG\r\n")
      }
    }
  }
}
