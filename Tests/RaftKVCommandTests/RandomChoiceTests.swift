import RaftCore
import RaftStateMachine
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Random members and keys are about equally likely")
struct RandomChoiceTests {
  /// The members that stay, by their position in a scan.
  enum Removal: CaseIterable {
    case none, firstHalf, allButEnd, stripes, thinnedStart, ramp

    func keeps(_ index: Int, of total: Int) -> Bool {
      switch self {
      case .none: true
      case .firstHalf: index >= total / 2
      case .allButEnd: index >= total - 1_200
      case .stripes: index / 100 % 3 == 0
      case .thinnedStart: index >= total - 700 || index % 10 == 0
      case .ramp: index % 16 < 16 * index / total
      }
    }
  }

  enum Layout: CaseIterable {
    case buckets, looseValues, mixed, sortedSet, tree, expiringFields, records

    var commands: (add: String, remove: String, draw: String) {
      switch self {
      case .buckets, .mixed, .tree, .records: ("SADD", "SREM", "SRANDMEMBER")
      case .looseValues, .expiringFields: ("HSET", "HDEL", "HRANDFIELD")
      case .sortedSet: ("ZADD", "ZREM", "ZRANDMEMBER")
      }
    }

    func name(_ number: Int) -> String {
      self == .mixed && number % 4 == 0 ? "\(number)" + String(repeating: "x", count: 130) : "m\(number)"
    }

    func words(adding name: String) -> String {
      switch self {
      case .looseValues: "\(name) \(name)" + String(repeating: "v", count: 130)
      case .expiringFields: "\(name) v"
      case .sortedSet: "1 \(name)"
      default: name
      }
    }
  }

  /// A collection, and its members in the order of a scan.
  private struct Population {
    let bench: CommandBench
    let layout: Layout
    private(set) var names: [String]

    init(_ layout: Layout, count: Int, level: UInt8 = FeatureLevel.highest) {
      (bench, self.layout) = (CommandBench(level: layout == .records ? 8 : level), layout)
      names = (0..<count).map(layout.name).map { (Bytes($0.utf8).lend(StoredCollection.place(of:)), $0) }
        .sorted { $0.0 < $1.0 }.map(\.1)
      // A very long member ends the tree of a hash or a set.
      let long = [.tree, .expiringFields].contains(layout) ? [] : [String(repeating: "l", count: 1_100)]
      run(layout.commands.add, (long + names).map(layout.words))
      run(layout.commands.remove, long)
      bench.use(level: level)
      guard layout == .expiringFields else { return }
      for line in ["HSET k gone v", "HPEXPIRE k 1 FIELDS 1 gone"] { _ = bench.run(line) }
      bench.wait(2)
    }

    private func run(_ command: String, _ words: [String]) {
      for start in stride(from: 0, to: words.count, by: 500) {
        let reply = bench.run("\(command) k " + words[start...].prefix(500).joined(separator: " "))
        if case .error(let text) = reply { Issue.record("\(text)") }
      }
    }

    mutating func remove(_ removal: Removal) {
      let total = names.count
      run(layout.commands.remove, names.indices.filter { !removal.keeps($0, of: total) }.map { names[$0] })
      names = names.indices.filter { removal.keeps($0, of: total) }.map { names[$0] }
    }

    /// Returns the positions of the members in the replies to a repeated command.
    func draws(_ line: String, times: Int) -> [[Int]] {
      let positions = Dictionary(uniqueKeysWithValues: zip(names.map { Reply.bulk($0) }, names.indices))
      return (0..<times).map { _ in
        let members = RandomChoiceTests.items(bench.run(line))
        let known = members.compactMap { positions[$0] }
        #expect(known.count == members.count)
        return known
      }
    }

    /// Whether each eighth of a scan and the long members get about their share, and no member gets many times its own.
    func isEven(_ draws: [[Int]]) -> Bool {
      let all = draws.flatMap { $0 }
      var (hits, eighths) = ([Int](repeating: 0, count: names.count), [Int](repeating: 0, count: 8))
      for position in all {
        hits[position] += 1
        eighths[8 * position / names.count] += 1
      }
      let longShare = all.count * names.count { $0.utf8.count > 128 } / names.count
      let longHits = all.count { names[$0].utf8.count > 128 }
      return eighths.allSatisfy { (all.count / 12...all.count / 6).contains($0) }
        && abs(longHits - longShare) <= longShare / 5 && hits.max() ?? 0 <= 8 + 3 * all.count / names.count
    }
  }

  private static func items(_ reply: Reply) -> [Reply] {
    switch reply {
    case .array(let items), .set(let items): items
    case .null: []
    default: [reply]
    }
  }

  @Test("after a scan has removed half of a set, from level 11", arguments: [10, FeatureLevel.highest])
  func halfRemoved(level: UInt8) {
    var set = Population(.buckets, count: 2_400, level: level)
    set.remove(.firstHalf)
    #expect(set.isEven(set.draws("SRANDMEMBER k", times: 1_000)) == (level > 10))
  }

  @Test("in each layout, after each pattern of removals", .long, arguments: Layout.allCases)
  func everywhere(layout: Layout) {
    let whole = Population(layout, count: [.tree, .expiringFields].contains(layout) ? 4_000 : 8_000)
    let data = whole.bench.keyspace
    for removal in Removal.allCases {
      var rest = whole
      rest.bench.keyspace = data
      rest.remove(removal)
      for (count, times) in [("", 1_200), ("4", 300), ("100", 12), ("-1200", 1)] {
        let draws = rest.draws("\(layout.commands.draw) k \(count)", times: times)
        #expect(rest.isEven(draws), "\(removal) \(count)")
        #expect(count.hasPrefix("-") || draws.allSatisfy { Set($0).count == $0.count })
        #expect(layout == .expiringFields || draws.joined().count == 1_200)
      }
    }
  }

  @Test("SPOP takes from all parts of what a scan has left", .long, arguments: [1, 4, 120])
  func popping(count: Int) {
    var set = Population(.mixed, count: 7_000)
    set.remove(.firstHalf)
    let draws = set.draws("SPOP k \(count)", times: 1_200 / count)
    #expect(set.isEven(draws) && Set(draws.joined()).count == 1_200)
    #expect(set.bench.run("SCARD k") == .integer(2_300))
  }

  @Test("a field with a record of its own comes with its value", arguments: [3, -200])
  func values(count: Int) {
    let hash = Population(.looseValues, count: 1_100)
    guard case .pairs(let pairs) = hash.bench.run("HRANDFIELD k \(count) WITHVALUES") else {
      Issue.record("no pairs")
      return
    }
    #expect(pairs.count == abs(count))
    for pair in pairs {
      guard case .bulk(let field) = pair.key else { continue }
      #expect(pair.value == .bulk(field + Bytes(repeating: UInt8(ascii: "v"), count: 130)))
    }
  }

  @Test("a draw reads few pages, also beside a wide gap", arguments: [Removal.none, .firstHalf])
  func cost(removal: Removal) {
    var set = Population(.buckets, count: 4_000)
    set.remove(removal)
    var units = 0
    for _ in 0..<200 {
      _ = set.bench.run("SRANDMEMBER k")
      units += set.bench.keyspace.meter.units
    }
    #expect(units / 200 < 5 * WorkMeter.lookupUnits)
  }

  @Test("RANDOMKEY keeps its position in each database")
  func databases() {
    let (cursor, names) = (RandomKeyCursor(), [Bytes("1".utf8), Bytes("2".utf8)])
    for name in names { cursor.end(at: name + name, in: name) }
    #expect(names.map { cursor.begin(in: $0).lower } == names.map { $0 + $0 + [0] })
    cursor.end(at: Bytes(repeating: 1, count: 1 << 20), in: names[0])
    #expect(names.map { cursor.begin(in: $0).lower.count } == [1 << 20 + 1, 0])
  }

  @Test("RANDOMKEY favors no key beside expired ones, from level 11", arguments: [10, FeatureLevel.highest])
  func expiredKeys(level: UInt8) {
    let bench = CommandBench(level: level)
    _ = bench.run("MSET a 1 b 1 c 1 d 1")
    for number in 0..<36 { _ = bench.run("SET gone\(number) 1 PX 1") }
    bench.wait(2)
    let last = (0..<200).count { _ in bench.run("RANDOMKEY") == .bulk("d") }
    #expect((30...70).contains(last) == (level > 10))
  }
}
