import Foundation
import RaftCore
import RaftKV
import RaftTestSupport
import RaftTwin
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Two replicas with nothing in common but their log")
struct TwinTests {
  /// `TWIN_SEED=N` starts at another seed, and `raftfuzz commands` goes on for longer.
  private static let firstSeed = ProcessInfo.processInfo.environment["TWIN_SEED"].flatMap(UInt64.init) ?? 0

  @Test(
    "agree in replies, charges, events and state after each entry", .tags(.slow),
    arguments: firstSeed..<firstSeed + 4)
  func agree(seed: UInt64) throws {
    var run = try TwinRun(seed: seed)
    try run.run()
    #expect(run.succeeded.count > 10)
  }

  @Test("agree with further seeds", .long, arguments: firstSeed + 4..<firstSeed + 16)
  func agreeOnMore(seed: UInt64) throws { try agree(seed: seed) }

  @Test("a restart doesn't change whether a command fits the limit on memory")
  func restartBeforeLimit() throws {
    var warm = MachineLog(level: 8)
    let padding = String(repeating: "x", count: 4 << 10)
    warm.run((0..<600).map { "ZADD z \($0) \($0)\(padding)" })
    // This finds the last block, and leaves a hint.
    warm.run(["ZADD z 999 last", "ZREM z last"])
    func pop(_ log: MachineLog, limit: Int, isRestarted: Bool) -> Reply {
      var log = log
      log.set(.workMemoryLimit, limit)
      if isRestarted { log.machine = KeyValueMachine(backend: log.machine.keyspace.backend) }
      return log.run("ZPOPMAX z")
    }
    var (refused, accepted) = (1 << 20, 8 << 20)
    try #require(pop(warm, limit: refused, isRestarted: false).isOver(.workMemoryLimit))
    while accepted - refused > 1 {
      let middle = (refused + accepted) / 2
      if pop(warm, limit: middle, isRestarted: false).isOver(.workMemoryLimit) {
        refused = middle
      } else {
        accepted = middle
      }
    }
    for limit in [refused, accepted] {
      #expect(pop(warm, limit: limit, isRestarted: true) == pop(warm, limit: limit, isRestarted: false))
    }
  }
}
