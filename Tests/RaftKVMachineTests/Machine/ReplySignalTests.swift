import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Error replies that tell a connection what to do")
struct ReplySignalTests {
  @Test("their spellings are those that earlier versions have stored")
  func spellings() {
    let start = "ERR not executed: this command and those sent together with it "
    #expect(Reply.error(start + "take too much work at once").isOverBudget)
    #expect(Reply.error(start + "answer more than 8388608 bytes").isOverBudget)
    let later = Reply.error("ERR not executed, over a limit: x")
    #expect(later.isOverBudget)
    #expect(Reply.waiting(from: ["1-0", ">"]) == .error("WAITING 1-0 >"))
    #expect(Reply.error("WAITING 1-0 >").signal == .waiting(after: [Bytes("1-0".utf8), Bytes(">".utf8)]))
    for other in [Reply.error(start), .error("WAITING"), .status("WAITING 1-0"), .bulk("NOGROUP x"), .null] {
      #expect(other.signal == nil && !other.isOverBudget)
    }
  }

  @Test("commands send them")
  func commands() {
    let bench = CommandBench()
    _ = bench.run("XADD s 5-1 f v")
    #expect(bench.run("XREAD BLOCK 0 STREAMS s $").signal == .waiting(after: [Bytes("5-1".utf8)]))
    #expect(bench.run("XREADGROUP GROUP g c STREAMS s >").signal == .noGroup)
    #expect(bench.run("BLPOP s 0").signal == .wrongType)
  }

  @Test(
    "a script can't make up those that would repeat or hold commands",
    arguments: [CommandError.tooMuchWork.text, CommandError.answersTooLong.text, "WAITING 0-0"])
  func scripts(_ text: String) {
    let reply = CommandBench().run(["EVAL", "return {err = ARGV[1]}", "0", text].map { Bytes($0.utf8) })
    guard case .error = reply else {
      Issue.record("\(reply) is no error")
      return
    }
    #expect(reply.signal == nil && !reply.isOverBudget)
  }
}
