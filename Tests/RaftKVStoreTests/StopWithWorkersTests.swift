import RaftKV
import RaftTesting
import Testing

@Suite("A node that stops while workers take jobs")
struct StopWithWorkersTests {
  @Test("a worker can still record the job that it has popped", arguments: [50, 900])
  func records(afterMilliseconds: Int) async throws {
    try await TestCluster<KeyValueStore>.run(nodes: 1) { cluster in
      let (popper, recorder) = try await (cluster.connect(), cluster.connect())
      try await recorder.command(["RPUSH", "jobs", "a"])
      try await popper.command(["BRPOP", "jobs", "0"])
      async let stopped: Void = cluster[0].close()
      try await cluster.advance(by: .milliseconds(afterMilliseconds))
      #expect(try await recorder.command(["HSET", "taken", "a", "1"]) == .integer(1))
      await stopped
    }
  }

  @Test("it can also after its connection has gone, and if the program stops the store's replica")
  func outlastsConnection() async throws {
    try await TestCluster<KeyValueStore>.run(nodes: 1) { cluster in
      let (popper, recorder) = try await (cluster.connect(), cluster.connect())
      try await recorder.command(["RPUSH", "jobs", "a"])
      try await popper.command(["BRPOP", "jobs", "0"])
      await popper.close()
      let replica = try #require(cluster[0].replica)
      async let stopped: Void = replica.stop()
      try await cluster.advance(by: .milliseconds(500))
      #expect(try await recorder.command(["HSET", "taken", "a", "1"]) == .integer(1))
      await stopped
    }
  }

  @Test("no further job is popped meanwhile, and the stop still ends after a second")
  func holds() async throws {
    try await TestCluster<KeyValueStore>.run(nodes: 1) { cluster in
      let (first, second, other) = try await (cluster.connect(), cluster.connect(), cluster.connect())
      try await other.command(["RPUSH", "jobs", "a", "b"])
      try await first.command(["BRPOP", "jobs", "0"])
      let start = cluster.clock.now
      async let stopped: Void = cluster[0].close()
      try await cluster.advance(by: .milliseconds(100))
      async let late = try? second.command(["BRPOP", "jobs", "0"])
      try await cluster.advance(by: .milliseconds(500))
      #expect(try await other.command(["LLEN", "jobs"]) == .integer(1))
      await stopped
      #expect(start.duration(to: cluster.clock.now) < .milliseconds(1_200))
      #expect(await late == nil)
    }
  }

  @Test("a worker that only waits doesn't delay the stop")
  func waits() async throws {
    try await TestCluster<KeyValueStore>.run(nodes: 1) { cluster in
      let worker = try await cluster.connect()
      async let popped = try? worker.command(["BRPOP", "jobs", "0"])
      try await cluster.advance(by: .milliseconds(200))
      let start = cluster.clock.now
      await cluster[0].close()
      #expect(start.duration(to: cluster.clock.now) < .milliseconds(200))
      #expect(await popped == nil)
    }
  }
}
