import RaftCore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftStore

@Suite("State machine data that reaches the device later")
struct MachineStateTests {
  /// An in-memory device. A crash resets it to the last flush.
  private final class Device: StateDevice {
    private let content = Mutex((live: MemoryBackend(), flushed: MemoryBackend()))

    func get(_ key: Bytes) -> Bytes? { content.withLock { $0.live.get(key) } }
    func apply(_ batch: WriteBatch) { content.withLock { $0.live.apply(batch) } }
    func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
      content.withLock { $0.live }.scan(from: lower, to: upper, visit)
    }
    func flush() { content.withLock { $0.flushed = $0.live } }
    func view() -> any OrderedView { content.withLock { $0.live } }
    func crash() { content.withLock { $0.live = $0.flushed } }
  }

  private func key(_ random: inout RandomSource) -> Bytes {
    (0..<Int.random(in: 0...2, using: &random)).map { _ in UInt8.random(in: 0...9, using: &random) }
  }

  private func pairs(_ scan: ((Bytes, Bytes) -> Bool) -> Void, atMost limit: Int = .max) -> [[Bytes]] {
    var found: [[Bytes]] = []
    scan {
      found.append([$0, $1])
      return found.count < limit
    }
    return found
  }

  @Test(
    "reads return the last write, whether it is on the device, in transit, or neither", .long,
    arguments: 1...8)
  func layers(seed: UInt64) throws {
    var random = RandomSource(seed: seed)
    let state = MachineState(Device(), generation: 1)
    var model = MemoryBackend()
    var sealed: MachineState.ImmutableWriteBuffer?
    var views: [(MachineStateView, MemoryBackend)] = []
    for step in 0..<3_000 {
      let changed = key(&random)
      switch Int.random(in: 0..<100, using: &random) {
      case 0..<20:
        guard model.get(changed) == nil else { break }
        state.add([7], for: changed)
        model.put([7], for: changed)
      case 20..<30:
        let former = state.exchange(nil, for: changed, returning: 0..<9)
        #expect(former?.bytes == model.get(changed))
        model.delete(changed)
      case 30..<60:
        let value: Bytes = [UInt8.random(in: 0...255, using: &random)]
        state.put(value, for: changed)
        model.put(value, for: changed)
      case 60..<65:
        let value: Bytes = [1, 2, UInt8.random(in: 0...255, using: &random)]
        #expect(
          state.exchange(value, for: changed, returning: 1..<3)
            == model.exchange(value, for: changed, returning: 1..<3))
      case 65..<88:
        state.delete(changed)
        model.delete(changed)
      case 88..<90:
        let other = key(&random)
        let isInOrder = changed.lexicographicallyPrecedes(other)
        let (lower, upper) = isInOrder ? (changed, other) : (other, changed)
        state.delete(from: lower, to: upper)
        model.delete(from: lower, to: upper)
      case 90..<93: if sealed == nil { sealed = state.seal() }
      case 93..<96: if let sealed { try state.flush(sealed) }
      case 96..<98:
        guard let written = sealed else { break }
        try state.flush(written)
        state.didFlush()
        sealed = nil
      default: if sealed == nil { state.spill() }
      }
      let asked = key(&random)
      #expect(state.get(asked) == model.get(asked))
      #expect(state.part(1..<2, of: asked) == model.part(1..<2, of: asked))
      guard step % 20 == 0 else { continue }
      let (lower, upper) = (key(&random), Bool.random(using: &random) ? key(&random) : nil)
      let limit = Int.random(in: 1...40, using: &random)
      #expect(
        pairs({ state.scan(from: lower, to: upper, $0) }, atMost: limit)
          == pairs({ model.scan(from: lower, to: upper, $0) }, atMost: limit))
      if let view = state.view() { views.append((view, model)) }
    }
    for (view, model) in views {
      #expect(pairs { view.scan(from: [], to: nil, $0) } == pairs { model.scan(from: [], to: nil, $0) })
      #expect(view.get([3, 3]) == model.get([3, 3]))
    }
  }

  @Test("keys that come and go between two flushes leave nothing behind")
  func passingKeys() {
    let state = MachineState(Device(), generation: 1)
    let keys: [Bytes] = (0..<1_000).map { Bytes("a key of a queue \($0)".utf8) }
    for key in keys { state.add(key, for: key) }
    let removed = keys.map { state.exchange(nil, for: $0, returning: 0..<99)?.bytes }
    #expect(removed == keys)
    #expect(state.recentBytes == 0 && state.isEmpty)
  }

  @Test("after a crash, the device has exactly the last state that was sealed and flushed")
  func crash() throws {
    let device = Device()
    let state = MachineState(device, generation: 1)
    state.setOwn([1], for: [0])
    state.put([1], for: [1])
    state.put([1], for: [2])
    let first = state.seal()
    state.setOwn([2], for: [0])
    state.delete([1])
    state.put([2], for: [3])
    try state.flush(first)
    state.didFlush()
    state.put([2], for: [4])
    device.crash()
    let found = MachineState(device, generation: 1)
    #expect(found.own([0]) == [1])
    #expect(pairs { found.scan(from: [], to: nil, $0) } == [[[1], [1]], [[2], [1]]])
  }

  @Test("a state machine's counters match the state that a crash leaves")
  func counts() throws {
    let device = Device()
    let state = MachineState(device, generation: 1)
    #expect(state.storedCounts == nil)
    state.put([1], for: [1])
    state.counts = [1, -7]
    let first = state.seal()
    state.put([1], for: [2])
    state.counts = [2, .max]
    try state.flush(first)
    state.didFlush()
    device.crash()
    let found = MachineState(device, generation: 1)
    #expect(found.storedCounts == [1, -7])
    #expect(pairs { found.scan(from: [], to: nil, $0) } == [[[1], [1]]])
    try state.flush(state.leftover())
    #expect(MachineState(device, generation: 1).storedCounts == [2, .max])
  }

  @Test("the memory used by changes is known, and a key that changes repeatedly counts once")
  func bytes() throws {
    let state = MachineState(Device(), generation: 1)
    for _ in 0..<1_000 { state.put(Bytes(repeating: 7, count: 100), for: [1]) }
    #expect((100...400).contains(state.recentBytes))
    for index in 0..<100 { state.put(Bytes(repeating: 7, count: 100), for: [2, UInt8(index)]) }
    #expect((15_000...20_000).contains(state.recentBytes))
    try state.flush(state.seal())
    #expect(state.recentBytes == 0)
  }
}
