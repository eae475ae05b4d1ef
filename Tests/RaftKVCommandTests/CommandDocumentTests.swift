import Foundation
import Testing

@testable import RaftKVMachine

@Suite("The table of Redis commands")
struct CommandDocumentTests {
  private struct Row: Hashable {
    var commands: [String]
    var options: [String]
  }

  private static var folder: URL {
    (0..<3).reduce(URL(fileURLWithPath: #filePath)) { url, _ in url.deletingLastPathComponent() }
  }

  private static func rows() throws -> [Row] {
    let text = try String(
      contentsOf: folder.appendingPathComponent("Docs/reference/redis-commands.md"), encoding: .utf8)
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
    let start = try #require(lines.firstIndex { $0.hasPrefix("| command | options |") })
    return lines[(start + 2)...].prefix { $0.hasPrefix("|") }.map { line in
      let cells = line.split(separator: "|").map { cell in
        cell.split(separator: " ").filter { $0.hasPrefix("`") }.map { $0.filter { $0 != "`" } }
      }
      return Row(commands: cells[0], options: cells[1])
    }
  }

  @Test("lists every command once, and no other")
  func commands() throws {
    #expect(
      try Self.rows().flatMap(\.commands).sorted()
        == CommandTable.all.map { $0.name.uppercased() }.sorted())
  }

  @Test("lists only options that are compared with Redis or documented as different")
  func options() throws {
    let cases = Self.folder.appendingPathComponent("Tests/EndToEndTests/Redis/cases")
    // The comparison with the newest servers generates what Redis 7.4 lacks.
    let files =
      try FileManager.default.contentsOfDirectory(atPath: cases.path).map { cases.appendingPathComponent($0) }
      + ["redis8", "valkey"].map { Self.folder.appendingPathComponent("Tests/Tools/comparison/\($0).txt") }
    let lines = try files.flatMap { file in
      try String(contentsOf: file, encoding: .utf8).uppercased().split(separator: "\n").map { line in
        line.split { " []()|".contains($0) }.map(String.init)
      }
    }
    // In Redis, filters and documents are modules that Debian doesn't package. Their own tests cover the options.
    for row in try Self.rows() where !row.commands.contains("BF.ADD") && !row.commands.contains("JSON.SET") {
      for option in row.options {
        let isTried = lines.contains { words in
          words.contains(option) && words.contains { row.commands.contains($0) }
        }
        #expect(isTried, "no case has \(option) of \(row.commands)")
      }
    }
  }
}
