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
        try keyspace.set(.string, [step] as Bytes, expiry: expiry, namespace: namespace, key: key)
      case 1: try keyspace.remove(namespace: namespace, key: key)
      default:
        var hash = try StoredHash.findOrCreate(key + [0], in: namespace, &keyspace)
        try hash.set([step % 3], to: [step] as Bytes, &keyspace)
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

  @Test(
    "keys that repeat or share their beginning are restored, also if changes follow an undo",
    arguments: 1...20 as ClosedRange<UInt64>)
  func similarKeys(_ seed: UInt64) {
    var random = RandomSource(seed: seed)
    func draw(_ range: Range<Int>) -> Int { Int.random(in: range, using: &random) }
    let starts = [[], StoredTable.values.prefix, StoredTable.removals.prefix]
    let keys = starts.flatMap { start in
      [0, 1, 250, 251, 300, 1_100].flatMap {
        [start + Bytes(repeating: 7, count: $0), start + Bytes(repeating: 7, count: $0) + [1]]
      }
    }
    var (keyspace, key) = (Keyspace(), keys[0])
    for earlierSteps in [0, UndoLog.wholeActionsMax - 4, UndoLog.wholeActionsMax, UndoLog.wholeActionsMax] {
      keyspace.beginUndo()
      for _ in 0..<earlierSteps { keyspace.backend.delete([9]) }
      var marks = [(keyspace.mark, Self.pairs(of: keyspace))]
      for _ in 0..<150 {
        if draw(0..<2) == 0 { key = keys[draw(0..<keys.count)] }
        switch draw(0..<12) {
        case 0: marks.append((keyspace.mark, Self.pairs(of: keyspace)))
        case 1:
          marks.removeLast(draw(0..<marks.count))
          keyspace.goBack(to: marks[marks.count - 1].0)
          #expect(Self.pairs(of: keyspace) == marks[marks.count - 1].1)
        case 2: keyspace.backend.delete(from: key, to: key + [9])
        case 3, 4: keyspace.backend.delete(key)
        default:
          keyspace.backend.put(
            Bytes(repeating: UInt8(draw(0..<256)), count: [0, 3, 900][draw(0..<3)]), for: key)
        }
      }
      var undone = keyspace
      undone.rollBack()
      #expect(Self.pairs(of: undone) == marks[0].1)
      keyspace.commit()
    }
  }
}
