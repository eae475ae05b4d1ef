import RaftCore
import RaftStateMachine
import Testing

@testable import RaftKVMachine

@Suite("Pages of keys that are grouped by delimiters")
struct GroupedPageTests {
  @Test("all pages together have each live key or its group exactly once", arguments: 0..<8 as Range<UInt64>)
  func likeModel(_ seed: UInt64) throws {
    var state = seed
    func below(_ bound: Int) -> Int {
      state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
      return Int(state >> 33) % bound
    }
    // The bytes beside the delimiters, and both ends of the range.
    let alphabet: Bytes = [0, 0x2E, 0x2F, 0x30, 0x3A, 0x3B, 0xFF]
    func name(upTo length: Int) -> Bytes {
      (0..<below(length + 1)).map { _ in alphabet[below(alphabet.count)] }
    }
    let namespace = NumberedDatabases.first
    var (machine, isLive) = (KeyValueMachine(), [Bytes: Bool]())
    for _ in 0..<120 { isLive[name(upTo: 4)] = below(3) > 0 }
    let changes = isLive.map { key, stays in
      KeyChange(namespace: namespace, key: key, action: .put([0x31], milliseconds: stays ? nil : 1))
    }
    _ = machine.apply(.change(changes), at: ApplyContext(revision: 1, time: 1))
    _ = machine.apply(.delete(namespace: [0x78], key: []), at: ApplyContext(revision: 2, time: 9))
    for _ in 0..<12 {
      let (prefix, delimiters) = (name(upTo: 2), below(2) == 0 ? [0x2F] : [0x2F, 0x3A] as Bytes)
      let expected = isLive.filter { $0.value && $0.key.starts(with: prefix) }.keys.map { key in
        key.dropFirst(prefix.count).firstIndex(where: delimiters.contains).map { Bytes(key[...$0]) } ?? key
      }
      var query = PageQuery(
        namespace: namespace, from: prefix, to: prefix.afterAllWithPrefix, limit: 1 + below(4), bytesMax: 999)
      (query.delimiters, query.prefixLength) = (delimiters, prefix.count)
      var found: [Bytes] = []
      while case .page(let page) = machine.read(.page(query)) {
        try #require(page.items.count + page.prefixes.count <= query.limit && found.count <= isLive.count)
        found += page.items.map(\.key) + page.prefixes
        guard let next = page.next else { break }
        query.lower = next
      }
      #expect(found.count == Set(expected).count && Set(found) == Set(expected), "\(prefix)")
    }
  }
}
