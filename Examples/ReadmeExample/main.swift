import RaftReplica

struct Counter: CodableStateMachine {  // deterministic: no clock, no randomness
  var value = 0
  mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
    value += amount
    return value
  }
}

let replica = try await Replica.start(Counter(), at: "127.0.0.1:5000", store: .folder("counter"))
try await replica.ready()
print(try await replica.propose(1))  // 1 on the first run, 2 on the second
print(try await replica.read { $0.value })  // the same number
await replica.stop()
