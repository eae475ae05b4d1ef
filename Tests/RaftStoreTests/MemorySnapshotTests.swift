import RaftCore
import Testing

@testable import RaftStore

@Suite("A snapshot in memory")
struct MemorySnapshotTests {
  @Test("any part equals that of one array, until it is discarded", arguments: 0..<20 as Range<UInt64>)
  func parts(seed: UInt64) {
    var random = RandomSource(seed: seed)
    func number(below bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
    let snapshot = MemorySnapshot()
    var (whole, discarded) = (Bytes(), 0)
    for _ in 0..<60 {
      let chunk = (0..<number(below: 40)).map { _ in UInt8(number(below: 256)) }
      snapshot.append(chunk)
      whole += chunk
      if number(below: 10) == 0 {
        discarded += number(below: whole.count - discarded + 1)
        snapshot.discard(upTo: UInt64(discarded))
      }
      let start = discarded + number(below: whole.count - discarded + 1)
      let count = number(below: whole.count - start + 1)
      #expect(snapshot.read(count, from: UInt64(start)) == Bytes(whole[start..<start + count]))
      #expect(snapshot.read(whole.count - start + 1, from: UInt64(start)) == nil)
    }
    snapshot.discard(upTo: UInt64(whole.count))
    #expect(snapshot.read(1, from: UInt64(whole.count - 1)) == nil)
  }
}
