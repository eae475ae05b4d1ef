import RaftCore

/// The requests that the clients of a replica sent in the last second.
public struct ClientTraffic: Hashable, Sendable {
  /// The number of writes.
  public var writes: UInt64
  /// The number of reads.
  public var reads: UInt64
  /// The 99th percentile of write latency, in microseconds; nil if there were no writes.
  public var writeMicroseconds: UInt64?
  /// The 99th percentile of read latency, in microseconds; nil if there were no reads.
  public var readMicroseconds: UInt64?

  /// Creates a summary from its four values.
  public init(writes: UInt64, reads: UInt64, writeMicroseconds: UInt64?, readMicroseconds: UInt64?) {
    (self.writes, self.reads) = (writes, reads)
    (self.writeMicroseconds, self.readMicroseconds) = (writeMicroseconds, readMicroseconds)
  }

  /// Summarizes the requests between two points in time about a second apart.
  init(from earlier: RequestDurations, to now: RequestDurations, nanoseconds: UInt64) {
    let (writes, reads) = (now.writes.since(earlier.writes), now.reads.since(earlier.reads))
    func perSecond(_ count: UInt64) -> UInt64 {
      UInt64((Double(count) * 1e9 / Double(max(nanoseconds, 1))).rounded())
    }
    self.init(
      writes: perSecond(writes.count), reads: perSecond(reads.count),
      writeMicroseconds: writes.quantile(0.99), readMicroseconds: reads.quantile(0.99))
  }
}

extension ClientTraffic: ByteCodable {
  /// Encodes the counts, then the latencies.
  public func encode(into writer: inout ByteWriter) {
    writer.write(writes)
    writer.write(reads)
    writeMicroseconds.encode(into: &writer)
    readMicroseconds.encode(into: &writer)
  }

  /// Decodes the fields in the order in which they were encoded.
  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    writes = try reader.readUInt64()
    reads = try reader.readUInt64()
    writeMicroseconds = try UInt64?(from: &reader)
    readMicroseconds = try UInt64?(from: &reader)
  }
}

/// The latencies of client requests since startup, from arrival to response.
package struct RequestDurations: Hashable, Sendable {
  package var writes = DurationHistogram()
  package var reads = DurationHistogram()

  package init() {}
}
