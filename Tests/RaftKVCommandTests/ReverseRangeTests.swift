import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Ranges that are read from their end")
struct ReverseRangeTests {
  @Test("going back by blocks finds what ranks find", arguments: 1...2)
  func sameAsRanks(seed: UInt64) {
    var (log, random) = (MachineLog(level: 8), RandomSource(seed: seed))
    func number(_ range: Range<Int>) -> Int { .random(in: range, using: &random) }
    log.run("ZADD z " + (0..<2_000).map { "\(number(0..<700)) m\($0)" }.joined(separator: " "))
    log.run((1...1_400).map { "XADD s \($0 / 2)-\($0 % 2 + 1) f v" })
    log.run(["ZREMRANGEBYSCORE z 300 420", "XTRIM s MINID 90", "XDEL s 700-1"])
    var foundCount = 0
    for _ in 0..<60 {
      let (upper, count) = (number(0..<720), [1, 2, 300, 512][number(0..<4)])
      let lower = max(upper - [-1, 0, 3, 200, 700][number(0..<5)], 0)
      let (mark, offset, isOpen) = (
        ["", "("][number(0..<2)], [0, 0, 1, 400][number(0..<4)], number(0..<5) == 0
      )
      let lines = [
        "ZREVRANGEBYSCORE z \(isOpen ? "+inf" : "\(mark)\(upper)") \(mark)\(lower) LIMIT \(offset) \(count)",
        "XREVRANGE s \(isOpen ? "+" : "\(upper)") \(lower) COUNT \(count)",
      ]
      var old = log
      old.level = 5
      let replies = log.run(lines)
      #expect(replies == old.run(lines), "\(lines)")
      foundCount += replies.count { if case .array(let found) = $0 { !found.isEmpty } else { false } }
    }
    #expect(foundCount > 50)
  }

  @Test("the last member of a narrow range costs less than a block")
  func narrowRange() {
    var log = MachineLog()
    log.run("ZADD z " + (0..<2_000).map { "\($0) m\($0)" }.joined(separator: " "))
    #expect(log.run("ZREVRANGEBYSCORE z 1001 999 LIMIT 0 1") == .array([.bulk("m1001")]))
    #expect(log.machine.keyspace.meter.units < 64 * WorkMeter.visitUnits)
  }
}
