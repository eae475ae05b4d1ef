import Foundation
import Testing

@Suite("Every check and script can be found")
struct GateTests {
  @Test("the manual says when each check of the Makefile runs")
  func gates() throws {
    let makefile = try SourceTree.text("Makefile")
    let checks = try #require(makefile.firstMatch(of: /(?s)\n##@ Check a change(.*)##@ Measure/)).output.1
    // `optimized` only builds.
    let targets = checks.matches(of: /\n([a-z-]+):[^\n]*##/).map(\.output.1).filter { $0 != "optimized" }
    let testing = try SourceTree.text("Docs/internals/testing.md")
    let section = try #require(testing.firstMatch(of: /(?s)\n## Quick and long tests(.*)\n## Builds/)).output
      .1
    let gated = try (SourceTree.text("CONTRIBUTING.md") + String(section)).matches(of: /`make ([a-z-]+)/).map(
      \.output.1)
    #expect(targets.count > 20)
    #expect(targets.filter { !gated.contains($0) } == [])
  }

  @Test("the index of the scripts lists every file and directory", arguments: ["Scripts", "Tests/Tools"])
  func scriptIndex(_ folder: String) throws {
    let index = try SourceTree.text("\(folder)/README.md")
    let directory = SourceTree.root.appending(path: folder).path
    let names = try FileManager.default.contentsOfDirectory(atPath: directory).filter {
      $0.first?.isLowercase == true
    }
    #expect(names.count > 10)
    #expect(names.filter { !index.contains("](\($0))") } == [])
  }
}
