// Three replicas that encrypt their connections, and accept only each other.

import RaftReplica
import RaftTransport

struct Counter: CodableStateMachine {
  var sum = 0
  mutating func apply(_ amount: Int, at context: ApplyContext) { sum += amount }
}

func start(at me: String, among all: [String], keyFile: [UInt8]) async throws -> CodableReplica<Counter> {
  let context = try ClusterKey(keyFile).context(hosts: [Endpoint(me).host])
  return try await Replica.start(
    Counter(), at: me, peers: all, store: .memory(), security: TransportSecurity(context))
}

// A real program reads the file that `raftnode key new` has made.
let keyFile = try ClusterKey().text
let all = ["127.0.0.1:5001", "127.0.0.1:5002", "127.0.0.1:5003"]
var replicas: [CodableReplica<Counter>] = []
for me in all { replicas.append(try await start(at: me, among: all, keyFile: keyFile)) }
for replica in replicas {
  try await replica.ready()
  try await replica.propose(1)
}
print("the sum is", try await replicas[0].read { $0.sum })
for replica in replicas { await replica.stop() }
