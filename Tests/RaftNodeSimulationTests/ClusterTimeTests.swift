import RaftCore
import RaftJSON
import RaftKVMachine
import RaftNodeSimulation
import RaftServer
import RaftTestSupport
import Testing

@Suite("A cluster whose clocks were wrong at boot", .long)
struct ClusterTimeTests {
  private static let errors = [7_200_000, -60 * 86_400_000]
  private let cluster = SimulatedCluster()

  private var isReported: Bool {
    cluster.running.contains { cluster.status(of: $0)?.problems.contains { $0.kind == .clusterTime } == true }
  }

  private func boot(_ hosts: [Int] = [0, 1, 2], wrongBy error: Int) throws {
    for host in hosts { cluster.machines[host].calendarErrorMilliseconds = error }
    try #require(cluster.wait(atMost: 10_000) { cluster.isWhole })
  }

  private func correct() throws {
    for machine in cluster.machines { machine.calendarErrorMilliseconds = 0 }
    cluster.pass(6_000)
    #expect(isReported)
    // The second and third request must change nothing.
    for host in 0..<3 {
      try #require(cluster.ask(#"{"type":"clock","action":"correct"}"#, at: host)?["data"] == .bool(true))
    }
  }

  private func number(_ reply: Reply?) -> Int {
    switch reply {
    case .integer(let number): Int(number)
    case .array(let items): number(items.first)
    case .bulk(let text): Int(String(decoding: text, as: UTF8.self).prefix { $0 != "-" }) ?? -1
    default: -1
    }
  }

  /// Allows for the tenth by which the time drifts before its correction.
  private func expect(_ reply: Reply?, near wanted: Int, sourceLocation: SourceLocation = #_sourceLocation) {
    #expect(abs(number(reply) - wanted) < 1_500, sourceLocation: sourceLocation)
  }

  @Test("keeps its lifetimes, and takes and gives right dates after the correction", arguments: errors)
  func dates(_ error: Int) throws {
    try boot(wrongBy: error)
    let end = cluster.now + 600_000
    cluster.call("SET", "old", "v", "EX", "600", at: 0)
    cluster.call("HSETEX", "h", "EX", "600", "FIELDS", "2", "old", "v", "a", "v", at: 0)
    try correct()
    expect(cluster.call("PEXPIRETIME", "old", at: 1), near: end)
    #expect(cluster.call("SET", "lock", "a", "NX", "PXAT", "\(end)", at: 0) == .ok)
    #expect(cluster.call("SET", "lock", "b", "NX", "PXAT", "\(end)", at: 1) == .null)
    #expect(number(cluster.call("PEXPIRETIME", "lock", at: 2)) == end)
    cluster.call("MSET", "a", "v", "b", "v", at: 0)
    cluster.call("PEXPIREAT", "a", "\(end)", at: 0)
    cluster.call("GETEX", "b", "PXAT", "\(end)", at: 0)
    cluster.call("HPEXPIREAT", "h", "\(end)", "FIELDS", "1", "a", at: 0)
    cluster.call("HSETEX", "h", "PXAT", "\(end)", "FIELDS", "1", "b", "v", at: 0)
    cluster.call(
      "EVAL", "redis.call('restore', 'copy', ARGV[1], redis.call('dump', 'h'), 'ABSTTL')", "0", "\(end)",
      at: 0)
    for key in ["old", "lock", "a", "b", "copy"] {
      expect(cluster.call("PTTL", key, at: 2), near: end - cluster.now)
    }
    for field in ["old", "a", "b"] {
      expect(cluster.call("HPTTL", "h", "FIELDS", "1", field, at: 2), near: end - cluster.now)
      expect(cluster.call("HPEXPIRETIME", "copy", "FIELDS", "1", field, at: 2), near: end)
    }
    expect(cluster.call("XADD", "s", "*", "a", "b", at: 0), near: cluster.now)
    expect(cluster.call("EVAL", "return redis.call('time')[1] * 1000", "0", at: 0), near: cluster.now)
    #expect(cluster.wait(atMost: 2_000) { !isReported })
  }

  @Test(
    "stays corrected, and counts the time for which all nodes were down", arguments: errors, [true, false])
  func restart(_ error: Int, isCrash: Bool) throws {
    try boot(wrongBy: error)
    let end = cluster.now + 600_000
    cluster.call("SET", "old", "v", "EX", "600", at: 0)
    try correct()
    if isCrash { cluster.crash([0, 1, 2]) } else { cluster.stop([0, 1, 2]) }
    cluster.pass(10_000)
    cluster.start([0, 1, 2])
    try #require(cluster.wait(atMost: 10_000) { cluster.call("SET", "new", "v", at: 0) == .ok })
    expect(cluster.call("PTTL", "old", at: 0), near: end - cluster.now)
    expect(cluster.call("PEXPIRETIME", "old", at: 0), near: end)
    #expect(!cluster.wait(atMost: 2_000) { isReported })
  }

  @Test("has the right time or says so, whichever single clock is wrong", arguments: errors, 0..<3)
  func oneClock(_ error: Int, host: Int) throws {
    try boot([host], wrongBy: error)
    cluster.pass(6_000)
    if isReported { cluster.ask(#"{"type":"clock","action":"correct"}"#, at: host) }
    expect(cluster.call("XADD", "s", "*", "a", "b", at: host), near: cluster.now)
  }
}
