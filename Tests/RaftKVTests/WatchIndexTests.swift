import RaftCore
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("The index of watches")
struct WatchIndexTests {
  private static let space = Bytes("default".utf8)

  private static func filter(_ key: String, isPrefix: Bool = false, in namespace: Bytes = space) -> KeyFilter
  {
    KeyFilter(namespace: namespace, key: Bytes(key.utf8), isPrefix: isPrefix)
  }

  private static func entry(_ number: Int) -> WatchIndex.Entry {
    WatchIndex.Entry(client: UInt64(number), watch: 1)
  }

  @Test("a change finds the watches of its key and of its prefixes, and no others")
  func found() {
    var index = WatchIndex()
    let filters = [
      Self.filter("ab"), Self.filter("ab", isPrefix: true), Self.filter("", isPrefix: true),
      Self.filter("abc"), Self.filter("abc", isPrefix: true), Self.filter("a"), Self.filter("ab", in: [1]),
      Self.filter("b", isPrefix: true), Self.filter("ab"),
    ]
    for (number, filter) in filters.enumerated() { index.insert(Self.entry(number), for: filter) }
    for number in 100..<5_000 { index.insert(Self.entry(number), for: Self.filter("idle \(number)")) }
    func numbers(_ key: String) -> [UInt64] {
      index.entries(for: Bytes(key.utf8), in: Self.space).map(\.client).sorted()
    }
    #expect(numbers("ab") == [0, 1, 2, 8])
    #expect(numbers("abcd") == [1, 2, 4])
    #expect(numbers("") == [2])
    #expect(numbers("idle 4711") == [2, 4_711])
    for number in [0, 2, 4] { index.remove(Self.entry(number), for: filters[number]) }
    #expect(numbers("ab") == [1, 8])
    #expect(numbers("abcd") == [1])
  }

  @Test("it finds the watches with matching filters, whatever they are", arguments: 1...10)
  func agrees(seed: UInt64) {
    var random = RandomSource(seed: seed)
    func text() -> Bytes { (0..<(random.next() % 5)).map { _ in UInt8(random.next() % 2) } }
    var index = WatchIndex()
    var filters: [(WatchIndex.Entry, KeyFilter)] = []
    for number in 0..<200 {
      let filter = KeyFilter(namespace: [UInt8(number % 2)], key: text(), isPrefix: random.next() % 2 == 0)
      index.insert(Self.entry(number), for: filter)
      filters.append((Self.entry(number), filter))
      if random.next() % 3 == 0 {
        let (entry, filter) = filters.remove(at: Int(random.next() % UInt64(filters.count)))
        index.remove(entry, for: filter)
      }
      let event = KeyEvent(index: 1, namespace: [UInt8(random.next() % 2)], key: text(), content: .deleted)
      let wanted = filters.filter { $0.1.matches(event) }.map(\.0.client)
      #expect(index.entries(for: event.key, in: event.namespace ?? []).map(\.client).sorted() == wanted)
    }
  }

  @Test("a watch is only checked when it starts and when it is woken")
  func asked() {
    var table = JSONConnectionWatches(watchesMax: 4)
    for number in 0..<3 {
      let request = WatchRequest(id: Bytes("\(number)".utf8), filter: Self.filter("k\(number)"))
      #expect(table.note(.watching(request, .success(1)), mayBegin: true) == nil)
    }
    func drain() -> [Bytes] {
      var asked: [Bytes] = []
      while let query = table.nextQuery() {
        asked.append(query.filter.key)
        _ = table.take(.changes(ChangePage(next: HistoryPosition(index: 5))))
      }
      return asked
    }
    #expect(drain() == ["k0", "k1", "k2"].map { Bytes($0.utf8) })
    #expect(drain() == [])
    table.wake(2, from: 900)
    table.wake(2, from: 901)
    #expect(table.nextQuery()?.position == HistoryPosition(index: 900))
    #expect(drain() == [Bytes("k1".utf8)])
    #expect(table.takeTurns().map(\.hasBegun) == [true, true, true])
    table.removeAll()
    #expect(table.takeTurns().map(\.number) == [1, 2, 3])
    #expect(table.bytes == 0)
  }
}
