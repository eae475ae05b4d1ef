import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("Pending writes of clients")
struct WriteQuotaTests {
  private final class Log {
    var begun: [Int] = []
    var refused: [Int] = []

    func write(_ number: Int) -> (ReplicaError.Reason?) -> Void {
      { refusal in if refusal == nil { self.begun.append(number) } else { self.refused.append(number) } }
    }
  }

  @Test("writes from one origin wait for each other, in order, and for no others")
  func turns() {
    let (shares, log) = (WriteQuota(bytesMax: 100, countMax: 3), Log())
    for number in 0..<6 { shares.begin(40, from: shares.join(1), until: 1_000, log.write(number)) }
    #expect(log.begun == [0, 1])
    shares.begin(10, from: shares.join(1), until: 1_000, log.write(6))
    shares.begin(90, from: shares.join(2), until: 1_000, log.write(7))
    #expect(log.begun == [0, 1, 7], "a small one does not overtake those that wait")
    shares.end(40, from: shares.join(1), at: 0)
    #expect(log.begun == [0, 1, 7, 2])
    shares.end(40, from: shares.join(1), at: 2_000)
    #expect(log.refused == [3, 4, 5, 6])
    shares.end(40, from: shares.join(1), at: 2_000)
    shares.begin(500, from: shares.join(1), until: 1_000, log.write(8))
    #expect(log.begun.last == 8, "one by itself may be larger than the share")
    for number in 9..<14 { shares.begin(100, from: shares.join(1), until: 1_000, log.write(number)) }
    #expect(log.refused.last == 13, "not everything may wait")
  }

  @Test("writes that fail immediately do not nest, however many are waiting")
  func failures() {
    let shares = WriteQuota(bytesMax: 1 << 20, countMax: 1)
    var count = 0
    shares.begin(1, from: shares.join(1), until: 1_000) { _ in }
    for _ in 0..<200_000 {
      shares.begin(1, from: shares.join(1), until: 1_000) { _ in
        count += 1
        shares.end(1, from: shares.join(1), at: 0)
      }
    }
    shares.end(1, from: shares.join(1), at: 0)
    #expect(count == 200_000)
  }
}
