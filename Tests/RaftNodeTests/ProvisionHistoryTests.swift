import RaftCore
import RaftKV
import RaftKVMachine
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftOperator
@testable import RaftProvisioning

/// The declarations that the tests vary. Each has a value for every number.
private enum Line: CaseIterable {
  case setting, namespace, password, secondPassword, backups

  func text(_ value: Int) -> String {
    switch self {
    case .setting: "config set maxmemory \(value)mb"
    case .namespace: "config set maxmemory \(value)mb --namespace shop"
    // A salted hash takes no time to compare.
    case .password, .secondPassword:
      "acl setuser default #0\(mark)\(String(String(repeating: "0", count: 94) + "\(value)").suffix(94)) ~* &* +@all"
    case .backups: "backup schedule file:///\(value)"
    }
  }

  /// The lines that a file has either all or none of, because a declared user has only its declared passwords.
  var group: [Line] { Line.allCases.filter { $0.subject == subject } }

  /// The first byte of a password's hash.
  private var mark: UInt8 { self == .password ? 0 : 1 }

  var subject: ProvisionItemKey {
    switch self {
    case .setting: .setting(.dataLimit)
    case .namespace: .setting(.dataLimit, of: Bytes("shop".utf8))
    case .password, .secondPassword: .password(of: User.defaultName)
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
    case .password, .secondPassword:
      return bench.user("default")?.passwords.first { $0.bytes.first == mark }?.bytes.dropFirst().reduce(0) {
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
    switch one(of: Array(0..<12)) {
    case 0, 1:
      let isInSync =
        copies[node] != nil && bench.outcomes[node]?.differing == []
        && copies.values.allSatisfy { $0 == copy }
      copy[line] = fresh()
      for other in line.group where copy[other] == nil { copy[other] = fresh() }
      try await give(copy, to: node, restarts: restarts)
      if isInSync { #expect(line.value(in: bench) == copy[line], "a new value waits: \(steps)") }
    case 2: try await give(copies[node], to: node, restarts: true)
    case 3: try await give(one(of: versions), to: node, restarts: restarts)
    case 4:
      for other in line.group { copy[other] = nil }
      try await give(one(of: [copy, copy, nil]), to: node, restarts: restarts)
    case 5:
      steps.append("a command sets \(line)")
      try await bench.command(text(Copy(uniqueKeysWithValues: line.group.map { ($0, 10_000 + fresh()) })))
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
    case 8, 9:
      // Each password has its own file, which can change on all nodes while the other is stale on some.
      let (line, value) = (one(of: Line.password.group), fresh())
      for node in members.shuffled(using: &random).dropFirst(one(of: [0, 1])) {
        guard var copy = copies[node], copy[line] != nil else { continue }
        copy[line] = value
        try await give(copy, to: node, restarts: restarts)
      }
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
  private func cluster(_ text: String) async throws -> ProvisionBench {
    let bench = ProvisionBench()
    for node in ["a", "b", "c"] { try await bench.start(node, text) }
    return bench
  }

  @Test(
    "no sequence reverts a change, hides a difference, or blocks a rollout", .tags(.slow),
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

  @Test("a new password doesn't bring back a revoked one beside it", arguments: [false, true])
  func twoPasswords(swapped: Bool) async throws {
    func line(_ first: String, _ second: String) -> String {
      "user add app --role read --password-file @\(first) --second-password-file @\(second)"
    }
    let bench = try await cluster(line("a1", "b1"))
    for second in ["b1", "b2"] { for node in ["a", "b"] { try await bench.edit(node, line("a2", second)) } }
    let rotated = bench.user("app")
    try await bench.edit("c", swapped ? line("b2", "a1") : line("a1", "b2"))
    #expect(rotated?.passwords.count == 2 && bench.user("app") == rotated)
    #expect(bench.outcomes["c"]?.isHeld == true)
  }

  @Test("a held setting delays no change of users, which then applies only once")
  func heldSetting() async throws {
    let users = "\nuser remove default\nuser add root --role admin --password-file @secret"
    let bench = try await cluster(Line.setting.text(1))
    for node in ["a", "b", "c"] { try await bench.edit(node, Line.setting.text(2)) }
    try await bench.edit("a", Line.setting.text(1) + users)
    #expect(bench.user("default")?.isOn == false && Line.setting.value(in: bench) == 2)
    #expect(bench.outcomes["a"]?.isHeld == true && bench.outcomes["a"]?.differing == [Line.setting.subject])
    try await bench.command("user add root --role admin --password-file @manual")
    #expect(bench.outcomes["a"]?.differing.contains(.password(of: Bytes("root".utf8))) == true)
  }

  @Test("a held copy admits anonymous clients only if its default user is stale")
  func anonymousClients() async throws {
    let (root, closed) = ("user add root --role admin --password-file @", "\nuser remove default")
    let bench = try await cluster(root + "old")
    try await bench.edit("a", root + "new")
    try await bench.edit("b", root + "old" + closed)
    #expect(bench.outcomes["b"]?.isHeld == true && bench.outcomes["b"]?.admitsAnonymous == false)
    try await bench.edit("b", root + "new" + closed)
    try await bench.edit("a", root + "new\nacl setuser default nopass ~* &* +@all")
    #expect(bench.outcomes["b"]?.admitsAnonymous == true)
  }

  @Test("a change that the cluster refuses makes no other copy outdated")
  func refusedChange() async throws {
    let line = "user add root --password-file @secret --role "
    let bench = try await cluster(line + "admin\nuser remove default")
    await #expect(throws: CommandError.self) { try await bench.edit("a", line + "read") }
    bench.stop("a")
    try await bench.start("b", line + "admin\nuser remove default")
    #expect(bench.outcomes["b"]?.differing == [] && bench.outcomes["c"]?.differing == [])
  }

  @Test(
    "nodes come to rest whichever copies fit into the history", .tags(.slow),
    arguments: Array(stride(from: 50, to: 150, by: 10)))
  func fullHistory(_ bytes: Int) async throws {
    let bench = ProvisionBench()
    bench.historyBytesMax = bytes
    for value in [1, 2, 1] {
      for node in ["a", "b", "c"] { try await bench.start(node, Line.setting.text(value)) }
      #expect(Line.setting.value(in: bench) == value)
    }
  }

  @Test("a held copy is a problem at once, a differing one after ten minutes, and a command never")
  func findings() {
    var differences = ProvisionDifferenceReporter()
    let start = ContinuousClock.now
    func isProblem(at seconds: Int, others: [String], isHeld: Bool = false) -> Bool? {
      let outcome = ProvisionReconciler.Outcome(isHeld: isHeld, differing: [.backups], otherNodes: others)
      return differences.finding(in: outcome, at: start + .seconds(seconds))?.isProblem
    }
    #expect([0, 1_000].map { isProblem(at: $0, others: []) } == [false, false])
    #expect([1_000, 1_599, 1_600].map { isProblem(at: $0, others: ["b"]) } == [false, false, true])
    #expect(isProblem(at: 1_601, others: []) == false && isProblem(at: 1_602, others: ["b"]) == false)
    #expect(isProblem(at: 1_603, others: ["b"], isHeld: true) == true)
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
}
