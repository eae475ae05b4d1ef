import RaftCore
import RaftKV
import RaftKVMachine
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftOperator
@testable import RaftProvisioning

@Suite("What a node does with its provision file before it is ready, and afterwards")
struct ProvisionStartTests {
  /// Declares the users `u0`, `u1` and so on. Their password is their name, except for the last one's.
  private func users(_ count: Int, last: String = "old", role: String = "read") -> String {
    (0..<count).map { number in
      let (password, role) = number == count - 1 ? (last, role) : ("u\(number)", "read")
      return "user add u\(number) --role \(role) --password-file @\(password)\n"
    }.joined()
  }

  private func cluster(_ text: String) async throws -> ProvisionBench {
    let bench = ProvisionBench()
    for node in ["a", "b"] { try await bench.start(node, text) }
    _ = bench.takeHashCount()
    return bench
  }

  private func dataLimit(in bench: ProvisionBench) -> Int? {
    if case .figures(let figures) = bench.read(.figures) { figures.settings[.dataLimit] } else { nil }
  }

  @Test(
    "200 users fit, take two hashes each at the first start, and none before a later start is ready", .long)
  func manyUsers() async throws {
    let lines = (0..<200).map {
      "user add application-of-team-\($0) --role write --namespace namespace-of-team-\($0) --password-file @p\($0)"
    }
    let (bench, file) = (ProvisionBench(), try provisionFile(lines.joined(separator: "\n")))
    try await bench.becomeReady("a", with: file)
    #expect(bench.takeHashCount() == 400 && bench.accepts("application-of-team-199", "p199"))
    for node in ["a", "b"] {
      try await bench.becomeReady(node, with: file)
      #expect(bench.takeHashCount() == 0 && bench.outcomes[node]?.differing == [])
    }
  }

  @Test("the checks after a restart take two hashes for each user, once, and write nothing")
  func checks() async throws {
    let bench = try await cluster(users(6))
    let revision = bench.revision
    try await bench.start("a", users(6))
    #expect(bench.takeHashCount() == 12 && bench.revision == revision)
    try await bench.edit("a", users(6) + "config set maxmemory 1mb")
    #expect(bench.takeHashCount() == 0 && dataLimit(in: bench) == 1 << 20)
  }

  @Test("settings and new rules hold at readiness, and only the changed user's password is hashed for that")
  func changedFile() async throws {
    let bench = try await cluster(users(6))
    let text = users(6, last: "new", role: "write") + "user remove u9\nconfig set maxmemory 1mb"
    try await bench.becomeReady("a", with: try provisionFile(text))
    #expect(bench.takeHashCount() == 3 && dataLimit(in: bench) == 1 << 20)
    #expect(bench.user("u5")?.commands.contains("+@write") == true)
    #expect(bench.accepts("u5", "new") && !bench.accepts("u5", "old"))
  }

  @Test("a changed password follows readiness, and goes first if a login waits for it")
  func changedPassword() async throws {
    let bench = try await cluster(users(6))
    try await bench.becomeReady("a", with: try provisionFile(users(6, last: "new")))
    #expect(bench.takeHashCount() == 0)
    try await bench.checkPasswords(at: "a", first: ["u5"])
    #expect(bench.takeHashCount() == 3 && bench.accepts("u5", "new") && !bench.accepts("u5", "old"))
  }

  @Test("an edit during the checks applies its password at once")
  func editDuringChecks() async throws {
    let bench = try await cluster(users(6))
    try await bench.becomeReady("a", with: try provisionFile(users(6)))
    try await bench.edit("a", users(6, last: "new"))
    #expect(bench.accepts("u5", "new") && !bench.accepts("u5", "old"))
  }

  @Test(
    "a late check undoes no command that came after readiness", .tags(.slow), arguments: ["read", "write"])
  func laterCommand(role: String) async throws {
    let bench = try await cluster(users(6))
    try await bench.becomeReady("a", with: try provisionFile(users(6, last: "new")))
    try await bench.command("user add u0 --role \(role) --password-file @manual")
    while try await bench.checkPasswords(at: "a") {}
    #expect(bench.accepts("u0", "manual") && bench.accepts("u5", "new"))
    #expect(bench.outcomes["a"]?.differing.contains(.password(of: Bytes("u0".utf8))) == true)
  }

  @Test("the password that a new member brings along is no edit, even if it restarts before its check")
  func newMember() async throws {
    let bench = try await cluster(users(1))
    try await bench.becomeReady("c", with: try provisionFile(users(1, last: "other")))
    try await bench.start("c", users(1, last: "other"))
    #expect(bench.accepts("u0", "old") && bench.outcomes["c"]?.isHeld == true)
  }
}
