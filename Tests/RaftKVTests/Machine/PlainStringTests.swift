import RaftCore
import RaftServer
import Testing

@testable import RaftKVMachine

@Suite("Short strings that are read and set in place")
struct PlainStringTests {
  private static let namespaces = ["default", "3", "shop", "a\0b", ""].map { Bytes($0.utf8) }
  private static let others = [
    "SET k v PX 5", "SET k v EX 100", "HSET k f v", "DEL k", "RPUSH k e", "APPEND k more", "PEXPIRE k 3",
    "FLUSHDB",
  ]

  private static func pairs(of keyspace: Keyspace) -> [[Bytes]] {
    var pairs: [[Bytes]] = []
    keyspace.backend.scan(from: [], to: nil) {
      pairs.append([$0, $1])
      return true
    }
    return pairs
  }

  private static func read(_ key: Bytes, in namespace: Bytes, from keyspace: Keyspace) -> Reply? {
    var found = Reply.null
    let result = key.withUnsafeBytes { key in
      namespace.withUnsafeBytes {
        keyspace.readPlainly(key, in: $0, bytesMax: 900) { found = .bulk(Bytes($0)) }
      }
    }
    return result == .other ? nil : found
  }

  @Test("replies, charges, stored bytes, counts and history equal those of the commands", arguments: 1...6)
  func sameAsCommands(seed: UInt64) {
    var random = RandomSource(seed: seed)
    var plain = Keyspace(time: 1_000)
    plain.rules = Rules(ApplyContext(revision: 0, time: 0, level: seed % 2 == 0 ? 5 : 6))
    plain.history = ChangeHistory(bytesMax: 9_000, eventsMax: 30)
    var (general, readCount) = (plain, 0)
    for _ in 0..<400 {
      if Int.random(in: 0..<3, using: &random) == 0 {
        let isKept = Bool.random(using: &random) && plain.meter.refusal == nil
        plain.endTransaction(isKept: isKept)
        general.endTransaction(isKept: isKept)
        if seed % 2 == 1, Bool.random(using: &random) {
          plain.beginTransaction()
          general.beginTransaction()
        }
        var settings = ClusterSettings()
        (settings[.workLimit], settings[.replyLimit]) = (1, 1_024)
        var meter = seed % 2 == 0 ? WorkMeter(answerBytesMax: 70) : WorkMeter(settings)
        if Bool.random(using: &random) { meter.leave(.random(in: 0..<30_000, using: &random)) }
        (plain.meter, plain.revision, plain.time) = (meter, plain.revision + 1, plain.time + 1)
        (general.meter, general.revision, general.time) = (meter, plain.revision, plain.time)
      }
      let namespace = Self.namespaces.randomElement(using: &random) ?? []
      let key = Bytes(repeating: 0x6B, count: [0, 1, 1, 1, 2, 600].randomElement(using: &random) ?? 1)
      if Int.random(in: 0..<4, using: &random) == 0 {
        let words = MachineLog.call(Self.others.randomElement(using: &random) ?? "").arguments
        let reply = CommandInterpreter.execute(words, namespace: namespace, on: &general)
        #expect(CommandInterpreter.execute(words, namespace: namespace, on: &plain) == reply)
      } else {
        let value = Bytes(
          repeating: .random(in: 0...255, using: &random), count: .random(in: 0...990, using: &random))
        let reply = CommandInterpreter.execute(
          [Bytes("SET".utf8), key, value], namespace: namespace, on: &general)
        #expect(plain.setPlainly(value[...], for: key[...], in: namespace) == reply)
      }
      #expect(
        plain.meter == general.meter && plain.counts == general.counts
          && plain.tally.keys == general.tally.keys)
      #expect(plain.history.remembered(from: 0) == general.history.remembered(from: 0))
      #expect(plain.history.forgottenThrough == general.history.forgottenThrough)
      let query = ChangeQuery(
        filter: KeyFilter(namespace: namespace, key: key, isPrefix: Bool.random(using: &random)),
        position: HistoryPosition(index: plain.history.forgottenThrough + 1), bytesMax: 1_500)
      #expect(
        plain.history.page(query, applied: plain.revision)
          == general.history.page(query, applied: plain.revision))
      guard let found = Self.read(key, in: namespace, from: plain) else { continue }
      var view = general
      view.meter = WorkMeter()
      #expect(found == CommandInterpreter.execute([Bytes("GET".utf8), key], namespace: namespace, on: &view))
      readCount += 1
    }
    #expect(Self.pairs(of: plain) == Self.pairs(of: general))
    #expect(readCount > 150)
  }
}
