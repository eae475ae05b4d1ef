import Foundation
import Testing

@Suite("The planted bugs")
struct MutantTests {
  @Test(
    "the text that a bug replaces occurs exactly once in its file",
    arguments: [
      ("mutants.txt", "Sources/RaftCore"), ("replica.txt", "Sources"),
      ("machine.txt", "Sources/KeyValue/RaftKVMachine"), ("nodes.txt", "Sources"),
      ("overload.txt", "Sources"), ("sanitized.txt", "Sources"),
      ("sites.txt", "Sources"), ("service.txt", "Sources"),
    ])
  func texts(_ list: String, _ folder: String) throws {
    let bugs = try SourceTree.text("Tests/Tools/mutants/\(list)").components(separatedBy: "\n== ").dropFirst()
    #expect(!bugs.isEmpty)
    for bug in bugs {
      let lines = bug.components(separatedBy: "\n")
      let file = try #require(lines.dropFirst().first)
      let old = lines.filter { $0.hasPrefix("-") }.map { $0.dropFirst() }.joined(separator: "\n")
      let count = try SourceTree.text("\(folder)/\(file)").components(separatedBy: old).count - 1
      #expect(count == 1, "update '\(lines[0])' in \(list) to match \(file)")
    }
  }
}
