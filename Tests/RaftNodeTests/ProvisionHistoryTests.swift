import RaftCore
import RaftKV
import RaftKVMachine
import RaftServer
import Testing

@testable import RaftOperator
@testable import raftnode

/// The declarations that the tests vary. Each has a value for every number.
private enum Line: CaseIterable {
  case setting, namespace, password, backups

  func text(_ value: Int) -> String {
    switch self {
    case .setting: "config set maxmemory \(value)mb"
    case .namespace: "config set maxmemory \(value)mb --namespace shop"
    // A salted hash takes no time to compare.
    case .password:
      "acl setuser default #\(String(String(repeating: "0", count: 96) + "\(value)").suffix(96)) ~* &* +@all"
    case .backups: "backup schedule file:///\(value)"
    }
  }

  var subject: ProvisionSubject {
    switch self {
    case .setting: .setting(.dataLimit)
    case .namespace: .setting(.dataLimit, of: Bytes("shop".utf8))
    case .password: .password(of: User.defaultName)
    case .backups: .backups
    }
  }

  func value(in bench: ProvisionBench) -> Int? {
    guard case .figures(let figures) = bench.read(.figures), case .backups(let backups) = bench.read(.backups)
    else {
      return nil
    }
    switch self {
    case .setting: return figures.settings[.dataLimit] >> 20
    case .namespace: return figures.record(of: Bytes("shop".utf8))?.settings[.dataLimit].map { $0 >> 20 }
    case .password:
      return bench.user("default")?.passwords.first?.bytes.reduce(0) {
        $0 * 100 + Int($1 >> 4) * 10 + Int($1 & 15)
      }
    case .backups: return backups.schedule.flatMap { Int($0.place.filter(\.isNumber)) }
    }
  }
}

private typealias Copy = [Line: Int]

private func text(_ copy: Copy) -> String {
  Line.allCases.compactMap { line in copy[line].map(line.text) }.joined(separator: "\n")
}

/// An operator who does everything to the files, and checks the promises of the manual after each step.
private struct Walk {
  let bench = ProvisionBench()
  var random: RandomSource
  var steps: [String] = []
  var members = ["n0", "n1", "n2"]
  var copies: [String: Copy] = [:]
  /// Every file that has ever existed.
  var versions = [Copy(uniqueKeysWithValues: Line.allCases.map { ($0, 1) })]
  /// The values that files have given the cluster, in order.
  var applied: [Line: [Int]] = [:]
  var counter = 1

  mutating func one<Item>(of items: [Item]) -> Item { items[Int.random(in: items.indices, using: &random)] }

  mutating func fresh() -> Int {
    counter += 1
    return counter
  }

  mutating func give(_ copy: Copy?, to node: String, restarts: Bool) async throws {
    steps.append("\(node) \(restarts ? "starts with" : "gets") \(Line.allCases.map { copy?[$0] ?? 0 })")
    let isRunning = copies[node] != nil && !restarts
    copies[node] = copy
    if let copy, !versions.contains(copy) { versions.append(copy) }
    if isRunning, let copy {
      try await bench.edit(node, text(copy))
    } else {
      try await bench.start(node, copy.map(text))
    }
    check()
  }

  mutating func step() async throws {
    let (node, line, restarts) = (one(of: members), one(of: Line.allCases), one(of: [false, true]))
    var copy = copies[node] ?? [:]
    switch one(of: Array(0..<10)) {
    case 0, 1:
      let isInSync =
        copies[node] != nil && bench.outcomes[node]?.differing == []
        && copies.values.allSatisfy { $0 == copy }
      copy[line] = fresh()
      try await give(copy, to: node, restarts: restarts)
      if isInSync { #expect(line.value(in: bench) == copy[line], "a new value waits: \(steps)") }
    case 2: try await give(copies[node], to: node, restarts: true)
    case 3: try await give(one(of: versions), to: node, restarts: restarts)
    case 4:
      copy[line] = nil
      try await give(one(of: [copy, copy, nil]), to: node, restarts: restarts)
    case 5:
      steps.append("a command sets \(line)")
      try await bench.command(line.text(10_000 + fresh()))
      check()
    case 6:
      members.append("n\(fresh() + 2)")
      try await give(one(of: versions), to: members[members.count - 1], restarts: true)
      fallthrough
    case 7:
      guard members.count > 2 else { return }
      steps.append("\(node) is removed")
      members.removeAll { $0 == node }
      copies[node] = nil
      try await bench.remove(node)
      check()
    default: try await rollOut(one(of: versions), restarts: restarts)
    }
  }

  /// A file that reaches all nodes takes effect, whatever was before. Each line changes at some node, because copies that merely
  /// remain after the newer ones have gone are no decision.
  mutating func rollOut(_ copy: Copy, restarts: Bool) async throws {
    let isChange = copy.allSatisfy { line, value in members.contains { copies[$0]?[line] != value } }
    for node in members.shuffled(using: &random) { try await give(copy, to: node, restarts: restarts) }
    guard isChange else { return }
    for (line, value) in copy {
      #expect(line.value(in: bench) == value, "\(line) isn't rolled out: \(steps)")
    }
    #expect(bench.outcomes.values.allSatisfy { $0.differing.isEmpty }, "a false alarm: \(steps)")
  }

  mutating func check() {
    for line in Line.allCases {
      let (actual, declared) = (line.value(in: bench), copies.values.compactMap { $0[line] })
      if let actual, actual < 10_000, actual != applied[line]?.last {
        if applied[line]?.contains(actual) == true {
          #expect(declared.allSatisfy { $0 == actual }, "a stale copy has reverted \(line): \(steps)")
        }
        applied[line, default: []].append(actual)
      }
      for (node, copy) in copies
      where copy[line] != actual && (copy[line] != nil || declared.contains { $0 == actual }) {
        #expect(
          bench.outcomes[node]?.differing.contains(line.subject) == true, "\(node) hides \(line): \(steps)")
      }
    }
  }
}

@Suite("Copies of a provision file that are stale, differ, or are rolled back")
struct ProvisionHistoryTests {
  private func cluster(_ text: String, level: UInt8 = FeatureLevel.highest) async throws -> ProvisionBench {
    let bench = ProvisionBench()
    bench.level = level
    for node in ["a", "b", "c"] { try await bench.start(node, text) }
    return bench
  }

  @Test(
    "no sequence reverts a change, hides a difference, or blocks a rollout",
    arguments: 1...8 as ClosedRange<UInt64>)
  func sequences(_ seed: UInt64) async throws {
    var walk = Walk(random: RandomSource(seed: seed))
    try await walk.rollOut(walk.versions[0], restarts: true)
    for _ in 0..<25 { try await walk.step() }
  }

  @Test("new rules don't bring a stale password back")
  func stalePassword() async throws {
    let bench = try await cluster("user add app --role read --password-file @old")
    try await bench.edit("a", "user add app --role read --password-file @new")
    let rotated = bench.user("app")
    try await bench.edit("c", "user add app --role write --password-file @old")
    #expect(bench.user("app") == rotated)
    #expect(bench.outcomes["c"]?.isHeld == true && bench.outcomes["c"]?.otherNodes == ["a", "b"])
  }

  @Test("the removal of the only member with a new value is no rollback, and a command then settles it")
  func removal() async throws {
    let bench = try await cluster(Line.setting.text(1))
    try await bench.edit("a", Line.setting.text(2))
    try await bench.remove("a")
    try await bench.start("b", Line.setting.text(1))
    #expect(Line.setting.value(in: bench) == 2 && bench.outcomes["b"]?.isHeld == true)
    try await bench.command(Line.setting.text(1))
    try await bench.command(Line.setting.text(3))
    try await bench.start("b", Line.setting.text(1))
    #expect(Line.setting.value(in: bench) == 1 && bench.outcomes["b"]?.differing == [])
  }

  @Test("a stale copy doesn't bring back a user whose line the others have dropped")
  func droppedLine() async throws {
    let line = "user add app --role read --password-file @old"
    let bench = try await cluster(line)
    for node in ["a", "b"] { try await bench.edit(node, "") }
    try await bench.command("user remove app")
    try await bench.start("c", line)
    #expect(bench.user("app") == nil && bench.outcomes["c"]?.otherNodes == ["a", "b"])
  }

  @Test("the first node of a restored cluster replaces the password in the backup, even with an earlier one")
  func restored() async throws {
    let bench = try await cluster(Line.password.text(1))
    for node in ["a", "b", "c"] { try await bench.edit(node, Line.password.text(2)) }
    bench.restore()
    try await bench.start("a", Line.password.text(1))
    #expect(Line.password.value(in: bench) == 1)
  }

  @Test("below level 10, nodes store nothing but report a revert, and the rise changes no value")
  func olderLevel() async throws {
    let bench = try await cluster(Line.setting.text(1), level: 9)
    #expect(bench.revision == 1)
    try await bench.edit("b", Line.setting.text(2))
    try await bench.start("a", Line.setting.text(1))
    #expect(bench.outcomes["b"]?.differing == [Line.setting.subject])
    try await bench.edit("b", Line.setting.text(2))
    bench.level = 10
    try await bench.settle()
    try await bench.start("a", Line.setting.text(1))
    #expect(Line.setting.value(in: bench) == 2 && bench.outcomes["a"]?.isHeld == true)
  }
}
