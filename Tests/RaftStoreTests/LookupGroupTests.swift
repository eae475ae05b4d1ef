import Foundation
import RaftCore
import RaftSystem
import RaftTestSupport
import Testing

@testable import RaftStore

@Suite("Lookups in groups", .realTime)
struct LookupGroupTests {
  private let folder: TestFolder
  private var path: String { folder.path + "/database" }

  init() throws { folder = try TestFolder() }

  private func open(microseconds: UInt64 = 1 << 40) throws -> MachineState {
    var settings = RocksDatabase.Options(hasLog: false, cacheBytes: 8 << 10, writeBufferBytes: 64 << 10)
    (settings.hasLargeFlushes, settings.groupMicroseconds) = (true, microseconds)
    return MachineState(try RocksDatabase(at: path, settings), generation: 1)
  }

  private func key(_ number: Int) -> Bytes { withUnsafeBytes(of: UInt32(number).bigEndian) { Bytes($0) } }

  /// Writes two layers of files, in which the newer one replaces and removes keys. Returns the values.
  private func fill() throws -> [Bytes?] {
    let state = try open()
    var values = [Bytes?](repeating: nil, count: 6_000)
    for step in [2, 3] {
      state.delete(from: key(1_000), to: key(2_000))
      for number in 1_000..<2_000 { values[number] = nil }
      for number in stride(from: 0, to: values.count, by: step) {
        values[number] =
          number % (step + 5) == 0 ? nil : key(number) + Bytes(repeating: UInt8(step), count: 100)
        state.set(values[number], for: key(number), .machine)
      }
      try step == 2 ? state.flush() : state.database?.apply(state.recent, isFlush: true)
    }
    return values
  }

  private func warm(_ state: MachineState, _ numbers: [Int]) {
    state.warm(numbers.indices) { $1.append(key(numbers[$0])) }
  }

  /// Ends the first pause, with keys that need no file.
  private func miss(_ state: MachineState) {
    for number in 0..<LookupGroup.pauseLength + 10 { _ = state.get([9] + key(number)) }
  }

  private func isInGroup(_ number: Int, of state: MachineState) -> Bool {
    StateKey.Owner.machine.withKey(key(number)) { state.group.lendValue(of: $0) { _ in } != nil }
  }

  private func flush(_ state: MachineState) throws {
    try state.flush(state.seal())
    state.didFlush()
  }

  /// Returns the values of a group, or nil if it has failed.
  private func load(_ numbers: [Int], from state: MachineState) -> [Bytes?]? {
    var values = [Bytes?](repeating: nil, count: numbers.count)
    let isLoaded = numbers.flatMap { StateKey.Owner.machine.stored(key($0)) }.withUnsafeBytes { names in
      let keys = numbers.indices.map { UnsafeRawBufferPointer(rebasing: names[5 * $0..<5 * $0 + 5]) }
      return state.database?.withValues(of: keys, shorterThan: .max) { values[$0] = Bytes($1) }
    }
    return isLoaded == true ? values : nil
  }

  @Test("the keys of a group need no reads of their own")
  func served() throws {
    let (values, state) = (try fill(), try open())
    let numbers = (0..<32).map { $0 * 181 }
    miss(state)
    warm(state, numbers)
    let before = FileReads().bytes
    #expect(numbers.map { state.get(key($0)) } == numbers.map { values[$0] })
    #expect(FileReads().bytes == before)
    #expect(state.get(key(90)) == values[90])
    #expect(FileReads().bytes > before)
  }

  @Test("reads agree with a model, whatever happens after their group was loaded", arguments: [1, 2, 3])
  func model(seed: UInt64) throws {
    var (values, random) = (try fill(), RandomSource(seed: seed))
    let state = try open()
    var sealed: MachineState.Sealed?
    miss(state)
    for _ in 0..<300 {
      let numbers = (0..<32).map { _ in Int.random(in: 0..<values.count - 9, using: &random) }
      warm(state, numbers)
      for number in numbers.prefix(4) {
        let count = Int.random(in: -1...3, using: &random)
        values[number] =
          count < 0 ? nil : Bytes(repeating: .random(in: 0...255, using: &random), count: count)
        state.set(values[number], for: key(number), .machine)
      }
      switch Int.random(in: 0..<12, using: &random) {
      case 0:
        state.delete(from: key(numbers[9]), to: key(numbers[9] + 9))
        for number in numbers[9]..<numbers[9] + 9 { values[number] = nil }
      case 1:
        if let changes = sealed.take() {
          try state.flush(changes)
          state.didFlush()
        } else {
          sealed = state.seal()
        }
      case 2 where sealed == nil: state.spill()
      default: break
      }
      try #require(numbers.map { state.get(key($0)) } == numbers.map { values[$0] })
    }
  }

  @Test("a key that is removed after its group was loaded stays removed", arguments: [false, true])
  func overtaken(spills: Bool) throws {
    let (_, state) = (try fill(), try open())
    miss(state)
    warm(state, Array(0..<32))
    #expect(isInGroup(2, of: state))
    state.delete(key(2))
    if spills { state.spill() } else { for _ in 0..<2 { try flush(state) } }
    #expect(state.get(key(2)) == nil)
  }

  @Test("a long value pauses the groups", arguments: [false, true])
  func long(isMember: Bool) throws {
    let state = try open()
    state.put(Bytes(repeating: 1, count: 64 << 10), for: key(1))
    state.spill()
    miss(state)
    if isMember { warm(state, Array(0..<8)) } else { _ = state.get(key(1)) }
    #expect((0..<8).allSatisfy { !isInGroup($0, of: state) })
    warm(state, Array(8..<16))
    #expect(!isInGroup(8, of: state))
    miss(state)
    warm(state, Array(8..<16))
    #expect(isInGroup(8, of: state))
  }

  @Test("a group whose keys are all in memory pauses the groups briefly")
  func needless() throws {
    let state = try open()
    for number in 0..<8 { state.put([1], for: key(number)) }
    miss(state)
    warm(state, Array(0..<8))
    for (misses, isGrouped) in [(10, false), (LookupGroup.shortPauseLength, true)] {
      for number in 0..<misses { _ = state.get([8] + key(number)) }
      warm(state, Array(8..<16))
      #expect(isInGroup(8, of: state) == isGrouped)
    }
  }

  @Test("a group that runs out of time has no wrong result", arguments: [0, 20, 50, 100, 200, 400, 800])
  func late(microseconds: UInt64) throws {
    let (values, state) = (try fill(), try open(microseconds: microseconds))
    for first in 0..<100 {
      let numbers = (0..<32).map { first + $0 * 181 }
      let found = load(numbers, from: state)
      #expect(found == nil || microseconds > 0 && found == numbers.map { values[$0] })
    }
  }

  @Test("damage anywhere in a file gives no wrong result", .long)
  func damaged() throws {
    let values = try fill()
    var failures = 0
    for name in try FileManager.default.contentsOfDirectory(atPath: path) where name.hasSuffix(".sst") {
      let file = URL(fileURLWithPath: path + "/" + name)
      let whole = try Data(contentsOf: file)
      // Filters and indexes are at the end.
      for distance in Array(stride(from: 100, to: 7_000, by: 150)) + [20_000] where distance < whole.count {
        var bytes = whole
        bytes[bytes.count - distance] ^= 1
        try bytes.write(to: file)
        guard let state = try? open() else { continue }
        for first in stride(from: 0, to: 3_000, by: 75) {
          // Some keys share a block.
          let numbers = (0..<32).map { first + $0 / 4 * 420 + $0 % 4 }
          let found = load(numbers, from: state)
          if found == nil { failures += 1 } else { try #require(found == numbers.map { values[$0] }) }
        }
      }
      try whole.write(to: file)
    }
    #expect(failures > 0)
  }
}
