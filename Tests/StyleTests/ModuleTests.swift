import Testing

@Suite("Modules depend on each other in one direction")
struct ModuleTests {
  /// The modules of the toolchain, and the modules that may import them. `Foundation` only stands in where `FoundationEssentials` is missing.
  private static let toolchain = [
    ("Darwin Glibc Musl", "RaftSystem"),
    (
      "Foundation FoundationEssentials",
      "RaftSystem RaftText RaftBackup RaftTyped RaftReplica RaftKVClient RaftImport RaftService"
    ),
    ("_Concurrency", "RaftTestCluster"),
    (
      "Dispatch",
      "RaftSystem RaftTransport RaftReplica RaftServer RaftKV RaftProcess RaftOperator raftnode raftfuzz RaftNodeSimulation"
    ),
    (
      "Synchronization",
      "RaftSystem RaftStore RaftTransport RaftTyped RaftClient RaftReplica RaftServer RaftKVMachine RaftKVClient RaftKV RaftProcess RaftOperator RaftImport RaftTestCluster"
    ),
  ]

  /// The modules that each module may import, as named in Package.swift and above.
  static let allowed: [(module: String, imports: [String])] =
    [("RaftCore", [])]
    + ((try? SourceTree.text("Package.swift")) ?? "")
    .matches(of: /(?:library|program)\(\s*"[\w\/]+\/([Rr]aft\w+)",\s*"([\w ]+)"/).map { target in
      let own = toolchain.filter { $0.1.split(separator: " ").contains(target.1) }.map(\.0)
      return (
        String(target.1), (own + [String(target.2)]).flatMap { $0.split(separator: " ").map(String.init) }
      )
    }

  @Test("every module imports only what stands below it", arguments: SourceTree.sources)
  func imports(_ file: SourceTree.File) {
    guard let rule = Self.allowed.first(where: { $0.module == file.module }) else {
      Issue.record("\(file.path) is in a module without a rule")
      return
    }
    for line in file.codeLines where line.has("import") {
      guard
        let match = line.firstMatch(
          of: /^\s*(@\w+(\([^)]*\))?\s+)*(public |package |internal |private )?import\s+(\w+\s+)?(\w+)/)
      else { continue }
      let name = String(match.output.5)
      #expect(rule.imports.contains(name), "\(file.path) imports \(name)")
    }
  }

  @Test("no module links ICU, and only RaftService shows Foundation to the programs that import it")
  func foundation() {
    for file in SourceTree.sources where file.code.has("import Foundation") {
      let access = file.module == "RaftService" ? "" : "internal "
      let allowed =
        "#if canImport(FoundationEssentials)\n\(access)import FoundationEssentials\n#else\n\(access)import Foundation\n#endif"
      #expect(
        !file.codeLines.joined(separator: "\n").replacing(allowed, with: "").has("import Foundation"),
        "\(file.path)")
    }
  }

  @Test("the key-value machine can reach no socket, thread or clock")
  func machineIsWalledIn() throws {
    let imports = try #require(Self.allowed.first { $0.module == "RaftKVMachine" }).imports
    for module in ["RaftTransport", "RaftBackup", "RaftCOpenSSL", "RaftCSystem", "Dispatch", "Glibc"] {
      #expect(!imports.contains(module), "RaftKVMachine may import \(module)")
    }
    for file in SourceTree.sources where file.module == "RaftKVMachine" {
      for line in file.codeLines where line.has("RaftSystem") {
        // The whole module would bring the C library with it.
        let isNarrow = ["ByteArrayBuilder", "ByteBuffer"].contains {
          line == "import struct RaftSystem.\($0)"
        }
        #expect(isNarrow, "\(file.path) has '\(line)'")
      }
      let words = DirectoryOrderTests.words(in: file.code)
      #expect(
        words.isDisjoint(with: ["Replica", "Task", "async", "await"]), "\(file.path) leaves its thread")
    }
  }

  /// Returns the modules that have to be compiled before a module, directly or not.
  private static func prerequisites(of module: String) -> Set<String> {
    let imports = allowed.first { $0.module == module }?.imports ?? []
    return imports.reduce(into: Set(imports)) { $0.formUnion(prerequisites(of: $1)) }
  }

  @Test(
    "a module is compiled without those that it doesn't need",
    arguments: [
      ("RaftKVMachine", "RaftReplica RaftTransport"), ("RaftReplica", "RaftServer RaftBackup"),
      ("RaftTestCluster", "RaftServer RaftBackup RaftKVMachine RaftScript"), ("RaftImport", "RaftKV"),
      ("RaftProvisioning", "RaftKV"), ("RaftKVSupport", "RaftReplica RaftTransport"),
      ("RaftTyped", "RaftReplica RaftTransport"), ("RaftClient", "RaftReplica"),
      ("RaftKVModel", "RaftReplica RaftTransport"),
    ])
  func independence(_ module: String, _ others: String) {
    let prerequisites = Self.prerequisites(of: module)
    #expect(prerequisites.contains("RaftStateMachine"))
    #expect(prerequisites.intersection(others.split(separator: " ").map(String.init)) == [])
  }

  @Test(
    "the longest chain of modules below the executable, which no second CPU can share, has at most 90,000 lines"
  )
  func longestChain() {
    var chains: [String: Int] = [:]
    func chain(to module: String) -> Int {
      if let known = chains[module] { return known }
      let own = SourceTree.sources.filter { $0.module == module }.reduce(0) { $0 + $1.lines.count - 1 }
      let below = Self.allowed.first { $0.module == module }?.imports.map(chain).max() ?? 0
      chains[module] = own + below
      return own + below
    }
    #expect((50_000...90_000).contains(chain(to: "raftnode")))
  }

  @Test("only the adapters of RaftReplica ask what type a machine has")
  func machineCasts() {
    let cast = /(?:[Mm]achine|blank|hosted|applier|\bself)(?:\.self)? (?:as\?|is) (?:\(?any |Machine\b)/
    for file in SourceTree.sources where file.module == "RaftReplica" && !file.path.hasSuffix("Adapter.swift")
    {
      // The driver gets its own applier back from a task of the store.
      for line in file.codeLines where line.has(" any ") && !line.has("any AnyApplier") {
        #expect(!line.contains(cast), "\(file.path) has '\(line)'")
      }
    }
  }

  @Test("a module is where the package says it is")
  func everyModuleHasSources() {
    for rule in Self.allowed {
      #expect(SourceTree.sources.contains { $0.module == rule.module }, "\(rule.module) has no sources")
    }
  }

  @Test("RaftCore has no Dictionary or Set at all: Swift orders them differently in every process")
  func coreHasNoHashedCollections() {
    for file in SourceTree.sources where file.module == "RaftCore" {
      for (index, line) in file.codeLines.enumerated() {
        #expect(Self.hashedCollection(in: line) == nil, "\(file.path):\(index + 1) has a Dictionary or Set")
      }
    }
  }

  /// Code whose observable behavior depends only on its inputs: the protocol, the driver around it, state
  /// machines with their commands, users and scripts, and the simulation.
  static let deterministic = SourceTree.sources.filter { file in
    [
      "RaftCore", "RaftKVMachine", "RaftScript", "RaftJSON", "RaftText", "RaftDigest", "RaftSimulation",
      "RaftExplorer",
    ]
    .contains(file.module)
      || ["Machine", "Driving", "Batches", "Admission", "Cluster"].contains {
        file.path.contains("/RaftReplica/\($0)/")
      }
  }

  @Test(
    "what has to be deterministic looks things up in a Dictionary or Set at most, and never goes through one")
  func hashedCollectionsAreNotIterated() {
    for file in Self.deterministic {
      let names = file.codeLines.flatMap { Self.hashedNames(in: $0) }
      for (index, line) in file.codeLines.enumerated() {
        for name in names where Self.iterates(line, over: name) {
          Issue.record("\(file.path):\(index + 1) goes through '\(name)', a Dictionary or Set")
        }
      }
    }
  }

  @Test(
    "what has to be deterministic reads no clock, and draws random numbers only from its own seeded source")
  func noClockAndNoRandomness() {
    let clocks = [
      "SystemRandomNumberGenerator", "ContinuousClock", "SuspendingClock", "clock_gettime", "DispatchTime",
      "SystemClock", "gettimeofday", "hashValue", "Hasher()",
    ]
    for file in Self.deterministic {
      for (index, line) in file.codeLines.enumerated() {
        let clock = clocks.first { line.has($0) }
        #expect(clock == nil, "\(file.path):\(index + 1) uses \(clock ?? "")")
      }
      for call in CodeTests.calls(of: ["random", "shuffled", "shuffle", "randomElement"], in: file)
      where !file.codeLines[call.line - 1].has("func random(") {
        #expect(
          call.arguments.contains("using:"), "\(file.path):\(call.line) draws from the system's randomness")
      }
    }
  }

  /// The name of the Dictionary or Set that a line declares. It's empty if the line only mentions one, and
  /// nil otherwise.
  static func hashedCollection(in line: Substring) -> String? {
    guard line.has("[") && line.has(":") || line.has("Set") || line.has("Dictionary") else { return nil }
    let isHashed =
      line.contains(/\b(Dictionary|Set)\s*[<(]/) || line.contains(/\[\s*[A-Z][\w.<>]*\s*:\s*[A-Z(\[]/)
      || line.has("[:]")
    guard isHashed else { return nil }
    return line.firstMatch(of: /\b(?:let|var)\s+(\w+)/).map { String($0.output.1) } ?? ""
  }

  /// The names of all Dictionaries and Sets that a line declares, also in a tuple.
  static func hashedNames(in line: Substring) -> [String] {
    guard let name = hashedCollection(in: line) else { return [] }
    guard let tuple = line.firstMatch(of: /\b(?:let|var) \(([\w, ]+)\) = \((.*)\)/) else {
      return name.isEmpty ? [] : [name]
    }
    return zip(tuple.1.split(separator: ", "), tuple.2.split(separator: "), ")).compactMap { name, value in
      hashedCollection(in: value) == nil ? nil : String(name)
    }
  }

  /// Whether a line iterates over the elements of a collection, in their order.
  static func iterates(_ line: Substring, over name: String) -> Bool {
    guard line.has(name) else { return false }
    if line.has(" in \(name) ") || line.has(" in \(name).") { return true }
    let methods = [
      "map", "flatMap", "compactMap", "filter", "forEach", "reduce", "keys", "values", "sorted", "first",
      "min", "max",
      "enumerated", "randomElement", "popFirst", "makeIterator", "description",
    ]
    return methods.contains { method in
      line.has("\(name).\(method)(") || line.has("\(name).\(method) {")
        || line.has("\(name).\(method)")
          && !(line.split(separator: "\(name).\(method)", maxSplits: 1).last?.first?.isLetter ?? false)
    }
  }

  @Test("the scanner tells going through a collection from looking into it")
  func iterationScanner() {
    #expect(Self.hashedCollection(in: "  private var leaders: [UInt64: NodeID] = [:]") == "leaders")
    #expect(Self.hashedCollection(in: "  var blocked: Set<Int> = []") == "blocked")
    #expect(Self.hashedCollection(in: "  var list: [Int] = [a, b]") == nil)
    #expect(Self.hashedNames(in: "  var (found, seen) = ([Bytes](), Set<Bytes>())") == ["seen"])
    #expect(Self.hashedCollection(in: "  f(a ? [x: 1] : y[z])") == nil)
    #expect(Self.iterates("    for (id, leader) in leaders {", over: "leaders"))
    #expect(Self.iterates("    let all = leaders.values.count", over: "leaders"))
    #expect(Self.iterates("    return leaders.map { $0 }", over: "leaders"))
    #expect(!Self.iterates("    guard let leader = leaders[term] else { return }", over: "leaders"))
    #expect(!Self.iterates("    leaders.removeAll()", over: "leaders"))
  }
}
