import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Generated commands and scripts beside Redis", .enabled(if: RedisComparisonTests.hasReference))
  struct GeneratedComparisonTests {
    static func compare(seeds: Int, commands: Int, scripts: Int, options: [String] = []) throws {
      let program = BuiltProduct.packageDirectory.appendingPathComponent("Tests/Scenarios/compare-redis.py")
        .path
      let sizes = ["--seeds", "\(seeds)", "--commands", "\(commands)", "--scripts", "\(scripts)"]
      let process = try ChildProcess(
        scenarioPython, [program, try BuiltProduct.path("raftnode")] + sizes + options)
      #expect(try process.awaitEnd(within: 900) == .exited(0), "\(process.output)\(process.errors)")
      #expect(process.output.contains("\(seeds * commands) commands and \(seeds * scripts) scripts"))
    }

    @Test("differ only where the manual says so")
    func quick() throws { try Self.compare(seeds: 1, commands: 2_000, scripts: 200) }
  }

  @Suite(
    "Many generated commands and scripts beside Redis", .tags(.heavy),
    .enabled(if: RedisComparisonTests.hasReference))
  struct WideComparisonTests {
    @Test("differ only where the manual says so")
    func long() throws { try GeneratedComparisonTests.compare(seeds: 10, commands: 2_500, scripts: 100) }

    @Test("also through a Cluster client and three nodes")
    func routed() throws {
      try GeneratedComparisonTests.compare(
        seeds: 1, commands: 3_000, scripts: 20, options: ["--cluster", "--nodes", "3"])
    }
  }
}
