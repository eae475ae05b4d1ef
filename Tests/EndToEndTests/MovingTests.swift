import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Moving data in and out")
  struct MovingTests {
    @Test(
      "agrees with a real Redis", .enabled("there is a redis-server 7.0") { RedisComparisonTests.hasRedis },
      arguments: ["files", "lengths", "dumps", "refusals", "secure"])
    func scenario(_ name: String) throws { try Self.run(name) }

    static func run(_ scenario: String) throws {
      let path = "\(BuiltProduct.packageFolder.path)/Tests/Scenarios/test-moving.py"
      let script = try ChildProcess(scenarioPython, [path, try BuiltProduct.path("raftnode"), scenario])
      #expect(try script.awaitEnd(within: 300) == .exited(0), "\(script.errors)")
      #expect(script.output.contains("no difference"))
    }
  }

  @Suite("Following a Redis", .tags(.heavy))
  struct FollowingTests {
    @Test(
      "under constant writes leaves no difference, and neither does the way back",
      .enabled("there is a redis-server 7.0") { RedisComparisonTests.hasRedis })
    func follow() throws { try MovingTests.run("follow") }
  }
}
