import RaftCore
import RaftStateMachine
import RaftStore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Keyspace")
struct KeyspaceTests {
  private var keyspace = Keyspace(time: 1000, revision: 7)
  private let first = Bytes("first".utf8)
  private let second: Bytes = [0, 1, 0]

  private func value(_ text: String, expiry: UInt64? = nil) -> StoredValue {
    StoredValue(kind: .string, payload: Bytes(text.utf8), expiry: expiry)
  }

  private mutating func set(_ value: StoredValue, _ namespace: Bytes, _ key: Bytes) throws {
    try keyspace.set(value, namespace: namespace, key: key)
    keyspace.commit()
  }

  private mutating func clear(_ namespace: Bytes?) throws {
    try keyspace.clear(namespace: namespace)
    keyspace.commit()
  }

  private mutating func remove(_ namespace: Bytes, _ key: Bytes) throws -> Bool {
    defer { keyspace.commit() }
    return try keyspace.remove(namespace: namespace, key: key)
  }

  private func found(_ namespace: Bytes, _ key: Bytes) throws -> StoredValue? {
    var view = keyspace
    return try view.value(namespace: namespace, key: key)
  }

  @Test("A value is returned with the index at which it was stored", arguments: [nil, 0, 5, UInt64.max])
  func storedValue(expiry: UInt64?) {
    for kind in StoredValue.Kind.allCases {
      let value = StoredValue(kind: kind, payload: [1, 2, 3], expiry: expiry, version: 99)
      #expect(StoredValue(encoded: value.encoded) == value)
      for count in 0..<(expiry == nil ? 11 : 19) {
        #expect(StoredValue(encoded: Bytes(value.encoded.prefix(count))) == nil)
      }
    }
    #expect(StoredValue(encoded: [2, 1, 0] + Bytes(repeating: 0, count: 8)) == nil)
    #expect(StoredValue(encoded: [1, 9, 0] + Bytes(repeating: 0, count: 8)) == nil)
    #expect(StoredValue(encoded: [1, 1, 2] + Bytes(repeating: 0, count: 8)) == nil)
  }

  @Test("Namespaces are isolated, and are listed while they have keys")
  mutating func namespaces() throws {
    try set(value("a"), first, [1])
    try set(value("b"), second, [1])
    try set(value("c"), second, [])
    #expect(try found(first, [1])?.payload == [0x61])
    #expect(try found(second, [1])?.payload == [0x62])
    #expect(try found(second, [1])?.version == 7)
    #expect(keyspace.count(namespace: second) == 2)
    #expect(keyspace.namespaceNames == [second, first])
    let removals = [try remove(second, [1]), try remove(second, [1])]
    #expect(removals == [true, false])
    try clear(second)
    #expect(keyspace.namespaceNames == [first])
    #expect(keyspace.count(namespace: second) == 0)
    try clear(nil)
    #expect(keyspace.backend.count == 0)
  }

  @Test("A change takes effect on commit, and not at all if rolled back")
  mutating func committing() throws {
    try set(value("a"), first, [1])
    try keyspace.set(value("b"), namespace: first, key: [1])
    try keyspace.remove(namespace: first, key: [2])
    #expect(try found(first, [1])?.payload == [0x61])
    keyspace.rollBack()
    keyspace.commit()
    #expect(try found(first, [1])?.payload == [0x61])
    // A key that is put and removed in the same change doesn't exist.
    try keyspace.set(value("b"), namespace: first, key: [2])
    try keyspace.remove(namespace: first, key: [2])
    keyspace.commit()
    #expect(try found(first, [2]) == nil)
    #expect(keyspace.count(namespace: first) == 1)
  }

  @Test("An expired key is absent even before it is removed")
  mutating func expiry() throws {
    try set(value("a", expiry: 2000), first, [1])
    try set(value("b", expiry: 1500), second, [2])
    try set(value("c"), first, [3])
    #expect(keyspace.nextExpiry == 1500)
    let early = keyspace.reclaimExpired(limit: 10)
    #expect(early == 0)
    keyspace.time = 2000
    #expect(try found(first, [1]) == nil)
    #expect(try found(second, [2]) == nil)
    #expect(keyspace.count(namespace: first) == 2)
    let some = keyspace.reclaimExpired(limit: 1)
    #expect(some == 1)
    #expect(keyspace.namespaceNames == [first])
    #expect(keyspace.nextExpiry == 2000)
    let rest = keyspace.reclaimExpired(limit: 10)
    #expect(rest == 1)
    #expect(keyspace.nextExpiry == nil)
    #expect(keyspace.count(namespace: first) == 1)
    #expect(keyspace.backend.count == 2)
  }

  @Test("A change replaces the expiry, and a past expiry removes the key")
  mutating func changedExpiry() throws {
    try set(value("a", expiry: 2000), first, [1])
    try set(value("a", expiry: 3000), first, [1])
    #expect(keyspace.nextExpiry == 3000)
    try set(value("a"), first, [1])
    #expect(keyspace.nextExpiry == nil)
    try set(value("a", expiry: 3000), first, [1])
    try set(value("a", expiry: 1000), first, [1])
    #expect(keyspace.backend.count == 0)
    try set(value("a", expiry: 2000), first, [1])
    keyspace.time = 2500
    let wasThere = try remove(first, [1])
    #expect(!wasThere)
    keyspace.reclaimExpired(limit: 1)
    #expect(keyspace.backend.count == 0)
    try set(value("a", expiry: 3000), first, [1])
    try clear(first)
    #expect(keyspace.backend.count == 0)
  }

  @Test(
    "A large namespace is emptied at once, and from level 10 on, ticks remove its expiries",
    arguments: [9, 10])
  mutating func clearing(level: UInt8) throws {
    keyspace.rules = Rules(ApplyContext(revision: 7, time: 1000, level: level))
    for number in 0..<5000 {
      keyspace.meter = WorkMeter()
      try set(value("v", expiry: number % 2 == 0 ? nil : 5000), first, Bytes("\(number)".utf8))
    }
    try set(value("v", expiry: 5000), second, [1])
    keyspace.meter = WorkMeter()
    try clear(first)
    #expect(keyspace.meter.units < WorkMeter.unitsMax / 10)
    #expect(keyspace.namespaceNames == [second])
    #expect(try found(first, Bytes("1".utf8)) == nil)
    for _ in 0..<(level == 9 ? 0 : 4) { ExpiryIndexCleanupCursor.advance(&keyspace, steps: 400) }
    #expect(keyspace.backend.count == 3)
    try set(value("new"), first, Bytes("1".utf8))
    try set(value("new", expiry: 9000), first, Bytes("3".utf8))
    keyspace.time = 5000
    for _ in 0..<5 { keyspace.reclaimExpired(limit: 1000) }
    #expect(keyspace.namespaceNames == [first])
    #expect(keyspace.count(namespace: first) == 2)
    #expect(try found(first, Bytes("1".utf8))?.payload == value("new").payload)
    #expect(keyspace.backend.count == 4)
    // Emptying the last namespace leaves nothing behind.
    for number in 0..<2000 { try set(value("v", expiry: 9000), first, Bytes("\(number)".utf8)) }
    try clear(first)
    #expect(keyspace.backend.count == 0)
  }
}
