import DequeModule
import RaftCore

/// An idempotency key whose command has run.
struct IdempotencyRecord: Sendable {
  let key: IdempotentCommandPrefix.Fingerprint
  let command: IdempotentCommandPrefix.Fingerprint
  /// The log time at which the command ran.
  let time: UInt64
  /// The encoded outcome; empty once it is forgotten.
  var outcome: Bytes
}

extension IdempotencyRecord: ByteCodable {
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

/// A queue of records, oldest first. They are packed into chunks, so that a record needs no allocation of its own, and a change
/// after a snapshot has begun copies only one chunk.
struct IdempotencyRecords: Sendable {
  private struct Chunk: Sendable {
    /// With these two limits, the details of a chunk have offsets of 16 bits.
    static var countMax: Int { 512 }
    static var shortBytesMax: Int { 112 }
    private static var longFlag: UInt8 { 0x80 }

    private let baseTime: UInt64
    private(set) var digests:
      [(key: IdempotentCommandPrefix.Fingerprint, command: IdempotentCommandPrefix.Fingerprint)] = []
    private var starts: [UInt16] = []
    /// For each record, two bytes for its outcome, its time since ``baseTime`` with seven bits per byte, and the rest of a short
    /// outcome. The two bytes are a sample and the length of the part that is taken from it, or a flagged position in ``long``.
    private var details: Bytes = []
    /// Outcomes that others begin like. A typed reply begins with the name of its command, which takes most of a small one.
    private var samples: [Bytes] = [[]]
    private var long: [Bytes] = []

    init(at time: UInt64) { baseTime = time }

    mutating func append(_ record: IdempotencyRecord) {
      digests.append((record.key, record.command))
      starts.append(UInt16(details.count))
      let rest = appendHead(of: record.outcome)
      var delay = record.time &- baseTime
      while delay >= 0x80 {
        details.append(UInt8(truncatingIfNeeded: delay) | 0x80)
        delay >>= 7
      }
      details.append(UInt8(delay))
      details += rest
      if digests.count == Self.countMax {
        (digests, starts, details) = (digests.trimmed, starts.trimmed, details.trimmed)
      }
    }

    /// Appends the two bytes for an outcome, and returns the part of it that they leave out.
    private mutating func appendHead(of outcome: Bytes) -> ArraySlice<UInt8> {
      guard outcome.count <= Self.shortBytesMax else {
        details += [Self.longFlag | UInt8(long.count >> 8), UInt8(truncatingIfNeeded: long.count)]
        long.append(outcome.trimmed)
        return []
      }
      var best = (sample: 0, length: 0)
      for number in samples.indices.dropFirst() {
        let sample = samples[number]
        var length = 0
        while length < min(sample.count, outcome.count), sample[length] == outcome[length] { length += 1 }
        if length > best.length { best = (number, length) }
      }
      if outcome.count - best.length > max(best.length / 2, 8), samples.count <= 8 {
        best = (samples.count, outcome.count)
        samples.append(outcome.trimmed)
      }
      details.append(UInt8(best.sample))
      details.append(UInt8(best.length))
      return outcome[best.length...]
    }

    /// Returns the time of a record, and the offset after it.
    func time(at place: Int) -> (time: UInt64, end: Int) {
      var (delay, shift, offset) = (0 as UInt64, 0 as UInt64, Int(starts[place]) + 2)
      repeat {
        delay |= UInt64(details[offset] & 0x7F) << shift
        (shift, offset) = (shift + 7, offset + 1)
      } while details[offset - 1] >= 0x80
      return (baseTime &+ delay, offset)
    }

    private func longPosition(at place: Int) -> Int? {
      let start = Int(starts[place])
      guard details[start] >= Self.longFlag else { return nil }
      return Int(details[start] - Self.longFlag) << 8 | Int(details[start + 1])
    }

    private func shortOutcome(at place: Int) -> (shared: ArraySlice<UInt8>, rest: ArraySlice<UInt8>) {
      let (start, end) = (
        Int(starts[place]), place + 1 < starts.count ? Int(starts[place + 1]) : details.count
      )
      return (samples[Int(details[start])][..<Int(details[start + 1])], details[time(at: place).end..<end])
    }

    func record(at place: Int, hasOutcome: Bool) -> IdempotencyRecord {
      var outcome: Bytes = []
      if hasOutcome, let position = longPosition(at: place) {
        outcome = long[position]
      } else if hasOutcome, case (let shared, let rest) = shortOutcome(at: place) {
        outcome.reserveCapacity(shared.count + rest.count)
        outcome += shared
        outcome += rest
      }
      return IdempotencyRecord(
        key: digests[place].key, command: digests[place].command, time: time(at: place).time, outcome: outcome
      )
    }

    /// Frees an outcome if it is long, and returns its size.
    mutating func releaseOutcome(at place: Int) -> Int {
      if let position = longPosition(at: place) { return exchange(&long[position], with: []).count }
      let (shared, rest) = shortOutcome(at: place)
      return shared.count + rest.count
    }

    var withoutOutcomes: Chunk {
      var bare = Chunk(at: baseTime)
      for place in digests.indices { bare.append(record(at: place, hasOutcome: false)) }
      return bare
    }

    var allocatedBytes: Int {
      (samples + long).reduce(0) { $0 + $1.allocatedBytes } + digests.allocatedBytes + starts.allocatedBytes
        + details.allocatedBytes + samples.allocatedBytes + long.allocatedBytes
    }
  }

  private var chunks: Deque<Chunk> = []
  /// The number of records that were removed from the first chunk.
  private var removedCount = 0
  private(set) var count = 0
  /// The number of the oldest record. Numbers name records in a stored state, and differ between nodes.
  private(set) var firstNumber: UInt64
  /// The number of the oldest records, which have no outcomes.
  private(set) var forgottenCount = 0
  /// The size of all outcomes, before they are packed.
  private(set) var outcomeBytes = 0

  init(firstNumber: UInt64 = 0) { self.firstNumber = firstNumber }

  /// The memory that the records take.
  var allocatedBytes: Int { chunks.reduce(0) { $0 + 2 * MemoryLayout<Chunk>.stride + $1.allocatedBytes } }

  private func locate(_ position: Int) -> (chunk: Int, place: Int) {
    ((removedCount + position) / Chunk.countMax, (removedCount + position) % Chunk.countMax)
  }

  func key(at position: Int) -> IdempotentCommandPrefix.Fingerprint {
    let (chunk, place) = locate(position)
    return chunks[chunk].digests[place].key
  }

  func age(at position: Int, now: UInt64) -> UInt64 {
    let (chunk, place) = locate(position)
    return now - min(now, chunks[chunk].time(at: place).time)
  }

  func record(at position: Int, hasOutcome: Bool = true) -> IdempotencyRecord {
    let (chunk, place) = locate(position)
    return chunks[chunk].record(at: place, hasOutcome: hasOutcome && position >= forgottenCount)
  }

  mutating func append(_ record: IdempotencyRecord) {
    let (chunk, place) = locate(count)
    if place == 0 { chunks.append(Chunk(at: record.time)) }
    chunks[chunk].append(record)
    if forgottenCount == count, record.outcome.isEmpty { forgottenCount += 1 }
    count += 1
    outcomeBytes += record.outcome.count
  }

  mutating func removeFirst() {
    if forgottenCount > 0 {
      forgottenCount -= 1
    } else {
      outcomeBytes -= chunks[0].releaseOutcome(at: removedCount)
    }
    (count, firstNumber, removedCount) = (count - 1, firstNumber + 1, (removedCount + 1) % Chunk.countMax)
    if removedCount == 0 { chunks.removeFirst() }
  }

  /// Forgets the outcome of the record at ``forgottenCount``.
  mutating func forgetOldestOutcome() {
    let (chunk, place) = locate(forgottenCount)
    outcomeBytes -= chunks[chunk].releaseOutcome(at: place)
    forgottenCount += 1
    if place == Chunk.countMax - 1 { chunks[chunk] = chunks[chunk].withoutOutcomes }
  }
}

extension Array {
  /// A copy without spare capacity.
  fileprivate var trimmed: Self { withUnsafeBufferPointer { Array($0) } }

  /// The size of the buffer, with its header and that of the allocator.
  var allocatedBytes: Int { capacity == 0 ? 0 : 48 + capacity * MemoryLayout<Element>.stride }
}
