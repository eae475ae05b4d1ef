import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("SORT with BY nosort")
struct UnsortedSortTests {
  private static func bench(count: Int, level: UInt8 = FeatureLevel.highest) -> CommandBench {
    let bench = CommandBench(level: level)
    let names = (0..<count).map { "a-rather-long-member:\($0)" }
    _ = bench.run("RPUSH list " + names.joined(separator: " "))
    _ = bench.run("ZADD zset " + names.enumerated().map { "\(-$0) \($1)" }.joined(separator: " "))
    return bench
  }

  @Test(
    "returns the same from a range as from all members",
    arguments: [(5, 11), (400, 11), (400, 8)] as [(Int, UInt8)])
  func results(count: Int, writtenAt: UInt8) {
    let bench = Self.bench(count: count, level: writtenAt)
    let limits = [
      "0 3", "2 1", "-4 2", "3 0", "\(count - 2) -1", "\(count - 1) 9", "\(count) 1", "\(Int.max) \(Int.max)",
    ]
    for start in ["list", "zset", "list DESC", "zset DESC GET # GET none*", "absent DESC"] {
      for limit in limits {
        let replies = [10, FeatureLevel.highest].map { level in
          bench.use(level: level)
          return bench.run("SORT \(start) BY nosort LIMIT \(limit)")
        }
        #expect(replies[0] == replies[1], "\(start) \(limit)")
      }
    }
  }

  @Test("is charged only for its range, from level 11", arguments: [10, FeatureLevel.highest])
  func charge(level: UInt8) {
    let bench = Self.bench(count: 1_500, level: level)
    for start in ["SORT list", "SORT_RO list DESC", "SORT_RO zset", "SORT zset DESC", "SORT zset STORE new"] {
      for offset in [0, 700] {
        let reply = bench.run("\(start) BY nosort LIMIT \(offset) 10")
        if case .array(let members) = reply {
          #expect(members.count == 10)
        } else {
          #expect(reply == .integer(10))
        }
        #expect((bench.keyspace.meter.units < 64 * WorkMeter.visitUnits) == (level > 10), "\(start)")
      }
    }
  }
}
