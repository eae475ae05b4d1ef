import RaftCore
import Testing

@testable import RaftKVMachine

/// An entry that can't be read would stop every replica.
@Suite("Commands that enter the log without a trial decoding")
struct SurelyReadableTests {
  private struct Maker {
    var random: RandomSource

    mutating func number(below end: Int) -> Int { Int(random.next() % UInt64(end)) }
    mutating func extreme() -> UInt64 { [0, 1, 1 << 63, .max][number(below: 4)] }
    mutating func bytes() -> Bytes { list { [0, 9, 65, 255][$0.number(below: 4)] } }

    /// Lists are often empty, because readers assume a least size for each element.
    mutating func list<Element>(_ make: (inout Self) -> Element) -> [Element] {
      (0..<[0, 0, 1, 2, 9][number(below: 5)]).map { _ in make(&self) }
    }

    mutating func change() -> KeyChange {
      var condition = KeyCondition()
      condition.isAbsent = number(below: 2) == 0
      if number(below: 2) == 0 { condition.value = bytes() }
      if number(below: 2) == 0 { condition.version = extreme() }
      let actions: [KeyChange.Action] = [
        .put(bytes(), milliseconds: nil), .put(bytes(), milliseconds: extreme()), .delete,
        .add(Int64(bitPattern: extreme())),
      ]
      return KeyChange(
        namespace: bytes(), key: bytes(), action: actions[number(below: 4)], condition: condition)
    }

    mutating func command() -> KeyValueCommand {
      switch number(below: 7) {
      case 0: .put(namespace: bytes(), key: bytes(), value: bytes())
      case 1: .delete(namespace: bytes(), key: bytes())
      case 2:
        .run(
          list { KeyValueCall(namespace: $0.bytes(), arguments: $0.list { $0.bytes() }) },
          watched: list { WatchedKey(namespace: $0.bytes(), key: $0.bytes(), version: $0.extreme()) })
      case 3: .tick
      case 4: .change(list { $0.change() })
      default: .by(Login(user: bytes(), generation: extreme()), command())
      }
    }
  }

  @Test func exactlyTheReadableOnesAreTrusted() {
    var (maker, refused) = (Maker(random: RandomSource(seed: 57)), 0)
    for _ in 0..<2_000 {
      let command = maker.command()
      var reader = ByteReader(command.encoded())
      let isReadable = (try? KeyValueCommand(from: &reader)) == command && reader.remaining == 0
      #expect(KeyValueFastPaths().isSurelyReadable(command) == isReadable, "\(command)")
      if !isReadable { refused += 1 }
    }
    #expect(refused > 0)
  }
}
