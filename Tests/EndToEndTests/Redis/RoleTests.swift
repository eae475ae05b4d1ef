import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Roles of Redis clients")
  struct RoleTests {
    @Test("a writer starts in its only namespace, may load scripts, and may ask for the time")
    func writer() async throws {
      try await withNode { node in
        let add = #"echo secret | "$0" user add app --role write --namespace shop --ip "$1""#
        let process = try ChildProcess("sh", ["-c", add, try BuiltProduct.path("raftnode"), node.address])
        try #require(try process.awaitEnd() == .exited(0), "\(process.errors)")
        for saysHello in [false, true] {
          let client = try RedisSocket(to: node.port.number)
          _ =
            try saysHello
            ? client.ask("HELLO", "2", "AUTH", "app", "secret") : client.ask("AUTH", "app", "secret")
          #expect(try client.ask("SET", "k", "v") == "+OK\r\n")
          #expect(try client.ask("SCRIPT", "LOAD", "return 1").hasPrefix("$40"))
          #expect(try client.ask("TIME").hasPrefix("*2"))
          #expect(try client.ask("SCRIPT", "FLUSH").hasPrefix("-NOPERM"))
        }
        #expect(try RedisSocket(to: node.port.number).ask("NAMESPACES") == "*1\r\n$4\r\nshop\r\n")
      }
    }
  }
}
