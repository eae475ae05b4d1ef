import Foundation
import Testing

extension EndToEnd {
  @Suite("The README's commands")
  struct ReadmeTests {
    /// The lines of the README's shell blocks, without those that build or test the project.
    private func commands() throws -> [String] {
      let readme = try String(
        contentsOf: BuiltProduct.packageDirectory.appending(path: "README.md"), encoding: .utf8)
      let blocks = readme.components(separatedBy: "```sh\n").dropFirst()
      let scripts: [String] = blocks.map { $0.components(separatedBy: "```")[0] }
      return scripts.flatMap { $0.split(separator: "\n") }.map { String($0) }.filter {
        !$0.hasPrefix("make ")
      }
    }

    @Test("start a cluster that answers, and that survives the loss of a node")
    func commandsWork() throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let ports = try (0..<3).map { _ in try Port() }
      let program = URL(filePath: try BuiltProduct.path("raftnode")).deletingLastPathComponent().path
      let path = "\(program):\(ProcessInfo.processInfo.environment["PATH"] ?? "/usr/bin:/bin")"
      let pidFile = "\(folder.path)/first.pid"
      /// Runs a command as it stands, but with the addresses of this test.
      func start(_ command: String) throws -> ChildProcess {
        let here = command.replacing(".build/demo/node-1.pid", with: pidFile)
          .replacing(/10\.0\.0\.([123]):5000|\b500([123])\b/) { match in
            let port = ports[(Int(match.output.1 ?? match.output.2 ?? "") ?? 1) - 1]
            return match.output.1 == nil ? "\(port.number)" : port.address
          }
        return try ChildProcess("bash", ["-c", here], environment: ["PATH": path])
      }

      let commands = try self.commands()
      let nodes = try commands.filter { $0.hasPrefix("raftnode --ip") }.map { try start("exec \($0)") }
      defer { for node in nodes { node.send(SIGKILL) } }
      #expect(nodes.count == 3)
      try "\(nodes[0].processID)".write(toFile: pidFile, atomically: true, encoding: .utf8)

      func output(of command: String) throws -> String {
        let process = try start(command)
        #expect(try process.awaitEnd() == .exited(0), "\(command): \(process.errors)\(process.output)")
        return process.output
      }
      let status = try #require(commands.first { $0.hasPrefix("raftnode status") })
      try eventually("the new cluster has no problems", within: 60) {
        let process = try start(status)
        return try process.awaitEnd() == .exited(0) && process.output.contains("No problems found.")
      }
      let others = commands.filter { !$0.hasPrefix("raftnode --ip") && $0 != status }
      #expect(others.count == 9)
      // The README kills a node of the demo, and then goes on with another cluster, which is whole.
      var outputs = [String](repeating: "", count: others.count)
      for place in [0, 1, 2, 5, 6, 7, 8, 3, 4] { outputs[place] = try output(of: others[place]) }
      #expect(outputs[0] == "OK\n")
      #expect(outputs[1] == "blue\n")
      #expect(outputs[2].contains(#""value":"blue""#))
      #expect(outputs[4] == "blue\n")
      #expect(outputs[8].contains(/256MiB +allkeys-lru/))
    }
  }
}
