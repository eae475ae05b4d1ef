import RaftCore
import RaftStore

/// The idempotency keys of recent commands, with their outcomes. The table is replicated state, the same on every node.
/// While it is empty, it takes no byte in a snapshot or in a stored state.
///
/// Only the number and the age of keys decide whether a command runs. During a rolling upgrade, replicas may encode one
/// outcome in different ways. If its size counted, only some of them would forget a key, and run its retry.
struct IdempotencyTable: Sendable {
  /// The number of keys that one command removes, so that the first one after a pause or a lower limit is quick.
  private static let removalsMax = 64
  /// The first byte of the table's keys in a stored state.
  private static let mark: UInt8 = 6

  /// The decision about a command.
  enum Verdict: Equatable {
    case execute
    case answer(Bytes)
    case reused
    case full
  }

  /// A key that has expired and was used again may be here twice.
  private var records = IdempotencyRecords()
  private var index: IdempotencyKeyIndex
  /// Whether a snapshot leaves out the outcomes, as the one that replicas compare does.
  var omitsOutcomes = false

  /// - Parameter seed: A number that clients don't know. It affects no result.
  init(seed: UInt64 = 0) { index = IdempotencyKeyIndex(seed: seed) }

  /// Returns the size that a key counts as towards the limit, in bytes.
  static func recordBytes(at level: UInt8) -> Int { level >= FeatureLevel.ofPackedKeys ? 64 : 200 }

  var count: Int { records.count }
  var isEmpty: Bool { records.count == 0 }
  /// The size of all outcomes, as they count towards the limit.
  var outcomeBytes: Int { records.outcomeBytes }
  /// The memory that the keys and their outcomes take.
  var allocatedBytes: Int { records.allocatedBytes + index.allocatedBytes }

  /// Returns the use of the limit at a time of the log.
  func usage(at time: UInt64, level: UInt8, millisecondsMin: UInt64, bytesMax: Int) -> IdempotencyKeyUsage {
    let oldCount = (0..<count).partitionPoint { records.age(at: $0, now: time) < millisecondsMin }
    let size = Self.recordBytes(at: level)
    return IdempotencyKeyUsage(
      count: count, bytes: count * size, recentBytes: (count - oldCount) * size, outcomeBytes: outcomeBytes,
      bytesMax: bytesMax)
  }

  /// Decides whether to run a command, and makes room for its key.
  ///
  /// - Parameter state: The stored state, which gets the same changes.
  mutating func judge(
    _ stamp: IdempotentCommandPrefix, at time: UInt64, level: UInt8, in state: MachineState?
  )
    -> Verdict
  {
    if let position = index.position(of: stamp.key, in: records),
      records.age(at: position, now: time) < stamp.millisecondsMax
    {
      let known = records.record(at: position)
      return known.command == stamp.command ? .answer(known.outcome) : .reused
    }
    for _ in 0..<Self.removalsMax {
      guard !isEmpty, records.age(at: 0, now: time) >= stamp.millisecondsMax else { break }
      removeOldest(in: state)
    }
    for _ in 0..<(level >= FeatureLevel.ofPackedKeys ? Self.removalsMax : count) {
      guard !isEmpty, count * Self.recordBytes(at: level) >= stamp.bytesMax else { break }
      // A young key stays. Otherwise, a burst of requests would make the retry of an earlier one run twice.
      guard records.age(at: 0, now: time) >= stamp.millisecondsMin else { return .full }
      removeOldest(in: state)
    }
    return .execute
  }

  /// Records the outcome of a command. Beyond the limit, the oldest outcomes are forgotten, but their keys stay.
  mutating func remember(
    _ outcome: Bytes, for stamp: IdempotentCommandPrefix, at time: UInt64, in state: MachineState?
  ) {
    append(IdempotencyRecord(key: stamp.key, command: stamp.command, time: time, outcome: outcome), in: state)
    for _ in 0..<Self.removalsMax + outcome.count {
      guard outcomeBytes > stamp.bytesMax, case let position = records.forgottenCount, position + 1 < count
      else { break }
      records.forgetOldestOutcome()
      state?.setOwn(records.record(at: position).encoded(), for: storedKey(at: position))
    }
  }

  private func storedKey(at position: Int) -> Bytes {
    [Self.mark] + (records.firstNumber + UInt64(position)).encoded().reversed()
  }

  private mutating func append(_ record: IdempotencyRecord, in state: MachineState?) {
    state?.setOwn(record.encoded(), for: storedKey(at: count))
    records.append(record)
    index.addNewest(of: records)
  }

  private mutating func removeOldest(in state: MachineState?) {
    state?.setOwn(nil, for: storedKey(at: 0))
    records.removeFirst()
  }

  // MARK: - Snapshots and stored states

  func encode(into writer: inout SnapshotWriter) {
    writer.write(UInt64(count))
    for position in 0..<count {
      writer.write(records.record(at: position, hasOutcome: !omitsOutcomes))
      if position % 4_096 == 0, writer.isAbandoned { return }
    }
  }

  /// Restores an empty table from a snapshot, and stores it in `state`.
  mutating func restore(from reader: inout SnapshotReader, in state: MachineState?) throws(MalformedBytes) {
    for _ in 0..<(try reader.read(UInt64.self)) { append(try reader.read(), in: state) }
  }

  /// Fills an empty table from a stored state.
  mutating func load(from state: MachineState) throws(MalformedBytes) {
    var isWhole = true
    state.scanOwn(from: [Self.mark], to: [Self.mark + 1]) { key, value in
      let number = key.suffix(8).reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
      if isEmpty { records = IdempotencyRecords(firstNumber: number) }
      guard key.count == 9, number < 1 << 62, number == records.firstNumber + UInt64(count),
        let record = try? IdempotencyRecord(decoding: value)
      else {
        isWhole = false
        return false
      }
      append(record, in: nil)
      return true
    }
    guard isWhole else { throw MalformedBytes("the record of an idempotency key is missing", offset: 0) }
  }
}
