import RaftCore
import Testing

@testable import RaftStore

@Suite("The noted heads of values")
struct NotedHeadsTests {
  @Test("are never out of date", arguments: 1...3)
  func current(seed: UInt64) throws {
    var (random, hits) = (RandomSource(seed: seed), 0)
    let state = MachineState(MemoryDevice(), generation: 1)
    var sealed: MachineState.Sealed?
    for step in 0..<1_500 {
      let key = [UInt8.random(in: 0..<8, using: &random)]
      switch Int.random(in: 0..<12, using: &random) {
      case 0, 1: state.put(Bytes("\(step)".utf8.reversed()), for: key)
      case 2: _ = state.exchange([1, 2, 3], for: key, returning: 0..<0)
      case 3: state.delete(key)
      case 4: state.delete(from: key, to: [key[0] + 2])
      case 5: if sealed == nil { state.spill() }
      case 6, 7:
        if let changes = sealed.take() {
          try state.flush(changes)
          state.didFlush()
        } else {
          sealed = state.seal()
        }
      default: if let head = state.part(0..<2, of: key) { state.note(head: head, of: key) }
      }
      for number: UInt8 in 0..<8 {
        guard let head = state.notedHead(of: [number]) else { continue }
        try #require(head == state.part(0..<2, of: [number]), "step \(step)")
        hits += 1
      }
    }
    #expect(hits > 500)
  }
}
