import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("Rate limits")
struct PerAddressRateLimitTests {
  @Test("each origin has its own burst limit, and then a steady rate")
  func limits() {
    var limit = PerAddressRateLimit(burst: 100, perSecond: 10)
    func admitted(_ count: Int, of origin: UInt64, at now: UInt64) -> Int {
      (0..<count).reduce(0) { admitted, _ in limit.admits(origin, at: now) ? admitted + 1 : admitted }
    }
    #expect(admitted(200, of: 1, at: 5_000) == 100)
    #expect(admitted(1, of: 2, at: 5_000) == 1)
    #expect(admitted(1, of: 1, at: 5_099) == 0)
    #expect(admitted(2, of: 1, at: 5_100) == 1)
    #expect(admitted(200, of: 1, at: 6_100) == 10)
    #expect(admitted(200, of: 1, at: 60_000) == 100)
    for number in 100..<10_000 as Range<UInt64> {
      #expect(admitted(1, of: number, at: 100_000 + number) == 1)
    }
  }
}
