import DequeModule
import RaftCore
import RaftStore

/// The idempotency keys of recent commands, with their outcomes. The table is replicated state, the same on every node.
/// While it is empty, it takes no byte in a snapshot or in a stored state.
///
/// Only the number and the age of keys decide whether a command runs. During a rolling upgrade, replicas may encode one
/// outcome in different ways. If its size counted, only some of them would forget a key, and run its retry.
struct IdempotencyTable: Sendable {
  /// The memory that a key counts as, besides its outcome, in bytes. It covers the spare room of both collections.
  static let recordBytes = 200
  /// The number of expired keys that one command removes, so that the first one after a pause is quick.
  private static let expiriesMax = 64
  /// The first byte of the table's keys in a stored state.
  private static let mark: UInt8 = 6

  private struct Record: ByteCodable {
    let key: IdempotentCommandPrefix.Fingerprint
    let command: IdempotentCommandPrefix.Fingerprint
    /// The log time at which the command ran.
    let time: UInt64
    /// The encoded outcome; empty once it is forgotten.
    var outcome: Bytes

    func age(at now: UInt64) -> UInt64 { now - min(now, time) }

    init(_ stamp: IdempotentCommandPrefix, time: UInt64, outcome: Bytes) {
      key = stamp.key
      command = stamp.command
      self.time = time
      // An encoder's buffer has spare capacity.
      self.outcome = outcome.withUnsafeBytes { Bytes($0) }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
      key = try IdempotentCommandPrefix.Fingerprint(from: &reader)
      command = try IdempotentCommandPrefix.Fingerprint(from: &reader)
      time = try reader.readUInt64()
      outcome = try reader.readBytes()
    }

    func encode(into writer: inout ByteWriter) {
      key.encode(into: &writer)
      command.encode(into: &writer)
      writer.write(time)
      writer.write(outcome)
    }
  }

  /// The decision about a command.
  enum Verdict: Equatable {
    case execute
    case answer(Bytes)
    case reused
    case full
  }

  /// The records, oldest first. A key that has expired and was used again may be here twice.
  private var records: Deque<Record> = []
  /// The number of the oldest record. Numbers name records in a stored state, and differ between nodes.
  private var firstNumber: UInt64 = 0
  /// The number of each key's newest record. Only accessed by key, never iterated.
  private var numbers: [IdempotentCommandPrefix.Fingerprint: UInt64] = [:]
  /// The size of all outcomes, and the number of the oldest record that may have one.
  private(set) var outcomeBytes = 0
  private var firstWithOutcome: UInt64 = 0
  /// Whether a snapshot leaves out the outcomes, as the one that replicas compare does.
  var omitsOutcomes = false

  /// The size of all keys, as they count towards the limit.
  var bytes: Int { records.count * Self.recordBytes }

  var isEmpty: Bool { records.isEmpty }

  /// Returns the use of memory at a time of the log.
  func usage(at time: UInt64, millisecondsMin: UInt64, bytesMax: Int) -> IdempotencyKeyUsage {
    var (oldCount, end) = (0, records.count)
    while oldCount < end {
      let middle = (oldCount + end) / 2
      if records[middle].age(at: time) >= millisecondsMin { oldCount = middle + 1 } else { end = middle }
    }
    return IdempotencyKeyUsage(
      count: records.count, bytes: bytes, recentBytes: bytes - oldCount * Self.recordBytes,
      outcomeBytes: outcomeBytes, bytesMax: bytesMax)
  }

  /// Decides whether to run a command, and makes room for its key.
  ///
  /// - Parameter state: The stored state, which gets the same changes.
  mutating func judge(_ stamp: IdempotentCommandPrefix, at time: UInt64, in state: MachineState?) -> Verdict {
    if let number = numbers[stamp.key], case let known = records[Int(number - firstNumber)],
      known.age(at: time) < stamp.millisecondsMax
    {
      return known.command == stamp.command ? .answer(known.outcome) : .reused
    }
    for _ in 0..<Self.expiriesMax {
      guard let oldest = records.first, oldest.age(at: time) >= stamp.millisecondsMax else { break }
      removeOldest(in: state)
    }
    while bytes >= stamp.bytesMax, let oldest = records.first {
      // A young key stays. Otherwise, a burst of requests would make the retry of an earlier one run twice.
      guard oldest.age(at: time) >= stamp.millisecondsMin else { return .full }
      removeOldest(in: state)
    }
    return .execute
  }

  /// Records the outcome of a command. Beyond the limit, the oldest outcomes are forgotten, but their keys stay.
  mutating func remember(
    _ outcome: Bytes, for stamp: IdempotentCommandPrefix, at time: UInt64, in state: MachineState?
  ) {
    append(Record(stamp, time: time, outcome: outcome), in: state)
    firstWithOutcome = max(firstWithOutcome, firstNumber)
    while outcomeBytes > stamp.bytesMax, firstWithOutcome + 1 < nextNumber {
      let place = Int(firstWithOutcome - firstNumber)
      if !records[place].outcome.isEmpty {
        outcomeBytes -= exchange(&records[place].outcome, with: []).count
        state?.setOwn(records[place].encoded(), for: Self.storedKey(firstWithOutcome))
      }
      firstWithOutcome += 1
    }
  }

  private var nextNumber: UInt64 { firstNumber + UInt64(records.count) }

  private static func storedKey(_ number: UInt64) -> Bytes { [mark] + number.encoded().reversed() }

  private mutating func append(_ record: Record, in state: MachineState?) {
    state?.setOwn(record.encoded(), for: Self.storedKey(nextNumber))
    numbers[record.key] = nextNumber
    records.append(record)
    outcomeBytes += record.outcome.count
  }

  private mutating func removeOldest(in state: MachineState?) {
    let record = records.removeFirst()
    state?.setOwn(nil, for: Self.storedKey(firstNumber))
    if numbers[record.key] == firstNumber { numbers[record.key] = nil }
    firstNumber += 1
    outcomeBytes -= record.outcome.count
  }

  // MARK: - Snapshots and stored states

  func encode(into writer: inout SnapshotWriter) {
    writer.write(UInt64(records.count))
    for var record in records {
      if omitsOutcomes { record.outcome = [] }
      writer.write(record)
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
      if isEmpty { firstNumber = key.suffix(8).reduce(0) { $0 << 8 | UInt64($1) } }
      guard firstNumber < 1 << 62, key == Self.storedKey(nextNumber),
        let record = try? Record(decoding: value)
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
