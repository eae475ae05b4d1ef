import Testing

@Suite("Feature levels up to the lowest served one")
struct LevelTests {
  /// The code that applies entries, says which level an entry needs, or opens files.
  private static let allowed = [
    "KeyValue/RaftKVMachine/", "Library/RaftStateMachine/", "RaftStore/", "Library/RaftReplica/Machine/",
    "KeyValue/RaftScript/",
    "Library/RaftServer/Backups/SavedSnapshot.swift",
  ].map { "Sources/" + $0 }

  /// The named levels, from declarations such as `static var ofChains: UInt8 { 6 }`.
  private static let named: [String: Int] = {
    var levels: [String: Int] = [:]
    for file in SourceTree.sources where file.code.has("extension FeatureLevel") {
      for line in file.codeLines where line.has("static var") && line.has("UInt8") {
        let words = DirectoryOrderTests.wordList(in: line).suffix(3)
        if let name = words.first, let level = words.last.flatMap({ Int($0) }) { levels[name] = level }
      }
    }
    return levels
  }()

  /// Returns whether a line names a level that every serving cluster has, or compares a level with such a number.
  private static func usesOldLevel(_ line: Substring, served: Int) -> Bool {
    guard line.has("evel") else { return false }
    let names = line.matches(of: /\.(of[A-Z]\w*)/).compactMap { named[String($0.1)] }
    let numbers = line.matches(of: /[lL]evel(?: \?\? \d+)? (?:[<>]=?|[=!]=) (\d+)/).compactMap { Int($0.1) }
    return (names + numbers).contains { $0 <= served }
      || line.contains(/[<>]=? (?:FeatureLevel\.lowest(?!Served)|[A-Z]\w*\.level\b)/)
  }

  @Test("matter only where entries are applied and files are opened")
  func oldLevels() throws {
    let served = try #require(Self.named["lowestServed"])
    for file in SourceTree.sources
    where file.path.hasPrefix("Sources/") && !Self.allowed.contains(where: file.path.hasPrefix) {
      for (number, line) in file.codeLines.enumerated() where Self.usesOldLevel(line, served: served) {
        Issue.record(
          "\(file.path):\(number + 1): no request is served below level \(served), so drop this case")
      }
    }
  }

  @Test(
    "the check finds names and numbers",
    arguments: [
      ("if level >= FeatureLevel.ofChains {", true), ("guard status.level < 9 else {", true),
      ("level > FeatureLevel.lowest && isOn", true), ("configuration?.level ?? 0 >= 11", true),
      ("if node.level >= ReplicatedProvisionState.level {", true),
      ("level >= FeatureLevel.lowestServed", false), ("status.level >= 12", false),
    ])
  func check(line: String, isOld: Bool) {
    #expect(Self.usesOldLevel(line[...], served: 11) == isOld)
  }
}
