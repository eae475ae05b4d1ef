import Foundation
import RaftStore
import Testing

@Suite("A node's data among the files of its directory")
struct VolumeContentsTests {
  @Test("all that the manual lists is data, except for what must outlive a rejoin")
  func documented() throws {
    let root = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../..")
    let text = try String(contentsOf: root.appending(path: "Docs/internals/disk-format.md"), encoding: .utf8)
    let table = try #require(
      text.components(separatedBy: "\n## ").first { $0.hasPrefix("The data directory") })
    let cells = table.split(separator: "\n").filter { $0.hasPrefix("| `") }.map {
      $0.split(separator: "|")[0]
    }
    let names = cells.flatMap {
      $0.matches(of: /`(.+?)`/).map { $0.output.1.replacingOccurrences(of: "…", with: "7") }
    }
    #expect(names.count > 20)
    #expect(
      names.filter { !VolumeContents.isData($0) } == ["LOCK", "REJOIN", "before-rejoin-NODE", "RECOVERIES"])
    #expect(["HISTORY.new", "aside-12-34.snapshot", "copy-2"].allSatisfy(VolumeContents.isData))
  }

  @Test(
    "an operator's files are not",
    arguments: [
      "tls", "KEY", "cluster.key", "backups", "data-old", "data-", "mine.snapshot", "lost-writes-c1.jsonl",
      "key.new",
    ])
  func foreign(_ name: String) { #expect(!VolumeContents.isData(name)) }
}
