// Compares the real time of a failover in a TestCluster with that on sockets. Three replicas have the default options.
// The leader falls silent, and the time runs until a follower has completed a write.
//
//   swift run -c release raftbench-failover

import Foundation
import RaftTesting
import RaftTransport

struct Counter: CodableStateMachine {
  var sum = 0

  mutating func apply(_ command: Int, at context: ApplyContext) { sum += command }
}

func timeWrite(at replica: CodableReplica<Counter>) async throws -> Duration {
  let start = ContinuousClock.now
  try await replica.propose(1)
  return .now - start
}

func realFailover() async throws -> Duration {
  var replicas: [CodableReplica<Counter>] = []
  for index in 0..<3 {
    replicas.append(
      try await Replica.start(Counter(), at: "127.0.0.1:0", peers: replicas.map(\.address), store: .memory()))
    try await replicas[index].ready(timeout: .seconds(10))
  }
  func isSettled(_ status: NodeStatus) -> Bool {
    status.members.count(where: \.isVoter) == 3 && status.changeIndex == nil
  }
  while !replicas.map(\.currentStatus).allSatisfy(isSettled) { try await Task.sleep(for: .milliseconds(10)) }
  try await replicas[0].propose(1)
  guard let leader = replicas.firstIndex(where: \.isLeader) else { throw ReplicaError.notExecuted(.notReady) }
  // A loop that is held up sends nothing, but keeps its connections.
  let thaw = DispatchSemaphore(value: 0)
  await withCheckedContinuation { frozen in
    replicas[leader].loop.async {
      frozen.resume()
      thaw.wait()
    }
  }
  let time = try await timeWrite(at: replicas[(leader + 1) % 3])
  thaw.signal()
  for replica in replicas { await replica.stop(timeout: .zero) }
  return time
}

func simulatedFailover(seed: UInt64) async throws -> Duration {
  try await TestCluster.run(Counter(), seed: seed) { cluster in
    try await cluster[0].propose(1)
    let leader = try await cluster.leader()
    cluster.partition([leader])
    return try await timeWrite(at: cluster[(leader + 1) % 3])
  }
}

/// Prints a row, and returns its median in milliseconds.
@discardableResult
func show(_ name: String, _ times: [Duration]) -> Double {
  let sorted = times.map { $0 / .milliseconds(1) }.sorted()
  let median = sorted[sorted.count / 2]
  print(name + String(format: ": median %.1f ms (%.1f to %.1f)", median, sorted[0], sorted[sorted.count - 1]))
  return median
}

var (real, simulated, whole) = ([Duration](), [Duration](), [Duration]())
for seed in 1...9 as ClosedRange<UInt64> {
  real.append(try await realFailover())
  let start = ContinuousClock.now
  simulated.append(try await simulatedFailover(seed: seed))
  whole.append(.now - start)
}
let ratio = show("simulated failover", simulated) / show("real failover", real)
show("simulated test, with the cluster's start and end", whole)
print(String(format: "a simulated failover takes %.3f of the time of a real one; the target is 0.1", ratio))
exit(ratio <= 0.1 ? 0 : 1)
