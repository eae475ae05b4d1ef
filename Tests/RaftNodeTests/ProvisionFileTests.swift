import RaftCore
import RaftKVMachine
import RaftTestSupport
import Testing

@testable import RaftOperator
@testable import RaftProvisioning

@Suite("A provision file works as written, is refused, or warns")
struct ProvisionFileTests {
  private static let user = "user add app --role write --password-file @secret"
  private static let hash = String(repeating: "a1", count: 32)

  private func rules(_ text: String) throws -> Bytes? {
    try provisionFile(text).contents[.user(Bytes("app".utf8))]?.first?.bytes
  }

  @Test("the rules after a hash count", arguments: [hash, hash.uppercased(), hash + hash.prefix(32)])
  func hashes(_ hash: String) async throws {
    let bench = ProvisionBench()
    try await bench.start(
      "a", "\(Self.user)\nacl setuser app on #\(hash) resetkeys ~report:* -@all +@read # why")
    let user = try #require(bench.user("app"))
    #expect(user.commands == ["-@all", "+@read"] && user.keys.map(\.pattern) == [Bytes("report:*".utf8)])
    #expect(user.passwords.count == 2)
    #expect(bench.outcomes["a"]?.differing == [])
  }

  @Test("an owner needs one namespace at the end of a line, not after each rule")
  func owners() async throws {
    let owner = "user add app --role owner --namespace shop --password-file @secret"
    for (rules, namespace) in [("", "shop"), ("acl setuser app resetdbs db=billing", "billing")] {
      let bench = ProvisionBench()
      try await bench.start("a", "\(owner)\n\(rules)")
      #expect(bench.user("app")?.ownedNamespace == Bytes(namespace.utf8))
      #expect(bench.outcomes["a"]?.differing == [])
    }
    #expect(throws: (any Error).self) { try provisionFile("\(owner)\nacl setuser app db=billing") }
  }

  @Test("the last value of a repeated option counts")
  func repeatedOptions() throws {
    let repeated = "user add app --role read --password-file @old --role write --password-file @secret"
    let contents = try [repeated, Self.user].map {
      try provisionFile($0).contents.mapValues { $0.map(\.bytes) }
    }
    #expect(contents[0] == contents[1])
  }

  @Test(
    "a comment stays one", .tags(.slow),
    arguments: [
      "# why", "#why", "#", "#see ticket 7", "#1234", "## it's on", "#+set", "# \(hash)",
      "#\(hash.prefix(40))",
      "#deadbeef is the commit", "#turned on", "#$5 a month",
    ])
  func comments(_ comment: String) throws {
    let text = "\(Self.user) \(comment)\n#\(Self.hash) +@all\nacl setuser app +keys \(comment)"
    #expect(try rules(text) == rules("\(Self.user)\nacl setuser app +keys"))
    #expect(try provisionFile(text).warnings == [])
  }

  @Test(
    "a line that can't work as written is refused",
    arguments: [
      ("\nacl setuser app #\(hash.dropLast()) -@all", "64 hexadecimal digits"),
      ("\nacl setuser app #\(hash)0", "64 hexadecimal digits"),
      ("\nacl setuser app #\(hash),", "64 hexadecimal digits"),
      ("\nacl setuser app #\(hash.prefix(32)) resetkeys", "64 hexadecimal digits"),
      ("\nacl setuser app #<sha256> -@all", "64 hexadecimal digits"),
      ("\nacl setuser app #${HASH} '-@all' # why", "64 hexadecimal digits"),
      ("\nacl setuser app '#a1a1'", "rules take no password"),
      ("\nacl setuser app" + (0..<8).map { " #\(hash.dropLast())\($0)" }.joined(), "at most 8 passwords"),
    ])
  func refused(_ text: String, _ reason: String) {
    let error = #expect(throws: (any Error).self) { try provisionFile(Self.user + text) }
    #expect("\(error as Any)".contains(reason) && !"\(error as Any)".contains("a1a1"))
  }

  @Test(
    "a part that may not be meant so causes a warning",
    arguments: [
      ("acl setuser app on # resetkeys -@all", "the rules after # are a comment"),
      ("acl setuser app +keys #was +@all", "the rules after # are a comment"),
      ("acl setuser app # \(hash) -@all", "the rules after # are a comment"),
      ("acl setuser app +get #2024-01-15 +keys", "the rest of the line is ignored"),
      ("user add two --role read --password-file @a #\(hash)", "the rest of the line is ignored"),
      ("user add two --role read --password-file @a --role write", "--role is given twice"),
      ("user add two --role read --password-file @a -n a --namespace=b", "--namespace is given twice"),
      ("user add two --role read --password-file @a --password-file @b", "--password-file is given twice"),
      ("config set maxmemory 1gb -n=a -n=b", "--namespace is given twice"),
      ("backup schedule file:///a --every 1h --keep 5 --every 2h", "--every is given twice"),
      ("acl setuser app nopass", "nopass doesn't remove"),
      ("acl setuser app resetpass", "resetpass doesn't remove"),
      ("user add two --role read --password-file @old|new", "only the first line"),
      ("config set maxmemory 256", "maxmemory is only 256 bytes"),
      ("acl setuser default on +@read\nuser remove default", "'on' undoes"),
    ])
  func warnings(_ text: String, _ warning: String) throws {
    let warnings = try provisionFile("\(Self.user)\n\(text)").warnings
    #expect(warnings.count == 1 && warnings[0].contains("line 2: \(warning)"), "\(warnings)")
  }
}
