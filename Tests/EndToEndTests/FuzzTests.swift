import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Parsers of untrusted bytes", .tags(.heavy))
  struct FuzzTests {
    /// A short form of `make fuzz`, without the address sanitizer. The seed is fixed, so it judges a change by itself.
    @Test(
      "survive inputs that are almost valid",
      arguments: [
        ("json", 35_000), ("resp", 35_000), ("peer", 35_000), ("tls", 5_000), ("rdb", 10_000),
        ("path", 10_000), ("call", 10_000),
      ])
    func mutatedInputs(parser: String, count: Int) throws {
      let corpus = BuiltProduct.packageDirectory.appendingPathComponent("Tests/Tools/fuzz/corpus").path
      let process = try ChildProcess(
        try BuiltProduct.path("raftfuzz"),
        [parser, "--count", "\(count)", "--seed", "1", "--corpus", corpus])
      let end = try process.awaitEnd(within: 600)
      #expect(end == .exited(0), "\(process.output)\(process.errors)")
      #expect(process.output.contains("no crash, no hang"))
    }

    /// The time limit allows for a busy machine, and for the debug build that `make test ONLY=…` uses.
    @Test("hostile commands crash no replica, and lead all replicas to the same state")
    func commands() throws {
      let process = try ChildProcess(
        try BuiltProduct.path("raftfuzz"),
        ["commands", "--count", "3000", "--seed", "1", "--milliseconds", "10000"])
      let end = try process.awaitEnd(within: 600)
      #expect(end == .exited(0), "\(process.output)\(process.errors)")
      #expect(process.output.contains("no crash, no hang"))
    }
  }
}
