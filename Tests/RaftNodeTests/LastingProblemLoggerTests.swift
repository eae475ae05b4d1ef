import RaftCore
import RaftServer
import Testing

@testable import RaftProcess

@Suite("Lasting conditions in a node's log")
struct LastingProblemLoggerTests {
  @Test("each is logged once, and data that exceeds its limit for a moment isn't")
  func once() {
    var (notes, status) = (LastingProblemLogger(), NodeStatus())
    (status.clusterID, status.level, status.heldLevel, status.dataBytesMax) = (ClusterID(1), 6, 6, 100)
    func look(bytes: Int = 0, isCutOff: Bool = false) -> [String] {
      status.dataBytes = bytes
      return notes.lines(for: status, limitedBy: "maxmemory", isCutOff: isCutOff).map {
        String($0.text.prefix(20))
      }
    }
    #expect(look() == ["this node holds the ", "the data can grow to"])
    #expect([101, 101, 0, 101, 101].flatMap { look(bytes: $0) } == [])
    #expect(
      [101, 101, 0, 0].flatMap { look(bytes: $0) } == ["the data has reached", "the data is below it"])
    status.level = 7
    #expect(look(isCutOff: true) == ["the feature level ha", "no leader for severa"])
    #expect(look(isCutOff: true) == [])
    status.evicts = true
    #expect([101, 101, 101, 101, 90, 101].flatMap { look(bytes: $0) } == ["keys are evicted to "])
    status.dataBytesMax = 50
    #expect([60, 49, 49].flatMap { look(bytes: $0) } == ["the limit on the dat", "keys are evicted to "])
  }
}
