import RaftCore
import RaftKVMachine
import RaftServer

// The load of each ``OverloadPlan/Shortage``, and the rules that only it can break.

extension OverloadSimulation {
  private static func value(_ bytes: Int) -> Bytes { Bytes(repeating: 0x76, count: bytes) }

  /// Consumers must keep up with producers.
  func queueJobs() {
    for machine in cluster.machines { machine.flushMilliseconds = 2_200 }
    let (push, count) = (
      LoadClient.Request("RPUSH", "jobs", value: Self.value(plan.scaled(600_000...1_000_000))), 8
    )
    var pop = LoadClient.Request("BLPOP", "jobs", "1")
    pop.allowance = 1_000
    let producers = add(count, "producer") { _ in [push] }
    // Without an end, they would move gigabytes once consumers keep up. Pauses or a narrow link would hide a starving consumer.
    for producer in producers {
      producer.onReply = { [unowned producer] _ in if producer.successCount == 20 { producer.stop() } }
    }
    var popped = 0
    let consumers = add(count, "consumer") { _ in [pop] }
    for consumer in consumers { consumer.onReply = { if case .array = $0 { popped += 1 } } }
    work(forSeconds: 35)
    let pushed = producers.reduce(0) { $0 + $1.successCount }
    cluster.timeline.note("\(pushed) pushes, \(popped) pops")
    if pushed < 50 { fail("producers make no progress: \(pushed) pushes") }
    if popped < pushed - 3 * count { fail("consumers don't keep up: \(pushed) pushes, \(popped) pops") }
    if let error = consumers.flatMap(\.errors).first { fail("a consumer gets an error: \(error)") }
  }

  /// Some requests must get through, and the others must learn why they don't.
  func sendLargeRequests() {
    cluster.link(roundTrip: 2, bitsPerSecond: 24_000_000)
    let request = LoadClient.Request("SET", "large", value: Self.value(3 << 20))
    let senders = add(plan.scaled(20...30), "sender") { _ in [request] }
    work(forSeconds: 15, quitters: senders)
    if senders.reduce(0, { $0 + $1.successCount }) < 5 { fail("large requests make no progress") }
    requireReasons(of: senders)
    requireReport(of: .memory)
  }

  /// Small writes must keep their quorum, which ``work(forSeconds:quitters:)`` checks.
  func outrunFollowers() {
    for follower in 0..<3 where follower != host { cluster.machines[follower].flushMilliseconds = 3_000 }
    cluster.link(roundTrip: 2, bitsPerSecond: 200_000_000)
    let value = Self.value(plan.scaled(2_200_000...3_000_000))
    let writers = add(plan.scaled(4...12), "writer") { [.init("SET", "large\($0)", value: value)] }
    work(forSeconds: 20, quitters: writers)
    requireReasons(of: writers)
    requireReport(of: .majorityLag)
  }

  /// A tenant's share must not depend on its number of clients.
  func crowdOutNeighbor() {
    cluster.link(roundTrip: 2, bitsPerSecond: 24_000_000)
    let request = LoadClient.Request("SET", "page", value: Self.value(plan.scaled(250_000...300_000)))
    let crowd = add(plan.scaled(50...60), "crowd", database: 1) { _ in [request] }
    let neighbor = add(1, "neighbor", database: 2) { _ in [request] }[0]
    work(forSeconds: 15, quitters: crowd)
    let (all, own) = (crowd.reduce(0) { $0 + $1.successCount }, neighbor.successCount)
    cluster.timeline.note("the crowd has \(all) writes, its neighbor \(own)")
    if own * crowd.count < 2 * all || !neighbor.errors.isEmpty {
      fail("tenants don't take turns: \(crowd.count) clients have \(all) writes, their neighbor \(own)")
    }
    requireReasons(of: crowd)
    requireReport(of: .writes)
  }

  /// Writes that are postponed, and that wait for evictions, must all get their turn.
  func floodCache() {
    for machine in cluster.machines { machine.syncMilliseconds = 20 }
    cluster.link(roundTrip: 150)
    cluster.call("CONFIG", "SET", "maxmemory", "12mb", "maxmemory-policy", "allkeys-random", at: host)
    var keys = 0
    let creators = add(plan.scaled(12...20), "creator") { _ in
      keys += 1
      return [.init("SETRANGE", "page\(keys)", "2000000", "x")]
    }
    for creator in creators { creator.pause = 1_000 }
    work(forSeconds: 5, quitters: creators)
    if creators.reduce(0, { $0 + $1.successCount }) < 20 { fail("a cache's writers make no progress") }
    requireReasons(of: creators)
  }

  /// Checks that a request which has waited in vain learns what for.
  private func requireReasons(of clients: [LoadClient]) {
    if let error = clients.flatMap(\.errors).first(where: {
      $0.hasSuffix(" not executed: the deadline passed")
    }) {
      fail("an error names no reason: \(error)")
    }
  }

  // MARK: - A snapshot that doesn't fit

  /// The leader must back off, and give advice that works.
  func restartMember(besides leader: Int) {
    let (valueBytes, member) = (100_000, (leader + 2) % 3)
    var keys = (0..<plan.scaled(175...215)).map { "key\($0)" }
    // The log must be too long for a replay.
    cluster.call("SET", "first", String(repeating: "v", count: 300_000), at: leader)
    for key in keys { cluster.call("SETRANGE", key, "\(valueBytes)", "x", at: leader) }
    cluster.crash([member])
    cluster.start([member])
    cluster.pass(60_000)
    let attempts = cluster.hosts.processes[leader].system.bulkJobs
    if attempts > 10 {
      fail("a snapshot fails again and again without backoff: \(attempts) times in a minute")
    }
    let problems = cluster.status(of: leader).map { ClusterHealthVerdict($0).problems } ?? []
    cluster.timeline.note("\(attempts) attempts; \(problems)")
    guard let problem = problems.first(where: { $0.code == "snapshot_failing" }),
      !problems.contains(where: { [.behind, .newIncarnation, .noAnswer].contains($0.kind) }),
      let megabytes = problem.advice.split(separator: " ").compactMap({ Int($0) }).first
    else { return fail("status doesn't name the cause of a failing snapshot: \(problems.map(\.what))") }
    for _ in 0..<min(megabytes * 1_000_000 / valueBytes, keys.count) {
      cluster.call("DEL", keys.removeLast(), at: leader)
    }
    cluster.require(within: 10_000) {
      cluster.isWhole ? nil : "the advice for a failing snapshot doesn't work: \(problem.advice)"
    }
  }
}
