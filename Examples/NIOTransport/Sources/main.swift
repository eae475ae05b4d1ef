// Usage: swift run NIOTransport 127.0.0.1:5001 127.0.0.1:5002 127.0.0.1:5003
//
// Replicates a counter at these addresses. All replicas but the last use SwiftNIO. The last one uses the built-in
// transport, which has the same bytes on the wire.

import RaftServer
import RaftTransport

struct Counter: CodableStateMachine {
  var value = 0
  mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
    value += amount
    return value
  }
}

func start(at me: String, among all: [String]) async throws -> CodableReplica<Counter> {
  try await Replica.start(
    Counter(), at: me, peers: all, store: .memory(), transport: StreamTransport(NIONetwork()))
}

let addresses = Array(CommandLine.arguments.dropFirst())
precondition(addresses.count >= 3, "name at least three addresses, as host:port")

var replicas: [CodableReplica<Counter>] = []
for address in addresses.dropLast() { replicas.append(try await start(at: address, among: addresses)) }
replicas.append(
  try await Replica.start(Counter(), at: addresses[addresses.count - 1], peers: addresses, store: .memory()))
for replica in replicas { try await replica.ready() }
for replica in replicas { print("\(replica.address) counts to", try await replica.openSession().propose(1)) }

// The first replica loses its data, and gets it back from the others.
await replicas[0].stop()
replicas[0] = try await start(at: addresses[0], among: addresses)
try await replicas[0].ready()
for replica in replicas {
  let value = try await replica.read { $0.value }
  precondition(value == addresses.count, "every replica has every command")
}
print("all replicas have \(addresses.count)")
for replica in replicas { await replica.stop() }
