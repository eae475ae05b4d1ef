import RaftCore
import Testing

@testable import RaftKVMachine

@Suite("Undoing changes that are already in the backend")
struct UndoTests {
  private static let namespace = Bytes("default".utf8)

  private static func pairs(of keyspace: Keyspace) -> [[Bytes]] {
    var pairs: [[Bytes]] = []
    keyspace.backend.scan(from: [], to: nil) { key, value in
      pairs.append([key, value])
      return true
    }
    return pairs
  }

  /// Sets, removes or adds a field to a few keys, as the commands of a script do.
  private static func change(_ keyspace: inout Keyspace, _ seed: UInt64) throws {
    for step in 0..<8 as Range<UInt8> {
      let number = ByteHash.hash([step], seed: seed)
      let key: Bytes = [UInt8(number >> 8 & 3)]
      switch number % 3 {
      case 0:
        let expiry: UInt64? = number & 16 == 0 ? nil : 5_000 + number % 7
        try keyspace.set(.string, [step], expiry: expiry, namespace: namespace, key: key)
      case 1: try keyspace.remove(namespace: namespace, key: key)
      default:
        var hash = try StoredHash.findOrCreate(key + [0], in: namespace, &keyspace)
        try hash.set([step % 3], to: [step], &keyspace)
        try hash.save(&keyspace)
      }
      keyspace.makeChanges()
    }
  }

  @Test(
    "going back restores pairs, statistics and events, to a mark or to the start",
    arguments: 1...20 as ClosedRange<UInt64>)
  func marks(_ seed: UInt64) throws {
    var keyspace = Keyspace(time: 1_000, revision: 1)
    keyspace.beginUndo()
    try Self.change(&keyspace, seed)
    keyspace.commit()
    let start = keyspace

    keyspace.beginUndo()
    try Self.change(&keyspace, seed + 100)
    var middle = keyspace
    let mark = keyspace.mark
    try Self.change(&keyspace, seed + 200)
    #expect(keyspace.history.count > middle.history.count)
    keyspace.goBack(to: mark)
    #expect(Self.pairs(of: keyspace) == Self.pairs(of: middle))
    #expect(keyspace.counts == middle.counts)

    var kept = keyspace
    kept.commit()
    middle.commit()
    #expect(kept.history.remembered(from: 0) == middle.history.remembered(from: 0))
    #expect(kept.history.count > start.history.count)

    keyspace.rollBack()
    #expect(Self.pairs(of: keyspace) == Self.pairs(of: start))
    #expect(keyspace.counts == start.counts)
    #expect(keyspace.history.remembered(from: 0) == start.history.remembered(from: 0))
    #expect(!keyspace.backend.undoLog.isOpen)
  }
}
