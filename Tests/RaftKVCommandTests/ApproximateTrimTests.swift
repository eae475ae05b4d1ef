import RaftCore
import RaftStateMachine
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Trimming a stream with ~")
struct ApproximateTrimTests {
  /// Adds entries, and trims to 20 with each. Returns the lengths that the stream had once it was full.
  private static func lengths(
    sizes: [Int], limit: Int?, byID: Bool = false, isSeparate: Bool = false,
    level: UInt8 = FeatureLevel.highest
  ) -> ClosedRange<Int64> {
    let bench = CommandBench(level: level)
    var lengths: [Int64] = []
    for id in 1...250 {
      let options =
        (byID ? "MINID ~ \(max(id - 19, 0))" : "MAXLEN ~ 20") + (limit.map { " LIMIT \($0)" } ?? "")
      let words = "XADD k \(isSeparate ? "" : options) \(id) f".split(separator: " ").map { Bytes($0.utf8) }
      #expect(bench.run(words + [Bytes(repeating: 0x78, count: sizes[id % sizes.count])]) == .bulk("\(id)-0"))
      if isSeparate { _ = bench.run("XTRIM k \(options)") }
      guard id >= 20, case .integer(let length) = bench.run("XLEN k") else { continue }
      if let limit, limit > 0, let former = lengths.last { #expect(former + 1 - length <= limit) }
      lengths.append(length)
    }
    return (lengths.min() ?? 0)...(lengths.max() ?? 0)
  }

  @Test("keeps up below a LIMIT of 100, from level 11")
  func levels() {
    #expect(Self.lengths(sizes: [500], limit: 50, level: 10) == 20...250)
    #expect(Self.lengths(sizes: [500], limit: 50) == 20...26)
  }

  /// Each size comes with the number of such entries in a node of Redis.
  @Test(
    "leaves less than a node of Redis beyond the threshold", .long,
    arguments: [(1, 100), (100, 37), (500, 7), (1_500, 2), (5_000, 1)])
  func nodes(size: Int, nodeCount: Int) {
    for limit in [nil, 0, nodeCount, 150] {
      for (byID, isSeparate) in [(false, false), (false, true), (true, false), (true, true)] {
        let lengths = Self.lengths(sizes: [size], limit: limit, byID: byID, isSeparate: isSeparate)
        #expect(
          lengths.lowerBound == 20 && lengths.upperBound < 20 + nodeCount,
          "\(limit ?? -1) \(byID) \(isSeparate)")
      }
    }
  }

  @Test("never falls behind by more than 100, even if the LIMIT is below a node", arguments: [1, 5, 99])
  func smallLimits(limit: Int) {
    for sizes in [[1], [1, 1, 300, 1, 1, 1, 1, 1, 5_000]] {
      let lengths = Self.lengths(sizes: sizes, limit: limit)
      #expect(lengths.lowerBound == 20 && lengths.upperBound < 120)
    }
  }

  @Test("removes nothing from a short stream if the LIMIT is below its only node, as in Redis")
  func shortStream() {
    let bench = CommandBench()
    for id in 1...4 { _ = bench.run("XADD k \(id) f v") }
    #expect(bench.run("XTRIM k MAXLEN ~ 0 LIMIT 3") == .integer(0))
    #expect(bench.run("XTRIM k MAXLEN ~ 0 LIMIT 4") == .integer(4))
  }
}
