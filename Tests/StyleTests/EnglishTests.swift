import Foundation
import Testing

@Suite("The English of comments and documents")
struct EnglishTests {
  private static let documents =
    ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md"]
    + ["Docs", "Sources", "Testing"].flatMap { SourceTree.paths(below: $0, suffix: ".md") }

  /// The comments of a source file, line by line. Lines without a comment are empty.
  private static func comments(of file: SourceTree.File) -> [Substring] {
    file.lines.map { line in
      let text = line.drop { $0 == " " }
      return text.hasPrefix("//") ? text : ""
    }
  }

  /// The sentences of a document, line by line. Lines of code blocks are empty.
  private static func sentences(of document: String) throws -> [Substring] {
    var isCode = false
    return try SourceTree.text(document).split(separator: "\n", omittingEmptySubsequences: false).map {
      line in
      if line.hasPrefix("```") { isCode.toggle() }
      return isCode || line.hasPrefix("<!--") ? "" : line
    }
  }

  @Test("a documentation comment opens with a noun or a verb")
  func openings() {
    for file in SourceTree.sources {
      var isInside = false
      for (index, line) in file.lines.enumerated() {
        let text = line.drop { $0 == " " }
        if text.hasPrefix("/// "), !isInside {
          let opening = text.dropFirst(4).prefix { $0.isLetter }
          #expect(
            !["What", "Who", "How", "Where", "Which", "When", "Why", "Whose", "Whom"].contains(opening),
            "\(file.path):\(index + 1) opens with '\(opening)'")
        }
        isInside = text.hasPrefix("///")
      }
    }
  }

  @Test("one thing has one name: the glossary lists the words that are not used")
  func terms() throws {
    let glossary = "Sources/RaftCore/RaftCore.docc/Glossary.md"
    let rows = try SourceTree.text(glossary).components(separatedBy: "| use | not |\n|---|---|\n")
    let avoided = try #require(rows.last).split(separator: "\n").map { row in
      row.split(separator: "|")[1].trimmingCharacters(in: .whitespaces)
    }
    #expect(rows.count == 2 && !avoided.isEmpty)
    func check(_ lines: [Substring], of path: String) {
      let all = lines.joined(separator: "\n").lowercased()
      let avoided = avoided.filter(all.has)
      for (index, line) in lines.enumerated() where avoided.contains(where: { line.lowercased().has($0) }) {
        let words = line.replacing(/`[^`]*`/, with: "").lowercased()
        for term in avoided where words.contains(term) {
          Issue.record("\(path):\(index + 1) says '\(term)'; the glossary has the word to use")
        }
      }
    }
    for file in SourceTree.sources { check(Self.comments(of: file), of: file.path) }
    for document in Self.documents where document != glossary {
      check(try Self.sentences(of: document), of: document)
    }
  }
}
