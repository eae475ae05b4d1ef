import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("raftnode status --watch")
  struct StatusWatchTests {
    @Test("writes one block after another into a pipe, until interrupted")
    func pipe() async throws {
      try await withNode { node in
        let watch = try ChildProcess(
          try BuiltProduct.path("raftnode"), ["status", "--watch", "--ip", node.address])
        try eventually("there are two blocks") {
          watch.output.components(separatedBy: "\(node.address) leads in term ").count > 2
        }
        watch.send(SIGINT)
        #expect(try watch.awaitEnd() == .killed(signal: SIGINT))
        #expect(!watch.output.contains("\u{1B}"))
      }
    }

    @Test(
      "restores the terminal",
      .enabled(if: Interpreter.isInstalled("script"), "there is no script, which makes a terminal"))
    func terminal() async throws {
      try await withNode { node in
        let command = "exec \(try BuiltProduct.path("raftnode")) status --watch --ip \(node.address)"
        let terminal = try ChildProcess("script", ["--quiet", "--return", "--flush", "--command", command])
        try eventually("the cluster is shown") { terminal.output.contains("\(node.address) leads in term ") }
        #expect(terminal.output.contains("\u{1B}[?1049h\u{1B}[?25l"))
        let file = "/proc/\(terminal.processID)/task/\(terminal.processID)/children"
        let children = try String(contentsOfFile: file, encoding: .utf8).split(separator: " ")
        kill(try #require(children.first.flatMap { pid_t($0) }), SIGINT)
        #expect(try terminal.awaitEnd() == .exited(128 + SIGINT))
        #expect(terminal.output.contains("\u{1B}[?25h\u{1B}[?1049l"))
      }
    }
  }
}
