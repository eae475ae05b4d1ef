import RaftCore
import Testing

@testable import RaftReplica

@Suite("Measured delays")
struct DelayTests {
  private func check<Value: ByteCodable & Equatable>(_ value: Value) throws {
    let bytes = value.encoded()
    #expect(try Value(decoding: bytes) == value)
    for count in bytes.indices { #expect((try? Value(decoding: Bytes(bytes[..<count]))) == nil) }
  }

  @Test("receipts and placements are read back whole, or not at all")
  func codecs() throws {
    try check(PartialFrameAcknowledgement(term: Term(7), isBulk: true))
    try check(LeadershipFitnessReport(syncMilliseconds: 400, majorityMilliseconds: 100))
    try check(LeadershipFitnessReport(priority: 0))
  }

  @Test("one stall changes no timeout")
  func stall() {
    var (syncs, roundTrips) = (RecentSyncLatencies(), RecentRoundTrips())
    for milliseconds: UInt64 in [2, 9_000] {
      syncs.record(milliseconds * 1_000_000, bytes: 100)
      roundTrips.record(milliseconds)
    }
    #expect(syncs.milliseconds == 2 && !syncs.areSlow && roundTrips.current == 2)
  }

  @Test("a few seconds of long round trips lengthen the timeouts, but not the commit delay of the windows")
  func commitDelay() {
    var roundTrips = RecentRoundTrips()
    let delays = [(20, 2), (80, 3), (80, 5)].map { (milliseconds: UInt64, seconds: Int) in
      for _ in 0..<seconds { roundTrips.record(milliseconds) }
      let voter = VoterLatencyAdvisor.Voter(
        member: Member(id: NodeID(2), address: "b:1", store: .durable),
        placement: LeadershipFitnessReport(syncMilliseconds: 10), roundTrip: roundTrips.current,
        shortestRoundTrip: roundTrips.shortest)
      let advisor = VoterLatencyAdvisor(
        own: NodeID(1), leaderID: nil, voters: [voter], majority: 1, electionTimeout: 300)
      return [advisor.pace(tick: 10).roundTrip, advisor.commitDelay(tick: 10)]
    }
    #expect(delays == [[2, 3], [8, 3], [8, 9]])
  }

  @Test("a long round trip is reported until the election timeout fits it")
  func shortTimeout() {
    let leader = Member(id: NodeID(2), address: "b:1", store: .durable)
    func advice(timeout: UInt64) -> [String] {
      VoterLatencyAdvisor(
        own: NodeID(1), leaderID: leader.id,
        voters: [
          .init(member: leader, placement: LeadershipFitnessReport(), roundTrip: 280, lastingRoundTrip: 280)
        ],
        majority: 2, electionTimeout: timeout
      ).problems(at: "a:1").map(\.advice)
    }
    #expect(advice(timeout: 300).map { $0.contains("--election-timeout 3.") } == [true])
    #expect(advice(timeout: 3_000) == [])
  }
}
