import RaftCore
import RaftTestSupport
import Testing

@testable import RaftKV

@Suite("Counts that nodes tell each other")
struct SharedCountTests {
  @Test("a copy becomes right although frames are lost and repeated", .tags(.slow), arguments: 0..<40)
  func losses(seed: Int) throws {
    let (own, copies, peer) = (SubscriberCountBroadcaster(), PeerSubscriberCounts(), NodeID(1))
    var (random, wanted, frames) = (RandomSource(seed: UInt64(seed)), [0, 0, 0], [Bytes]())
    // No update has room for all keys.
    let keys = (0..<3).map {
      Bytes(repeating: UInt8($0), count: $0 == 0 ? 1 : SubscriberCountTable.keyBytesMax)
    }
    own.send = { update, _ in frames.append(update.encoded()) }
    own.connect(peer)
    for round in 0..<50 {
      let isRough = round < 20
      if isRough {
        let place = Int(random.next() % 3)
        wanted[place] = Int(random.next() % 3)
        own.set(wanted[place], for: keys[place])
      }
      own.beat(at: 0) { _ in true }
      for frame in exchange(&frames, with: []) {
        for _ in 0..<(isRough ? random.next() % 3 : 1) {
          let receipt = copies.take(try SubscriberCountUpdate(decoding: frame), from: peer).encoded()
          if !isRough || random.next() % 3 > 0 {
            own.take(try SubscriberCountAck(decoding: receipt), from: peer)
          }
        }
      }
    }
    #expect(keys.map { copies.total(of: $0) } == wanted)
    #expect(own.isSettled && frames.isEmpty)
  }

  @Test("a full table takes no new key until one is removed")
  func limit() {
    var table = SubscriberCountTable()
    let changes: [(UInt32, UInt8)] = [(1, 1), (1, 2), (2, 1), (0, 1), (1, 2)]
    let results = changes.map { table.set($0.0, for: [$0.1], weight: SubscriberCountTable.bytesMax / 2) }
    #expect(results == [true, false, true, true, true])
  }

  @Test("a truncated update is malformed")
  func truncation() {
    let bytes = SubscriberCountUpdate(previous: 1, number: 2, counts: [([7, 8], 3)]).encoded()
    for end in bytes.indices {
      #expect(throws: MalformedBytes.self) { try SubscriberCountUpdate(decoding: Bytes(bytes[..<end])) }
    }
  }
}
