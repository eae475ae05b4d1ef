import RaftCore
import Testing

@testable import RaftKVMachine

@Suite("The encoded victims of an eviction")
struct EvictionKeyListTests {
  @Test("they have the bytes of a count and their keys, and any shorter part is rejected", arguments: 0..<6)
  func layout(count: Int) throws {
    var random = RandomSource(seed: UInt64(count))
    func name() -> Bytes { (0..<random.next() % 4).map { _ in UInt8(random.next() >> 56) } }
    let keys = (0..<count).map { _ in WatchedKey(namespace: name(), key: name(), version: random.next()) }
    let bytes: Bytes = [UInt8(count), 0, 0, 0] + keys.flatMap { $0.encoded() }
    #expect(EvictionKeyList(keys).encoded() == bytes)
    let victims = try EvictionKeyList(decoding: bytes)
    #expect(
      victims.map { WatchedKey(namespace: $0.namespace, key: Bytes($0.key), version: $0.version) } == keys)
    for end in bytes.indices {
      #expect(throws: MalformedBytes.self) { try EvictionKeyList(decoding: Bytes(bytes[..<end])) }
    }
  }
}
