import Testing

@testable import RaftTransport

@Suite("Dropped and idle clients")
struct DroppedClientsTests {
  @Test("every drop counts, and each reason is logged once in ten seconds")
  func rateLimit() {
    var drops = DroppedClients()
    let logged = (0..<25 as Range<UInt64>).filter { drops.note(.memory, of: "a", at: $0 * 1_000) != nil }
    #expect(logged == [0, 10, 20])
    let other = drops.note(.killed, of: "b", at: 25_000)
    #expect(other == "dropped client b: another client sent CLIENT KILL (killed, 1 since the start)")
    let counts: [UInt64] = drops.counts.map(\.1).filter { $0 > 0 }
    #expect(counts == [25, 1])
  }

  @Test("idle time counts from the first sample after input or a wait")
  func idleTime() {
    var clock = ConnectionIdleTimer()
    let samples: [(UInt64, Bool)] = [
      (1, false), (1, false), (2, false), (2, true), (2, false), (2, false), (2, false),
    ]
    let seconds = samples.map { clock.sample(lastInput: $0.0, isInUse: $0.1) }
    #expect(seconds == [0, 1, 0, 0, 0, 1, 2])
  }
}
