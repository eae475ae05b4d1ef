import RaftCore
import Testing

@testable import RaftKVMachine

@Suite("The queue of changes")
struct ChangeHistoryBufferTests {
  private struct Entry: Equatable {
    let index: UInt64
    let key: Bytes
    let content: Bytes
  }

  @Test("it matches an array while both ends move across blocks, and so do its copies", arguments: 1...6)
  func agreesWithArray(seed: UInt64) {
    var random = RandomSource(seed: seed)
    func draw(_ end: Int) -> Int { Int.random(in: 0..<end, using: &random) }
    func bytes() -> Bytes {
      Bytes(repeating: UInt8(draw(256)), count: draw(30) == 0 ? 1_024 + draw(2) : draw(4))
    }
    var (queue, model) = (ChangeHistoryBuffer(), [Entry]())
    var copies: [(ChangeHistoryBuffer, [Entry])] = []
    for index in 0..<24 as Range<UInt64> {
      let (action, count) = (draw(4), [1, 255, 256, 300][draw(4)])
      for _ in 0..<count {
        if action < 2 {
          let entry = Entry(index: index, key: bytes(), content: bytes())
          let change = ChangeHistory.Change(kind: .put, index: index, command: "set", nameBytes: 0)
          entry.key.lend { queue.append(change, key: $0, content: entry.content) }
          model.append(entry)
        } else if !model.isEmpty {
          if action == 2 { queue.removeFirst() } else { queue.removeLast() }
          model.remove(at: action == 2 ? 0 : model.count - 1)
        }
      }
      copies.append((queue, model))
    }
    for (queue, model) in copies {
      let found = (0..<queue.count).map {
        Entry(index: queue[$0].index, key: queue.withKey(at: $0) { $0.array }, content: queue.content(at: $0))
      }
      let size: Int = model.reduce(0) { $0 + $1.content.count + KeyEvent.overheadBytes }
      #expect(found == model && queue.bytes == size)
    }
  }
}
