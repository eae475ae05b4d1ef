import Foundation
import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftTestCluster

@Suite("Recorded outcomes, and their comparison with a replay")
struct ReplayDeterminismCheckTests {
  private let files = (MemoryOutcomeFile(), MemoryOutcomeFile())

  private func id(_ index: UInt64, term: UInt64 = 1) -> EntryID {
    EntryID(term: Term(term), index: LogIndex(index))
  }

  /// Starts a build on a log whose entries have these terms.
  private func start(build: UInt32, terms: [UInt64] = []) -> ReplayDeterminismCheck {
    let entries = zip(1..., terms).map { Entry<Bytes>(id: id($0, term: $1), content: .empty, bytes: 0) }
    let log = RecoveredState<Bytes>(
      hardState: .initial, base: .zero, baseConfiguration: nil, entries: entries, commitIndex: .zero,
      appliedIndex: .zero, snapshot: nil)
    return ReplayDeterminismCheck(
      in: files, of: NodeID(1), continuing: log, build: build, fileBytesMax: 1 << 20
    ) { _ in
    }
  }

  /// Applies the only command of an entry. Returns whether the check has asked for its outcome.
  @discardableResult
  private func apply(
    _ outcome: UInt64, in entry: EntryID, to check: ReplayDeterminismCheck, at time: UInt64 = 1 << 40,
    isKeyed: Bool = false
  ) -> Bool {
    let revision = entry.index.rawValue
    guard check.needsOutcome(in: entry, revision: revision, at: time, isKeyed: isKeyed) else { return false }
    check.note(outcome, keyedAs: isKeyed ? outcome.encoded() : nil, of: "add", in: entry, revision: revision)
    if check.difference == nil { check.write() }
    return true
  }

  private var recordedRevisions: [UInt64] {
    var revisions: [UInt64] = []
    _ = OutcomeJournal(in: files, build: 0, fileBytesMax: 0) { revisions.append($0.revision) }
    return revisions.sorted()
  }

  @Test(
    "a file that is cut or damaged at any byte loses its end, stops no replay, and takes further outcomes")
  func damage() {
    let first = start(build: 1)
    for index in 1...4 as ClosedRange<UInt64> { apply(index, in: id(index), to: first) }
    let (one, rest) = (files.0.read(), files.1.read())
    for position in rest.indices {
      var flipped = rest
      flipped[position] ^= 0x10
      let cut = Bytes(rest[..<position])
      for damaged in [flipped, cut, cut + Bytes(repeating: 0, count: 500)] where !damaged.starts(with: rest) {
        _ = (files.0.write(one, at: 0), files.1.write(damaged, at: 0))
        let second = start(build: 2, terms: [1, 1, 1, 1])
        #expect(second.lastRecordedIndex == LogIndex(UInt64(1 + position / one.count)))
        for index in 1...5 as ClosedRange<UInt64> { apply(index, in: id(index), to: second) }
        #expect(second.difference == nil && recordedRevisions == [1, 2, 3, 4, 5])
      }
    }
  }

  @Test("the files keep all outcomes after the stored state, and at most two intervals of them")
  func rotation() {
    let check = start(build: 1)
    for index in 1...200 as ClosedRange<UInt64> {
      let stored = (index - 1) / 20 * 20
      check.storedIndex = LogIndex(stored)
      apply(index, in: id(index), to: check)
      #expect(recordedRevisions.filter { $0 > stored } == Array(stored + 1...index))
      #expect(recordedRevisions.count <= 41)
    }
  }

  @Test("beyond its credit, a replica records one outcome for each millisecond, and all that have keys")
  func credit() {
    let check = start(build: 1)
    let burst = (1...10_100).count { apply(0, in: id($0), to: check, at: 50_000) }
    let later = (0..<1_500).count { apply(0, in: id(20_000 + $0), to: check, at: 50_001 + $0 / 10) }
    #expect(burst == ReplayDeterminismCheck.creditMax && later == 100)
    #expect(apply(0, in: id(30_000), to: check, at: 50_150, isKeyed: true))
  }

  @Test("a build consists of the program's own libraries, and none of the system")
  func libraries() {
    let own = ["/usr/lib/shop/libShop.so", "/opt/shop/usr/lib/libShop.so.1", "/library/libShop.so"]
    let others = [
      "/usr/lib/x86_64-linux-gnu/libc.so.6", "/lib64/ld-linux-x86-64.so.2", "/usr/lib/libz.so.1",
      "/usr/lib/x86_64-linux-gnu/ossl-modules/legacy.so", "/opt/swift/usr/lib/swift/linux/libswiftCore.so",
    ]
    #expect((own + others).filter(MachineBuildFingerprint.isOwnLibrary) == own)
  }

  @Test("a build that has stopped leaves nothing that stops the old one")
  func noTrace() {
    let old = start(build: 1)
    #expect(!apply(1, in: id(1), to: old, at: 0) && apply(2, in: id(2), to: old))
    let new = start(build: 2, terms: [1, 1])
    for index in 1...2 as ClosedRange<UInt64> { apply(index + 10, in: id(index), to: new) }
    #expect(new.difference?.contains("revision 2 (add)") == true)
    let again = start(build: 1, terms: [1, 1])
    for index in 1...2 as ClosedRange<UInt64> { apply(index, in: id(index), to: again) }
    #expect(again.difference == nil && again.warning == nil)
  }

  @Test("outcomes beyond the stored log are compared when their entries arrive, unless those were cut off")
  func otherEntries() {
    let old = start(build: 1)
    for index in 1...3 as ClosedRange<UInt64> { apply(index, in: id(index), to: old) }
    let behind = start(build: 2, terms: [1])
    for index in 1...3 as ClosedRange<UInt64> { apply(min(index, 2), in: id(index), to: behind) }
    #expect(behind.lastRecordedIndex == LogIndex(1) && behind.difference?.contains("revision 3") == true)
    let cut = start(build: 2, terms: [1, 2])
    apply(1, in: id(1), to: cut)
    for index in 2...3 as ClosedRange<UInt64> { #expect(apply(9, in: id(index, term: 2), to: cut)) }
    #expect(cut.lastRecordedIndex == LogIndex(1) && cut.difference == nil)
  }

  // MARK: - Comparisons

  private struct Replying<Outcome: Codable & Sendable>: CodableStateMachine {
    func apply(_ outcome: Outcome, at context: ApplyContext) -> Outcome { outcome }
  }

  private func differs<Old: Codable & Sendable, New: Codable & Sendable>(_ old: Old, _ new: New) -> Bool {
    typealias Outcome = CodableMachine<Replying<New>>.Outcome
    let recorded = CodableMachine<Replying<Old>>.Outcome(old).encoded()
    return ReplayOutcomeComparison.differs(Outcome(new), as: Outcome(new).encoded(), from: recorded)
  }

  private enum Reply: Codable {
    case refused
    case placed(Int)
  }
  private enum RenamedReply: Codable {
    case denied
    case placed(Int)
  }
  private struct Order: Codable { var number: Int }
  private struct RenamedOrder: Codable { var id: Int? }

  private struct PricedOrder: Codable {
    var number: Int
    var price: Int
  }

  @Test("Codable outcomes differ by their values, and not by their order or their type")
  func codable() {
    #expect(differs(1, 2) && differs(true, false) && differs("ada", "bob") && differs(1.5, 1.51))
    #expect(differs(Reply.refused, Reply.placed(1)) && differs(Reply.placed(1), Reply.placed(2)))
    #expect(differs(Int?.none, Int?.some(1)) && differs([1, 2], [1, 3]) && differs([1], [1, 1]))
    #expect(differs(["a": 1], ["a": 2]) && differs(Order(number: 1), PricedOrder(number: 2, price: 5)))
    #expect(
      !differs([1, 2, 3], [3, 1, 2]) && !differs("a, b", "b, a") && !differs(0.1 + 0.2 + 0.3, 0.3 + 0.2 + 0.1)
    )
    #expect(!differs(Double.nan, -Double.nan) && !differs(1, 1.0) && !differs(1, Order(number: 1)))
    let priced = [PricedOrder(number: 2, price: 5), PricedOrder(number: 1, price: 6)]
    let plain = [Order(number: 1), Order(number: 2)]
    #expect(!differs(plain, priced) && !differs(priced, plain))
    #expect(!differs(Reply.refused, RenamedReply.denied) && !differs(Order(number: 1), RenamedOrder(id: 1)))
  }

  @Test("any two errors are equal, at any depth, and differ from what is no error")
  func errors() {
    struct Fault: Error, Codable { var line: Int }
    enum Reason: String, Error, Codable { case soldOut, closed }
    enum Answer: Codable {
      case done(Int)
      case failed(Fault, attempts: Int)
    }
    let (old, new) = (Fault(line: 185), Fault(line: 201))
    #expect(
      !differs(old, new) && !differs(Reason.soldOut, Reason.closed) && !differs([old, old], [new, new]))
    #expect(!differs(Answer.failed(old, attempts: 1), Answer.failed(new, attempts: 1)))
    #expect(differs(Answer.failed(old, attempts: 1), Answer.failed(new, attempts: 2)))
    #expect(differs(Answer.failed(old, attempts: 1), Answer.done(1)))
    #expect(differs(Answer.done(1), Answer.failed(new, attempts: 1)))
    #expect(differs(Fault?.none, Fault?.some(new)) && differs(Fault?.some(old), Fault?.none))
  }

  @Test("large numbers and dates may differ only by rounding")
  func rounding() {
    let date = Date(timeIntervalSince1970: 1_800_000_000)
    for seconds in [0.01, 1, 64, 600] {
      #expect(differs(date, date + seconds) && differs(1.8e9, 1.8e9 + seconds))
    }
    #expect(differs(10_000_000.0, 10_000_001.0) && differs(Float(1), Float(1.001)))
    #expect(differs(Double.infinity, 1.0) && differs(Double.infinity, -Double.infinity))
    var random = RandomSource(seed: 1)
    for scale in [1e-9, 1, 1e6, 1e15] {
      let terms = (0..<200).map { _ in Double.random(in: -0.5...1, using: &random) * scale }
      #expect(!differs(terms.reduce(0, +), terms.reversed().reduce(0, +)))
      #expect(!differs([Float(scale), 7], [7, Float(scale).nextUp]))
    }
  }

  @Test("an outcome that fits has its usual bytes, and the encoding of a long one is given up")
  func boundedEncoding() {
    func check<Value: Codable & Sendable>(_ make: (Int) -> Value) {
      for count in [0, 1, 30] {
        let outcome = CodableMachine<Replying<Value>>.Outcome(make(count))
        #expect(outcome.encoded(upTo: outcome.encoded().count) == outcome.encoded())
      }
      #expect(CodableMachine<Replying<Value>>.Outcome(make(500)).encoded(upTo: 400) == nil)
    }
    check { String(repeating: "a", count: $0) }
    check { Bytes(repeating: 1, count: $0) }
    check { [Data(repeating: 1, count: $0)] }
    check { Set(0..<$0) }
    check { Dictionary(uniqueKeysWithValues: (0..<$0).map { ("\($0)", Order(number: $0)) }) }
    check { [[Int?]?](repeating: [nil], count: $0) }
  }

  @Test("a field that has become nil is a difference, unlike one that was removed")
  func nilField() {
    #expect(differs(RenamedOrder(id: 1), RenamedOrder(id: nil)))
    #expect(differs(["a": RenamedOrder(id: 1)], ["a": RenamedOrder(id: nil)]))
    #expect(!differs(Order(number: 1), RenamedOrder(id: nil)))
    #expect(!differs(PricedOrder(number: 1, price: 5), Order(number: 1)))
  }

  /// An outcome whose second format has another first byte, and a second field.
  private struct Versioned: ByteCodable {
    var fields: Bytes

    init(from reader: inout ByteReader) throws(MalformedBytes) {
      fields = try reader.readUInt8() == 1 ? reader.readRaw(1) + [0] : reader.readRaw(2)
    }

    func encode(into writer: inout ByteWriter) { writer.writeRaw([2] + fields) }
  }

  @Test("so do outcomes with their own encoding")
  func plain() throws {
    func differs<New: ByteCodable>(_ old: some ByteCodable, _ new: New) -> Bool {
      ReplayOutcomeComparison.differs(new, as: new.encoded(), from: old.encoded())
    }
    #expect(differs(1 as UInt64, 2 as UInt64) && differs(UInt64?.none, UInt64?.some(1)))
    #expect(differs("out of stock", "order 1") && differs("order 1", "order 2"))
    #expect(!differs("a,b,c", "c,a,b") && !differs(true, 7 as UInt64))
    #expect(!differs(#"{"number":1}"#, #"{"left":9,"number":1}"#))
    let versioned = try Versioned(decoding: [2, 7, 9])
    #expect(!ReplayOutcomeComparison.differs(versioned, as: [2, 7, 9], from: [1, 7]))
    #expect(ReplayOutcomeComparison.differs(versioned, as: [2, 7, 9], from: [2, 8, 9]))
  }
}
