import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite(
    "A cluster with certificates from the operator's own authority",
    .enabled(if: Interpreter.isInstalled("openssl"), "there is no openssl"))
  struct CertificateTests {
    /// A certificate authority, with the certificates that it has issued and revoked.
    private final class Authority {
      private let folder: TemporaryDirectory

      init() throws { folder = try TemporaryDirectory() }

      deinit { folder.remove() }

      /// Issues or revokes a certificate. See the program for its arguments.
      func run(_ words: String...) throws {
        let program = BuiltProduct.packageDirectory.appending(
          path: "Tests/EndToEndTests/Programs/authority.sh")
        let process = try ChildProcess("sh", [program.path, folder.path] + words)
        #expect(try process.awaitEnd() == .exited(0), "\(process.errors)")
      }

      func node(_ name: String, at port: Port, peers: [Port]) throws -> NodeProcess {
        try NodeProcess(
          at: port, peers: peers.map(\.address),
          options: [
            "--certificate", "\(folder.path)/\(name).pem", "--authority", "\(folder.path)/ca.pem",
            "--revoked", "\(folder.path)/revoked.pem", "--plain-clients", "local",
          ])
      }
    }

    @Test(
      "keeps out a node with a revoked certificate, even a connected one, until it has a new one",
      .tags(.heavy))
    func revocation() async throws {
      let authority = try Authority()
      let names = ["node-0", "node-1", "node-2"]
      for name in names + ["former"] { try authority.run("issue", name) }
      try authority.run("revoke", "former")
      let ports = try names.map { _ in try Port() }
      let nodes = try zip(names, ports).map { name, port in
        try authority.node(name, at: port, peers: ports.filter { $0.number != port.number })
      }
      defer { nodes.kill() }
      for node in nodes { try node.awaitLeader() }
      let former = try authority.node("former", at: try Port(), peers: [ports[0]])
      defer { [former].kill() }
      try nodes[0].awaitLog("127.0.0.1: its certificate 'former' was revoked")
      #expect(try nodes[0].status()?.members.count == 3)

      // The member is already connected when its certificate is revoked.
      try authority.run("revoke", "node-2")
      for node in nodes[..<2] { node.send(SIGHUP) }
      for node in nodes[..<2] {
        try node.awaitLog("its certificate 'node-2' was revoked")
        try eventually("\(node.address) has no connection to the member") {
          try node.status()?.members.first { $0.address == nodes[2].address }?.isReachable == false
        }
      }
      try nodes[0].insist(on: Request.put("color", #""blue""#))
      #expect(try !nodes[2].ask(Request.get("color")).isSuccess)

      try authority.run("issue", "node-2")
      nodes[2].send(SIGHUP)
      #expect(try nodes[2].insist(on: Request.get("color")).value == #""blue""#)
    }
  }
}
