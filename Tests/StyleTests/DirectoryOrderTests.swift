import Testing

@Suite("Folders inside a module depend on each other in one direction")
struct DirectoryOrderTests {
  /// The folders of each module, from the bottom up. A folder may use only those before it, so folders that are joined
  /// by `|` don't know each other.
  static let orders = [
    (
      "RaftReplica",
      "Model Status Batches Admission Rescue Machine Checks Disk Driving Cluster Sites Host Serving Operations Replica"
    ),
    ("RaftServer", "Backups|Page HTTP Requests Replica"),
    ("RaftKVMachine", "Model Keyspace Types Commands Machine"),
    ("RaftKV", "Users Clients Redis|JSON HTTP Node"),
  ]

  /// The names that a file declares.
  struct Declarations {
    /// The types at the top level, except private ones.
    var types: Set<String> = []
    /// The members in extensions, with the type that they extend.
    var extensions: [(type: String, member: String)] = []
    /// The names of all declarations, including nested and local ones.
    var all: Set<String> = []

    init(_ file: SourceTree.File) {
      let typeWords = ["struct", "class", "enum", "protocol", "actor", "typealias", "associatedtype"]
      var extended: String?
      for line in file.codeLines {
        let (words, indent) = (DirectoryOrderTests.wordList(in: line), line.utf8.prefix { $0 == 0x20 }.count)
        if indent == 0, !words.isEmpty { extended = words[0] == "extension" ? words.dropFirst().first : nil }
        let isPrivate = words.contains("private") || words.contains("fileprivate")
        for (word, name) in zip(words, words.dropFirst())
        where typeWords.contains(word) || ["func", "var", "let", "case"].contains(word) {
          all.insert(name)
          guard !isPrivate, words[0] != "import" else { continue }
          if indent == 0, typeWords.contains(word) { types.insert(name) }
          if indent == 2, let extended { extensions.append((extended, name)) }
        }
      }
    }
  }

  static func wordList(in code: some StringProtocol) -> [String] {
    code.utf8.split { !(($0 | 0x20) &- 0x61 < 26 || $0 &- 0x30 < 10 || $0 == 0x5F) }
      .map { String(decoding: $0, as: UTF8.self) }
  }

  static func words(in code: String) -> Set<String> { Set(wordList(in: code)) }

  private static func folder(of file: SourceTree.File) -> String? {
    let parts = file.namesFromModule
    return parts.count > 2 ? String(parts[1]) : nil
  }

  /// Returns the uses of a folder by one that isn't above it. It goes by names: those of types, and those of members
  /// that a folder adds to another's type, unless a folder that the file may use declares the same name.
  static func violations(in files: [SourceTree.File], order: String) -> [String] {
    let ranks = order.split(separator: " ").map { $0.split(separator: "|").map(String.init) }
    let byDirectory = Dictionary(grouping: files) { folder(of: $0) ?? "" }.filter { !$0.key.isEmpty }
    let declared = byDirectory.mapValues { $0.map(Declarations.init) }
    var found: [String] = []
    for (folder, files) in byDirectory {
      guard let rank = ranks.firstIndex(where: { $0.contains(folder) }) else {
        found.append("\(folder) has no place in the order")
        continue
      }
      let usable = ranks[..<rank].joined() + [folder]
      let known = Set(usable.flatMap { declared[$0] ?? [] }.flatMap(\.all))
      for (other, declarations) in declared where !usable.contains(other) {
        let types = Set(declarations.flatMap(\.types))
        let members = Set(
          declarations.flatMap(\.extensions).filter { !types.contains($0.type) }.map(\.member)
        ).subtracting(basic)
        for file in files {
          let used = wordsByPath[file.path] ?? words(in: file.code)
          let names =
            Array(used.intersection(types)) + used.intersection(members).filter { usesMember($0, in: file) }
          found += names.filter { !known.contains($0) }.map { "\(file.path) uses \($0) of \(other)" }
        }
      }
    }
    return found.sorted()
  }

  /// Returns whether a file has a name after a dot. The start of a longer name, like `as` in `.async`, doesn't count.
  private static func usesMember(_ name: String, in file: SourceTree.File) -> Bool {
    file.codeLines.contains { line in
      line.has(".\(name)")
        && line.ranges(of: ".\(name)").contains { line[$0.upperBound...].first?.isLetter != true }
    }
  }

  /// The names that the most basic modules declare. Extensions overload them, as with `write`.
  private static let basic = Set(
    SourceTree.sources.filter { ["RaftCore", "RaftJSON"].contains($0.module) }.flatMap {
      Declarations($0).all
    })
  private static let ordered = SourceTree.sources.filter { file in orders.contains { $0.0 == file.module } }
  private static let wordsByPath = Dictionary(
    uniqueKeysWithValues: ordered.map { ($0.path, words(in: $0.code)) })

  @Test("a folder uses only the folders below it", arguments: orders)
  func direction(_ module: String, _ order: String) {
    let files = Self.ordered.filter { $0.module == module }
    #expect(!files.isEmpty)
    for violation in Self.violations(in: files, order: order) { Issue.record("\(violation)") }
  }

  @Test("the scanner finds types and members that come from above or from the side")
  func scanner() {
    let files = [
      ("Low/a", "struct Base {}\nlet x = Base().extra  // Left"),
      ("Left/b", "struct Left { let base: Base }"),
      ("Right/c", "extension Base {\n  var extra: Left? { nil }\n}"), ("New/d", ""),
    ].map { SourceTree.File(path: "Sources/M/\($0.0).swift", text: $0.1) }
    #expect(
      Self.violations(in: files, order: "Low Left|Right") == [
        "New has no place in the order", "Sources/M/Low/a.swift uses extra of Right",
        "Sources/M/Right/c.swift uses Left of Left",
      ])
  }

  @Test(
    "the types that every request passes through grow by new types, not by extensions elsewhere",
    arguments: [
      ("Keyspace", "Sources/KeyValue/RaftKVMachine/Keyspace/Keyspace"),
      ("CommandInterpreter", "Sources/KeyValue/RaftKVMachine/Commands/CommandInterpreter.swift"),
      ("RESPConnection", "Sources/KeyValue/RaftKV/Redis/RESPConnection.swift"),
    ])
  func extensions(_ type: String, _ home: String) {
    for file in Self.ordered where file.code.has("extension \(type) {") {
      #expect(file.path.hasPrefix(home), "\(file.path) extends \(type)")
    }
  }

  @Test("only ConnectionSignalReply looks into the text of an error")
  func errorTexts() {
    let inspection =
      /(?:hasPrefix|starts|contains|elementsEqual)\((?:with: )?"(?:ERR|WRONGTYPE|NO(?:GROUP|AUTH|PERM|SCRIPT)|WAITING|TRYAGAIN)\b|== \[?\.error\(/
    for file in Self.ordered where !file.path.hasSuffix("/ConnectionSignalReply.swift") {
      for (index, line) in file.lines.enumerated()
      where line.has("(\"") || line.has(": \"") || line.has(".error(") {
        #expect(!line.contains(inspection), "\(file.path):\(index + 1) depends on the text of an error")
      }
    }
  }
}
