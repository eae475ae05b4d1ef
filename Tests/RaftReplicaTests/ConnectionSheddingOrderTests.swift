import RaftCore
import Testing

@testable import RaftReplica

@Suite("Which connections are closed for their memory")
struct ConnectionSheddingOrderTests {
  private typealias Order = ConnectionSheddingOrder<String>

  private static func order(in shortage: Order.MemoryPressure) -> [String] {
    let candidates: [Order.Candidate] = [
      .init("paused", address: 1, bytes: 10, isStalled: true, canReceiveReason: true),
      .init("reader", address: 1, bytes: 50, isStalled: false, canReceiveReason: false),
      .init("small", address: 2, bytes: 30, isStalled: false, canReceiveReason: true),
      .init("medium", address: 2, bytes: 40, isStalled: false, canReceiveReason: true),
      .init("empty", address: 2, bytes: 0, isStalled: true, canReceiveReason: true),
    ]
    return Array(Order(candidates, in: shortage))
  }

  @Test("the worse the shortage, the more clients are at risk")
  func shortages() {
    #expect(Self.order(in: .workWaits) == ["paused"])
    #expect(Self.order(in: .commandWaits) == ["medium", "small", "paused"])
    #expect(Self.order(in: .beyondLimit(bytes: 10)) == ["paused", "medium", "reader", "small"])
    #expect(Self.order(in: .beyondLimit(bytes: 11)) == ["medium", "reader", "small", "paused"])
    #expect(Self.order(in: .exhausted) == ["medium", "reader", "small", "paused"])
  }

  @Test(
    "the tenant that holds the most loses its clients first, even if they are small and at many addresses")
  func tenants() {
    let crowd = (1...3).map {
      Order.Candidate("crowd", tenant: 1, address: $0, bytes: 20, isStalled: false, canReceiveReason: true)
    }
    let single = Order.Candidate(
      "single", tenant: 2, address: 1, bytes: 30, isStalled: false, canReceiveReason: true)
    #expect(
      Array(Order(crowd + [single], in: .beyondLimit(bytes: 1))) == ["crowd", "crowd", "single", "crowd"])
  }

  @Test(
    "each client that goes is the largest of an address that holds the most",
    arguments: 1...50 as ClosedRange<UInt64>)
  func largestOfLargest(seed: UInt64) {
    var random = RandomSource(seed: seed)
    var left = (0..<30).map {
      ConnectionSheddingOrder.Candidate(
        $0, address: UInt64(Int.random(in: 0...4, using: &random)),
        bytes: Int.random(in: 1...20, using: &random), isStalled: Bool.random(using: &random),
        canReceiveReason: true)
    }
    func bytes(of address: UInt64) -> [Int] { left.filter { $0.address == address }.map(\.bytes) }
    for client in ConnectionSheddingOrder(left, in: .exhausted) {
      let closed = left.filter { $0.client == client }
      #expect(closed.map(\.bytes) == closed.map { bytes(of: $0.address).max() })
      #expect(
        closed.flatMap { bytes(of: $0.address) }.reduce(0, +)
          == (0...4).map { bytes(of: $0).reduce(0, +) }.max())
      left.removeAll { $0.client == client }
    }
    #expect(left.isEmpty)
  }
}
