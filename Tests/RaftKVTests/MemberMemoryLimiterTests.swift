import RaftCore
import RaftKVSupport
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("The limit that follows the members' memory")
struct MemberMemoryLimiterTests {
  @Test("the limit falls at once, and rises only when all members have reported")
  func leader() {
    func limit(_ mebibytes: Int, isComplete: Bool, replacing current: Int) -> Int? {
      MemberMemoryLimiter.newLimit(
        (mebibytes << 20, isComplete), replacing: current, under: ClusterSettings())
    }
    #expect(limit(640, isComplete: false, replacing: .max) == 640 << 20)
    #expect(limit(640, isComplete: true, replacing: 640 << 20) == nil)
    #expect(limit(4_096, isComplete: false, replacing: 640 << 20) == nil)
    #expect(limit(4_096, isComplete: true, replacing: 640 << 20) == .max)
    #expect(limit(4_096, isComplete: true, replacing: .max) == nil)
  }

  @Test("a node reports too little memory, with limits that end the problem")
  func problem() throws {
    var settings = ClusterSettings()
    #expect(MemberMemoryLimiter.problem(of: 1_000_000_000, under: settings, at: "h:1") == nil)
    let problem = try #require(MemberMemoryLimiter.problem(of: 256 << 20, under: settings, at: "h:1"))
    #expect(problem.commands.count == 3)
    for words in problem.commands.map({ $0.split(separator: " ") }) {
      let setting = try #require(ClusterSetting(named: String(words[3])))
      settings[setting] = try #require(Int(words[4].dropLast(3))) << 20
    }
    #expect(MemberMemoryLimiter.problem(of: 256 << 20, under: settings, at: "h:1") == nil)
    for setting in [ClusterSetting.valueLimit, .replyLimit, .workMemoryLimit] { settings[setting] = 1 << 20 }
    #expect(MemberMemoryLimiter.problem(of: 128 << 20, under: settings, at: "h:1")?.commands == [])
  }
}
