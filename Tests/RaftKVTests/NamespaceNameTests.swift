import RaftCore
import RaftKVSupport
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("The names of namespaces")
struct NamespaceNameTests {
  @Test("the rules of a user recreate any name of its namespace")
  func names() throws {
    let parts = [
      "ü", " ", ",", "\\", "x", "20", "\n", "\0", "=", "2024", String(repeating: "long", count: 20),
    ]
    var random = RandomSource(seed: 1)
    for _ in 0..<300 {
      let name = (0...random.next() % 5).map { _ in parts[Int(random.next() % UInt64(parts.count))] }.joined()
      var (user, copy) = (User(name: []), User(name: []))
      try user.apply([Bytes(NamespaceName.rule(for: name).utf8)])
      try copy.apply(user.ruleText.split(separator: 0x20).map { Bytes($0) })
      #expect(user.databases == [Bytes(name.utf8)] && copy == user)
    }
  }
}
