import RaftCore

// The records that hold a state machine's numbers.

extension MachineState {
  /// The ``counts`` stored last, or nil if there are none, as in a state written by an older version.
  public var storedCounts: [Int]? {
    guard let record = value(of: [], .counts), record.count % 8 == 0 else { return nil }
    var reader = ByteReader(record)
    var counts: [Int] = []
    while let number = try? reader.readUInt64() { counts.append(Int(truncatingIfNeeded: number)) }
    return counts
  }

  /// The sizes of the indexes stored last. Their record repeats the counts, so they are nil once an older version has changed them.
  package var storedIndexBytes: (all: Int, exempt: Int)? {
    guard let counts = value(of: [], .counts), let record = value(of: [1], .counts),
      record.starts(with: counts)
    else { return nil }
    var reader = ByteReader(Bytes(record.dropFirst(counts.count)))
    guard let all = try? reader.readUInt64(), let exempt = try? reader.readUInt64() else { return nil }
    return (Int(truncatingIfNeeded: all), Int(truncatingIfNeeded: exempt))
  }

  func storeCounts() {
    guard !recent.isEmpty, !counts.isEmpty else { return }
    var writer = ByteWriter(capacity: 8 * counts.count)
    for count in counts { writer.write(UInt64(truncatingIfNeeded: count)) }
    set(writer.bytes, for: [], .counts)
    guard let indexBytes else { return }
    for size in [indexBytes, exemptIndexBytes] { writer.write(UInt64(truncatingIfNeeded: size)) }
    set(writer.bytes, for: [1], .counts)
  }
}
