import RaftCore
import RaftTestSupport
import Testing

@testable import RaftStore

@Suite("Long values in chunks")
struct ChunkedValueTests {
  private static let longBytes = 40_000

  private func open(_ folder: TestDirectory, mayChunk: Bool = true) throws -> MachineState {
    var options = RocksDatabase.Options(hasLog: false, cacheBytes: 1 << 20, writeBufferBytes: 1 << 20)
    options.chunkedBytesMin = Self.longBytes
    let state = MachineState(try RocksDatabase(at: folder.path + "/data", options), generation: 1)
    state.mayChunkValues = mayChunk
    return state
  }

  private func flush(_ state: MachineState) throws {
    try state.flush(state.seal())
    state.didFlush()
  }

  private func chunkBytes(of state: MachineState) throws -> Int {
    var bytes = 0
    try state.database?.scan(from: [ChunkedValue.chunkMark], to: PrefetchRecordSizeBound.key, upTo: 0) {
      _, chunk in
      bytes += chunk.total
      return true
    }
    return bytes
  }

  /// The keys are prefixes of each other, and have the bytes that the keys of chunks escape.
  private func key(_ random: inout RandomSource) -> Bytes {
    (0..<random.next() % 4).map { _ in [0, 1, 0xFF][Int(random.next() % 3)] }
  }

  private func value(_ random: inout RandomSource) -> Bytes {
    switch random.next() % 4 {
    case 0: return [UInt8(truncatingIfNeeded: random.next())]
    case 1: return ChunkedValue(count: Self.longBytes, chunkBytes: Self.longBytes / 4).stub
    default:
      let count = Self.longBytes + [-1, 0, 1, 10_000, 123_456][Int(random.next() % 5)]
      var value = Bytes(repeating: 0, count: count)
      for place in stride(from: 0, to: count, by: 997) {
        value[place] = UInt8(truncatingIfNeeded: random.next())
      }
      return value
    }
  }

  private func change(_ state: MachineState, _ model: inout [Bytes: Bytes], _ random: inout RandomSource) {
    let (first, second) = (key(&random), key(&random))
    switch random.next() % 8 {
    case 0:
      state.delete(first)
      model[first] = nil
    case 1 where compare(first, second) < 0:
      state.delete(from: first, to: second)
      model = model.filter { compare($0.key, first) < 0 || compare($0.key, second) >= 0 }
    default:
      let value = value(&random)
      state.put(value, for: first)
      model[first] = value
    }
  }

  @Test(
    "a state equals its model through flushes and restarts, and leaks no chunk", .tags(.slow),
    arguments: 1...6)
  func model(seed: UInt64) throws {
    let folder = try TestDirectory()
    var random = RandomSource(seed: seed)
    var model: [Bytes: Bytes] = [:]
    for _ in 0..<4 {
      let state = try open(folder)
      for (key, value) in model {
        let start = Int(random.next() % 60_000)
        let range = start..<start + Int(random.next() % 30_000)
        let isPartRight = state.part(range, of: key) == ValuePart(range, of: value)
        let isWholeRight = state.get(key) == value
        #expect(isPartRight && isWholeRight, "\(key)")
      }
      let (view, viewed) = (try #require(state.view()), model)
      for _ in 0..<3 {
        for _ in 0...random.next() % 16 { change(state, &model, &random) }
        try flush(state)
      }
      var (current, former) = ([Bytes: Bytes](), [Bytes: Bytes]())
      state.scan(from: [], to: nil) { current.updateValue($1, forKey: $0) == nil }
      view.scan(from: [], to: nil) { former.updateValue($1, forKey: $0) == nil }
      let areEqual = current == model && former == viewed
      #expect(areEqual && state.failure == nil && view.failure == nil)
      #expect(
        try chunkBytes(of: state) == model.values.map(\.count).filter { $0 >= Self.longBytes }.reduce(0, +))
    }
  }

  @Test("below feature level 9, the database has only the records that earlier releases know")
  func formerLayout() throws {
    let folder = try TestDirectory()
    let state = try open(folder, mayChunk: false)
    state.put(Bytes(repeating: 7, count: 300_000), for: [1])
    try flush(state)
    var sizes: [Bytes: Int] = [:]
    try state.database?.scan(from: [], to: nil, upTo: 0) { sizes.updateValue($1.total, forKey: $0) == nil }
    #expect(sizes == [[1, 1]: 300_000])
  }

  @Test("a missing chunk is reported as damage")
  func missingChunk() throws {
    let folder = try TestDirectory()
    let state = try open(folder)
    state.put(Bytes(repeating: 7, count: 300_000), for: [1])
    state.spill()
    var batch = WriteBatch()
    batch.delete(ChunkedValue.key(ofChunk: 3, after: ChunkedValue.chunkPrefix(of: [1, 1])))
    try state.database?.apply(batch)
    #expect(state.get([1]) == nil)
    #expect("\(try #require(state.failure))".contains("a chunk of a long value is missing"))
  }

  @Test("prefetching loads no chunks")
  func prefetching() throws {
    let folder = try TestDirectory()
    let state = try open(folder)
    state.put(Bytes(repeating: 7, count: 100_000), for: [1])
    state.spill()
    let cache = try #require(state.cache)
    #expect(cache.fetch(PrefetchRequest([1])).found == nil)
    let view = MachineStateView(try #require(state.database).viewForPrefetching(), below: [])
    #expect(view.get([1]) == nil)
    #expect(state.get([1])?.count == 100_000)
  }

  @Test(
    "files of an earlier release are prefetched by few threads until one scan has measured them", .realTime)
  func formerFiles() throws {
    let folder = try TestDirectory()
    do {
      let state = try open(folder, mayChunk: false)
      state.put(Bytes(repeating: 7, count: 200_000), for: [1])
      try flush(state)
    }
    do {
      let state = try open(folder)
      let database = try #require(state.database)
      #expect(database.compactor.longestRecord.bytes == 64 << 20)
      try eventually("the scan ends") { database.concurrentLoadsMax == 4 }
      state.put([1], for: [2])
      try flush(state)
    }
    #expect(try open(folder).database?.compactor.longestRecord.bytes == 256 << 10)
  }

  @Test("reading the start of a value, or replacing it, loads only its first chunk")
  func head() throws {
    let folder = try TestDirectory()
    var random = RandomSource(seed: 1)
    let value = (0..<Self.longBytes).flatMap { _ in random.next().encoded() }
    do {
      let state = try open(folder)
      state.put(value, for: [1])
      try flush(state)
    }
    let state = try open(folder)
    let reads = RocksThreadReadCounter()
    let before = reads.bytes
    #expect(state.part(0..<64, of: [1]) == ValuePart(0..<64, of: value))
    #expect(state.exchange(nil, for: [1], returning: 0..<64) == ValuePart(0..<64, of: value))
    let loaded = reads.bytes - before
    #expect(loaded > 0 && loaded < Self.longBytes / 2)
  }

  @Test("a removed value is reverted, also after a scan has merged its tombstone", arguments: [false, true])
  func reverting(scans: Bool) throws {
    let folder = try TestDirectory()
    let state = try open(folder)
    let value = Bytes(repeating: 7, count: Self.longBytes)
    for number in 0..<100 as Range<UInt8> { state.put(number == 50 ? value : [1], for: [number]) }
    state.spill()
    for number in 0..<99 as Range<UInt8> { state.delete([number]) }
    if scans { state.scan(from: [], to: nil) { _, _ in true } }
    state.revert([50])
    #expect((state.recentBytes > Self.longBytes) == scans)
    try state.flush()
    var found: [Bytes: Bytes] = [:]
    state.scan(from: [], to: nil) { found.updateValue($1, forKey: $0) == nil }
    let isRight = found == [[50]: value, [99]: [1]]
    #expect(isRight && state.failure == nil)
  }
}
