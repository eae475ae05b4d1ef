import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("A node in the surroundings that operators give it")
  struct EnvironmentTests {
    @Test("takes its key from the environment, and keeps clients without one out")
    func key() throws {
      let (folder, port, program) = (try TemporaryDirectory(), try Port(), try BuiltProduct.path("raftnode"))
      defer { folder.remove() }
      let variables = ["RAFTNODE_KEY": "\(folder.path)/key", "RAFTNODE_IP": port.address]
      #expect(try ChildProcess(program, ["key", "new", "\(folder.path)/key"]).awaitEnd() == .exited(0))
      let node = try ChildProcess(program, [], environment: variables)
      try eventually("a command with the same variables writes: \(node.errors)") {
        try ChildProcess(program, ["put", "a", "1"], environment: variables).awaitEnd() == .exited(0)
      }
      #expect(try !SocketClient.askOnce(Request.get("a"), of: port.number, patience: 30).isSuccess)
    }

    @Test("refuses clients, and never the store, if few files may be open", arguments: [64, 128])
    func fewFiles(_ limit: Int) throws {
      let (folder, port) = (try TemporaryDirectory(), try Port())
      defer { folder.remove() }
      let options = ["--ip", port.address, "-d", "-v", folder.path, "--flush-entries", "2"]
      let node = try ChildProcess(
        "sh", ["-c", "ulimit -n \(limit); exec \"$@\"", "sh", try BuiltProduct.path("raftnode")] + options)
      try eventually("the node leads: \(node.errors)") {
        (try? SocketClient.askOnce(Request.put("a", "1"), of: port.number, patience: 30))?.isSuccess == true
      }
      let writer = try SocketClient(to: port.number, patience: 30)
      let put = #"{"type":"put","keep":true,"value":1,"key":"#
      #expect(try writer.ask(put + #""a"}"#).isSuccess)
      let silent = try (0..<180).map { _ in try SocketClient(to: port.number, patience: 30) }
      for number in 0..<60 {
        try #require(try writer.ask(put + "\"k\(number)\"}").isSuccess, "\(node.errors)")
      }
      #expect(node.end == nil && node.errors.contains("the limit of \(limit) open files"))
      withExtendedLifetime(silent) {}
    }

    @Test("reads requests with a byte order mark, and warns of fields that are nearly right")
    func requests() async throws {
      try await withNode { node in
        #expect(try node.ask("\u{FEFF}" + Request.put("a", "1")).isSuccess)
        for (fields, warning) in [
          (#""type":"put","key":"a","value":2,"ttl":60,"TTL":6"#, "'TTL' is ignored; did you mean 'ttl'?"),
          (#""type":"get","key":"a","consistncy":"stale""#, "did you mean 'consistency'?"),
          (#""type":"batch","ops":[{"type":"put","key":"a","value":{"ex":1},"amount":1}]"#, "'amount'"),
        ] {
          let answer = try node.ask("{\(fields)}")
          #expect(answer.isSuccess && answer.text.contains(warning), "\(answer.text)")
        }
        #expect(
          try !node.ask(#"{"type":"put","key":"a","value":{"TTL":1},"trace":7}"#).text.contains("warning"))
        for (line, status) in [("GET http://h/readyz", 200), ("OPTIONS /", 200), ("DELETE /", 405)] {
          let client = try node.connect()
          try client.send("\(line) HTTP/1.0\r\n\r\n")
          #expect(try client.receiveLine()?.hasPrefix("HTTP/1.1 \(status) ") == true, "\(line)")
        }
      }
    }

    @Test(
      "trusts an intermediate authority, and not its sibling",
      .enabled(if: Interpreter.isInstalled("openssl"), "there is no openssl"))
    func intermediate() throws {
      let (folder, port) = (try TemporaryDirectory(), try Port())
      defer { folder.remove() }
      let script = """
        set -e; cd '\(folder.path)'
        new() { name=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 \
          -keyout $name.key -out $name.crt -subj /CN=$name "$@"; }
        new root
        for team in a b; do
          new $team -CA root.crt -CAkey root.key
          new node-$team -CA $team.crt -CAkey $team.key -addext basicConstraints=CA:FALSE \
            -addext subjectAltName=IP:127.0.0.1 -addext extendedKeyUsage=serverAuth,clientAuth
          cat node-$team.crt node-$team.key $team.crt >$team.pem
        done
        """
      let issuer = try ChildProcess("sh", ["-c", script])
      try #require(try issuer.awaitEnd() == .exited(0), "\(issuer.errors)")
      func files(_ team: String) -> [String] {
        ["--certificate", "\(folder.path)/\(team).pem", "--authority", "\(folder.path)/a.crt"]
      }
      func put(as team: String) throws -> ProcessEnd {
        let words = ["put", "a", "1", "--ip", port.address] + files(team)
        return try ChildProcess(try BuiltProduct.path("raftnode"), words).awaitEnd()
      }
      let node = try NodeProcess(at: port, options: files("a"))
      try eventually("a write succeeds: \(node.log)") { try put(as: "a") == .exited(0) }
      #expect(try put(as: "b") != .exited(0))
    }

    @Test("has the system's authorities in its container image, for buckets with HTTPS")
    func image() throws {
      let file = try String(
        contentsOf: BuiltProduct.packageDirectory.appending(path: "Containerfile"), encoding: .utf8)
      #expect(file.contains(/apt-get install .* ca-certificates/))
    }

    @Test("sends a joining node a snapshot instead of a long log, even a complete one")
    func joining() async throws {
      try await withNode(store: .memory) { node in
        for key in ["a", "b"] {
          try node.insist(on: Request.put(key, "\"\(String(repeating: "x", count: 200_000))\""))
        }
        let other = try NodeProcess(at: try Port(), peers: [node.address])
        try other.awaitLog("caught up by a snapshot")
        #expect(try other.insist(on: Request.get("b")).value?.count == 200_002)
      }
    }
  }

  @Suite("Deployments", .tags(.heavy))
  struct DeploymentTests {
    private static let python = SeparateHosts.isPossible ? findPython(with: "yaml") : nil

    @Test(
      "the Compose file starts a cluster, which a dead node's slow name doesn't stop",
      .enabled(if: python != nil, "this needs root and PyYAML"))
    func packaged() throws {
      let script = BuiltProduct.packageDirectory.appending(path: "Tests/EndToEndTests/Programs/deployment.py")
        .path
      let spaces = ["--net", "--mount", "--pid", "--mount-proc", "--kill-child"]
      let run = try ChildProcess(
        "unshare", spaces + [try #require(Self.python), script, try BuiltProduct.path("raftnode")])
      #expect(try run.awaitEnd(within: 180) == .exited(0), "\(run.output)\(run.errors)")
    }

    @Test("a memory node returns the memory of removed keys, even if it is idle")
    func memory() async throws {
      try await withNode(store: .memory) { node in
        func resident() throws -> Int {
          let fields = try String(contentsOfFile: "/proc/\(node.process.processID)/statm", encoding: .utf8)
          return try #require(Int(fields.split(separator: " ")[1])) * sysconf(Int32(_SC_PAGESIZE))
        }
        let client = try node.connect()
        let empty = try resident()
        let value = String(repeating: "x", count: 100_000)
        for number in 1_000..<3_500 {
          try client.send("*3\r\n$3\r\nSET\r\n$4\r\n\(number)\r\n$100000\r\n\(value)\r\n")
          try #require(try client.receiveLine()?.hasPrefix("+OK") == true)
        }
        let full = try resident()
        try client.send("FLUSHALL\r\n")
        // The log and the history for watches still hold the latest values.
        try eventually("most of \(full) bytes is returned", within: 60) {
          try resident() - empty < (full - empty) / 2
        }
      }
    }
  }
}
