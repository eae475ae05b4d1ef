import RaftCore
import RaftTestSupport
import Testing

@testable import RaftReplica

@Suite("Many idempotency keys")
struct PackedKeyTests {
  /// The table as a plain list, with the rules of version 0.9 below level 12.
  private struct Model {
    var records: [IdempotencyRecord] = []

    mutating func judge(_ stamp: IdempotentCommandPrefix, at time: UInt64, level: UInt8)
      -> IdempotencyTable.Verdict
    {
      if let known = records.last(where: { $0.key == stamp.key }), time - known.time < stamp.millisecondsMax {
        return known.command == stamp.command ? .answer(known.outcome) : .reused
      }
      records.removeFirst(records.prefix(64).count { time - $0.time >= stamp.millisecondsMax })
      var removals = level < 12 ? Int.max : 64
      while removals > 0, records.count * (level < 12 ? 200 : 64) >= stamp.bytesMax {
        guard time - records[0].time >= stamp.millisecondsMin else { return .full }
        records.removeFirst()
        removals -= 1
      }
      return .execute
    }
  }

  private struct Bank: TypedStateMachine {
    static let commands: [any TypedCommand<Bank>.Type] = [Transfer.self, Reserve.self]
  }

  private struct Transfer: TypedCommand {
    static let name = "transfer"
    func apply(to bank: inout Bank, at context: ApplyContext) -> Int { Int(context.revision) }
  }

  private struct Reserve: TypedCommand {
    struct Ticket: Codable { var id: UInt64, seat: Int }
    static let name = "reserve"

    func apply(to bank: inout Bank, at context: ApplyContext) -> Ticket {
      Ticket(id: context.time << 16 + context.revision % 5, seat: Int(context.revision % 500))
    }
  }

  /// Returns a stamp whose key and command are numbers instead of digests.
  private func stamp(_ key: UInt64, command: UInt64 = 0, _ retention: ClosedRange<UInt64>, bytesMax: Int)
    throws
    -> IdempotentCommandPrefix
  {
    var writer = ByteWriter(capacity: 56)
    for number in [key, 0, command, 0, retention.lowerBound, retention.upperBound, UInt64(bytesMax)] {
      writer.write(number)
    }
    return try IdempotentCommandPrefix(decoding: writer.bytes)
  }

  /// Returns the same stamp with room for all outcomes.
  private func unlimited(_ stamp: IdempotentCommandPrefix) throws -> IdempotentCommandPrefix {
    try IdempotentCommandPrefix(decoding: stamp.encoded().dropLast(8) + UInt64.max.encoded())
  }

  private func snapshot(of table: IdempotencyTable) -> Bytes {
    var writer = SnapshotWriter()
    table.encode(into: &writer)
    return writer.writer.bytes
  }

  @Test("the table decides like a list, and writes the same bytes", arguments: [11, 12] as [UInt8])
  func model(level: UInt8) throws {
    var (table, model, random) = (IdempotencyTable(seed: 1), Model(), RandomSource(seed: UInt64(level)))
    var copies: [(table: IdempotencyTable, bytes: Bytes)] = []
    var (time, fullCount) = (0 as UInt64, 0)
    for step in 0..<3_000 {
      time += step == 2_500 ? 1 << 40 : step % 700 == 699 ? 200 : random.next() % 2
      let keysMax = step == 1_390 ? 300 : 500
      let next = try stamp(
        step == 1_390 ? 2_000 : random.next() % 2_000, command: random.next() % 8 / 7,
        step == 1_390 ? 1...900 : 600...900,
        bytesMax: keysMax * IdempotencyTable.recordBytes(at: level))
      let verdict = model.judge(next, at: time, level: level)
      try #require(table.judge(next, at: time, level: level, in: nil) == verdict, "step \(step)")
      if verdict == .full { fullCount += 1 }
      guard verdict == .execute else { continue }
      let size = [0, 3, 20, 20, 20, 112, 113][Int(random.next() % 7)]
      let outcome =
        Bytes(repeating: UInt8(random.next() % 12), count: size) + (size == 20 ? time.encoded() : [])
      table.remember(outcome, for: try unlimited(next), at: time, in: nil)
      model.records.append(
        IdempotencyRecord(key: next.key, command: next.command, time: time, outcome: outcome))
      guard step % 100 == 0 else { continue }
      var writer = SnapshotWriter()
      writer.write(contentsOf: model.records)
      copies.append((table, writer.writer.bytes))
    }
    #expect(fullCount > 0 && copies.count > 3)
    for copy in copies { #expect(snapshot(of: copy.table).elementsEqual(copy.bytes)) }
  }

  @Test("forgotten outcomes release their memory, and their keys stay", arguments: [100, 1_000])
  func forgetting(size: Int) throws {
    var (table, random) = (IdempotencyTable(), RandomSource(seed: 1))
    let stamps = try (0..<3_000).map { try stamp($0, 10...10, bytesMax: 10 * size) }
    for next in stamps {
      table.remember(
        random.next().encoded() + Bytes(repeating: 1, count: size - 8), for: next, at: 0, in: nil)
    }
    #expect(table.outcomeBytes == 10 * size && table.allocatedBytes < 3_000 * 100 + 512 * 112)
    let sizes = [0, 2_989, 2_990].map { position -> Int? in
      guard case .answer(let bytes) = table.judge(stamps[position], at: 1, level: 12, in: nil) else {
        return nil
      }
      return bytes.count
    }
    #expect(sizes == [0, 0, size])
  }

  /// Runs 5,000 commands a second with the default limits, and returns the bytes of memory for each key.
  private func bytesPerKey(seconds: UInt64) throws -> Int {
    var (table, machine) = (IdempotencyTable(), CodableMachine(Bank()))
    let options = ReplicaOptions()
    let retention = options.idempotencyKeyRetention
    let times = retention.lowerBound.wholeMilliseconds...retention.upperBound.wholeMilliseconds
    let start: UInt64 = 1_800_000_000_000
    let outcomes = (0..<1_000 as Range<UInt64>).map { number in
      let command = number % 2 == 0 ? AnyTypedCommand(Transfer()) : AnyTypedCommand(Reserve())
      let context = ApplyContext(revision: RandomSource.mix(number) % 1_000_000, time: start + number * 997)
      return machine.apply(.init(command), at: context).encoded()
    }
    for key in 0..<5_000 * seconds {
      let next = try stamp(key, times, bytesMax: options.idempotencyKeyBytesMax)
      guard table.judge(next, at: start + key / 5, level: 12, in: nil) == .execute else { return .max }
      table.remember(outcomes[Int(key % 1_000)], for: next, at: start + key / 5, in: nil)
    }
    let (first, end) = (try stamp(0, times, bytesMax: .max), start + 1_000 * seconds)
    #expect(table.judge(first, at: end, level: 12, in: nil) == .answer(outcomes[0]))
    let usage = table.usage(
      at: end, level: 12, millisecondsMin: times.lowerBound, bytesMax: options.idempotencyKeyBytesMax)
    #expect(usage.count == 5_000 * seconds && usage.problem == nil)
    print("\(table.count) idempotency keys with their replies take \(table.allocatedBytes) bytes")
    return (table.allocatedBytes + table.count - 1) / table.count
  }

  @Test("a key with a small reply takes at most 64 bytes")
  func memory() throws { #expect(try bytesPerKey(seconds: 6) <= 64) }

  @Test("the defaults sustain 5,000 keys a second for ten minutes", .long)
  func tenMinutes() throws { #expect(try bytesPerKey(seconds: 600) <= 64) }
}
