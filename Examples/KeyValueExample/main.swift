// Runs a key-value store in this process, and uses it as a client would.
//
//   swift run RaftKeyValueExample [HOST:PORT]

import RaftKV

struct Profile: Codable {
  var name: String
  var visits = 0
}

let address = CommandLine.arguments.dropFirst().first ?? "127.0.0.1:5000"

let node = try await KeyValueStore.start(at: address, peers: [], store: .memory(), servingClients: true)
let store = try await KeyValueStore.connect(to: [address])

try await store.put(Profile(name: "Ada"), for: "user/1", expiringIn: .seconds(60))
if let profile = try await store.get("user/1", as: Profile.self) { print(profile.name) }

try await store.update("user/1", as: Profile.self) { profile in
  profile.map { Profile(name: $0.name, visits: $0.visits + 1) }
}

for try await entry in store.scan(prefix: "user/", as: Profile.self) { print(entry.key, entry.value.visits) }

for try await event in store.watch(prefix: "user/", as: Profile.self, from: .currentValues) {
  print(event.kind, event.key, event.value?.name ?? "")
  break  // A watch never ends by itself.
}

try await store.command(["HSET", "cart/1", "tea", "2"])
if case .integer(let count) = try await store.command(["HINCRBY", "cart/1", "tea", "1"]) {
  print("tea", count)
}

try await store.withLock("migrate", lease: .seconds(10)) { token in
  let schema = try await store.get("schema", as: Int.self) ?? 1
  try await store.fenced(by: token).put(schema + 1, for: "schema")
  print("schema", schema + 1)
}

try await store.whileLeader(of: "scheduler", as: address) { _ in
  print("leader:", try await store.leader(of: "scheduler") ?? "none")
}

do {
  try await store.increment("orders", timeout: .seconds(2))
} catch {
  print(error.mayHaveBeenApplied ? "it ran once, or not at all" : "it didn't run", error)
}

await store.close()
await node.close()
