import RaftReplica

struct Counter: CodableStateMachine {
  var value = 0
  mutating func apply(_ amount: Int, at context: ApplyContext) -> Int {
    value += amount
    return value
  }
}

// In production, each site has three replicas on disks of their own.
let east = try await Replica.start(Counter(), at: "127.0.0.1:0", store: .memory())
try await east.ready()
_ = try await east.propose(1)

var options = ReplicaOptions()
options.site = "west"
options.joinAddresses = [east.address]
let west = try await Replica.start(Counter(), at: "127.0.0.1:0", store: .memory(), options: options)
try await west.ready()
print("the standby has the value \(try await west.read { $0.value })")

try await east.switchSite(to: "west")
let value = try await west.propose(1)
print("the site \(await west.status().activeSite) is active, and the value is \(value)")
await east.stop()
await west.stop()
