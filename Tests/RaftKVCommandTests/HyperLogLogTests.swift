import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("HyperLogLog: counts of distinct elements")
struct HyperLogLogTests {
  private let bench = CommandBench()
  private let invalid = Reply.error("WRONGTYPE Key is not a valid HyperLogLog string value.")

  @Test("The estimate matches that of other implementations", arguments: [(1000, 1001), (20_000, 19891)])
  func estimate(count: Int, expected: Int64) {
    _ = bench.run([Bytes("PFADD".utf8), Bytes("h".utf8)] + (1...count).map { Bytes(String($0).utf8) })
    #expect(bench.run("PFCOUNT h") == .integer(expected))
  }

  @Test("A string with impossible runs is not a count, and the longest runs everywhere are counted")
  func impossibleRuns() {
    let head = Bytes("HYLL".utf8) + Bytes(repeating: 0, count: 12)
    for (four, answer) in [
      ([0xFF, 0xFF, 0xFF], invalid), ([0x33, 0x3D, 0xD3], invalid), ([0xF3, 0x3C, 0xCF], .integer(.max)),
    ]
      as [(Bytes, Reply)]
    {
      _ = bench.run([Bytes("SET".utf8), Bytes("h".utf8), head + repeatElement(four, count: 4096).joined()])
      #expect(bench.run("PFCOUNT h") == answer)
    }
    // A single register, in each of the four places.
    for place in 0..<4 {
      for run in [51, 52] as [UInt32] {
        let bits = run << UInt32(6 * place)
        let four = [0, 8, 16].map { UInt8(truncatingIfNeeded: bits >> $0) }
        _ = bench.run([Bytes("SET".utf8), Bytes("h".utf8), head + four + Bytes(repeating: 0, count: 12_285)])
        #expect((bench.run("PFCOUNT h") == invalid) == (run == 52))
      }
    }
  }

  @Test("A count that was read can be set under another key")
  func copied() {
    _ = bench.run("PFADD h a b c")
    guard case .bulk(let bytes) = bench.run("GET h") else {
      Issue.record("a count is a string")
      return
    }
    _ = bench.run([Bytes("SET".utf8), Bytes("i".utf8), bytes])
    #expect(bench.run("PFCOUNT i") == .integer(3))
    _ = bench.run([Bytes("SET".utf8), Bytes("i".utf8), bytes.dropLast()])
    #expect(bench.run("PFCOUNT i") == invalid)
  }
}
