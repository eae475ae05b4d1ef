import Foundation
import Testing

@Suite("What the documents say is there")
struct DocumentTests {
  static let documents =
    ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md", "CHANGELOG.md", "Scripts/README.md"]
    + ["Tests/Tools/README.md", ScenarioTests.document]
    + ["Docs", "Examples"].flatMap { SourceTree.paths(below: $0, suffix: ".md") }

  /// The lines of a text outside of code blocks.
  private static func prose(of text: String) -> [Substring] {
    var isCode = false
    return text.split(separator: "\n").filter { line in
      if line.drop(while: { $0 == " " }).hasPrefix("```") { isCode.toggle() }
      return !isCode
    }
  }

  /// The anchors that GitHub gives to the headings of a text.
  private static func anchors(in text: String) -> [String] {
    prose(of: text).filter { $0.hasPrefix("#") }.map { heading in
      let title = heading.drop { $0 == "#" }.dropFirst().lowercased().replacing(" ", with: "-")
      return title.filter { $0.isLetter || $0.isNumber || $0 == "-" || $0 == "_" }
    }
  }

  /// The links of a document into the repository, with paths below the root.
  private static func links(in document: String) throws -> [(path: String, anchor: String?)] {
    let folder = document.split(separator: "/").dropLast().joined(separator: "/")
    return try SourceTree.text(document).matches(of: /\]\(([^)#\s]*)(?:#([^)]*))?\)/).compactMap { match in
      let (_, target, anchor) = match.output
      guard !target.contains("://") else { return nil }
      let path = URL(filePath: "/\(folder)/\(target)").standardized.path.drop { $0 == "/" }
      return (target.isEmpty ? document : String(path), anchor.map { String($0) })
    }
  }

  @Test("every link leads to a file, and to a heading if it has an anchor", arguments: documents)
  func links(_ document: String) throws {
    for (path, anchor) in try Self.links(in: document) {
      #expect(SourceTree.exists(path), "\(document) links to \(path)")
      guard let anchor, SourceTree.exists(path) else { continue }
      let anchors = Self.anchors(in: try SourceTree.text(path))
      #expect(anchors.contains(anchor), "\(document) links to \(path)#\(anchor)")
    }
  }

  @Test("anchors come from headings, not from comments in code blocks")
  func anchorsOfHeadings() {
    let text = "# From version 0.2\n```sh\n# a comment\n```\n## The `--no-sync` option, again\n"
    #expect(Self.anchors(in: text) == ["from-version-02", "the---no-sync-option-again"])
  }

  @Test("the manual's index lists every page")
  func index() throws {
    let listed = try Self.links(in: "Docs/README.md").map(\.path) + ["Docs/README.md"]
    let pages = ["Docs", "Sources", "Testing"].flatMap { SourceTree.paths(below: $0, suffix: ".md") }
    #expect(pages.filter { !listed.contains($0) } == [])
  }

  @Test("the index of the examples lists every example")
  func exampleIndex() throws {
    let listed = try Self.links(in: "Examples/README.md").map(\.path)
    let programs = SourceTree.paths(below: "Examples", suffix: "/main.swift")
    #expect(!programs.isEmpty)
    #expect(programs.filter { program in !listed.contains { program.hasPrefix($0 + "/") } } == [])
  }

  @Test(
    "a page gives the fact in place, and cites no decision or issue",
    arguments: documents + ["Sources", "Testing"].flatMap { SourceTree.paths(below: $0, suffix: ".md") })
  func citations(_ document: String) throws {
    let citation = /(?:[Dd]ecision|[Ii]ssue)s? #?\d+|decisions\/|\/(?:issues|pull)\/\d+|#\d+\b/
    for line in Self.prose(of: try SourceTree.text(document)) where line.contains(where: \.isNumber) {
      #expect(!line.contains(citation), "\(document): \(line)")
    }
  }

  @Test("every page that a comment or a script names exists")
  func pagesNamedInCode() throws {
    let scripts = ["Scripts", "Tests/Tools", "Benchmarks/compare"].flatMap { folder in
      [".py", ".sh"].flatMap { SourceTree.paths(below: folder, suffix: $0) }
    }
    let articles = ["Sources", "Testing"].flatMap { SourceTree.paths(below: $0, suffix: ".md") }
    for file in SourceTree.all.map(\.path) + scripts + articles + ["Makefile"] {
      let text = try SourceTree.text(file)
      guard text.has("Docs/") else { continue }
      for match in text.matches(of: /Docs\/[\w\/-]+\.(?:md|yml|json)/) {
        #expect(SourceTree.exists(String(match.output)), "\(file) names \(match.output)")
      }
    }
  }

  /// The numbers in the section of a document that `make bench RECORD=1` writes.
  private static func recordedFigures(in document: String) throws -> Set<Substring> {
    let section = /<!-- benchmarks: [^>]*-->(.*)<!-- end of benchmarks -->/.dotMatchesNewlines()
    let text = try #require(try SourceTree.text(document).firstMatch(of: section), "\(document)").output.1
    return Set(text.matches(of: /\d+(?:[,.]\d+)*/).map(\.output))
  }

  @Test("the README quotes the run that the manual shows")
  func headlineFigures() throws {
    let recorded = try Self.recordedFigures(in: "Docs/reference/benchmarks.md")
    #expect(try Self.recordedFigures(in: "README.md").subtracting(recorded) == [])
  }

  @Test("every file that is named in a document exists", arguments: documents)
  func namedFiles(_ document: String) throws {
    for match in try SourceTree.text(document).matches(
      of: /`((Sources|Testing|Tests|Examples|Docs|Scripts|\.ci)\/[\w\/.+-]+)`/)
    {
      #expect(SourceTree.exists(String(match.output.1)), "\(document) names \(match.output.1)")
    }
  }

  @Test("every make target that a document names exists", arguments: documents)
  func makeTargets(_ document: String) throws {
    let rules = try SourceTree.text("Makefile").split(separator: "\n").compactMap {
      $0.prefixMatch(of: /([a-z -]+):/)?.output.1
    }
    let targets = rules.flatMap { $0.split(separator: " ") }
    for match in try SourceTree.text(document).matches(of: /(?:`|^)make ([a-z-]+)/.anchorsMatchLineEndings())
    {
      #expect(targets.contains(match.output.1), "\(document) names 'make \(match.output.1)'")
    }
  }

  @Test("the README's example is the program that the tests build, and is short")
  func readmeExample() throws {
    let readme = try SourceTree.text("README.md")
    let example = try SourceTree.text("Examples/ReadmeExample/main.swift")
    #expect(
      readme.contains("```swift\n\(example)```"), "README.md and Examples/ReadmeExample/main.swift differ")
    #expect(example.split(separator: "\n").count <= 25)
  }

  @Test("the README's simulation is the one that the tests run, with the README's machine")
  func readmeSimulation() throws {
    let readme = try SourceTree.text("README.md")
    let test = try SourceTree.text("Tests/RaftSimulationTests/ReadmeSimulationTests.swift")
    let types = readme.matches(of: /(?s)struct \w+: Typed.*?\n\}/).map(\.output)
    let simulation = try #require(readme.firstMatch(of: /(?s)@Test.*?\n\}/)).output
    #expect(types.count == 2 && types.allSatisfy { test.contains($0) })
    #expect(test.contains(simulation.replacing("\n", with: "\n  ")))
  }

  @Test(
    "the code of the libraries' articles stands in an example",
    arguments: ["Library/RaftServer", "RaftStore", "KeyValue/RaftKV"])
  func articles(_ module: String) throws {
    let examples = SourceTree.all.filter { $0.path.hasPrefix("Examples/") }
    let blocks = try SourceTree.paths(below: "Sources/\(module)", suffix: ".md").flatMap {
      try SourceTree.text($0).components(separatedBy: "```swift\n").dropFirst()
    }
    #expect(!blocks.isEmpty)
    for code in blocks.compactMap({ $0.components(separatedBy: "```").first }) {
      #expect(examples.contains { $0.text.contains(code) }, "in no example: \(code)")
    }
  }

  @Test("every exit status is in the operating manual")
  func exitStatuses() throws {
    let manual = try SourceTree.text("Docs/operating/options.md")
    let declared = try SourceTree.text("Sources/Tools/RaftProcess/ExitStatus.swift")
    for match in declared.matches(of: /case \w+ = (\d+)/) {
      #expect(
        manual.contains("| \(match.output.1) |"),
        "Docs/operating/options.md does not name status \(match.output.1)")
    }
  }

  @Test("no file names a path of the machine it was written on")
  func noMachinePaths() throws {
    let scripts = ["Scripts", "Tests/Tools"].flatMap { SourceTree.paths(below: $0, suffix: ".sh") }
    let files = Self.documents + ["Makefile", ".ci/run"] + scripts
    for file in files {
      #expect(try !SourceTree.text(file).contains(/\/(root|work|home\/\w+)\//), "\(file)")
    }
  }
}
