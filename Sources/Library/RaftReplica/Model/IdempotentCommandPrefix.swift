import RaftCore
import RaftDigest

/// The bytes before a command that has an idempotency key.
///
/// They include the limits of the node that proposed it. Otherwise, replicas with different options would forget a key at
/// different entries, and only some of them would run its retry.
struct IdempotentCommandPrefix: ByteCodable {
  /// The first 128 bits of a SHA-256 digest, so that keys and commands of any length take the same memory.
  struct Fingerprint: ByteCodable, Hashable {
    private let first: UInt64
    private let second: UInt64

    init(of bytes: Bytes) {
      let digest = SHA256Digest.of(bytes)
      first = digest[0..<8].reduce(0) { $0 << 8 | UInt64($1) }
      second = digest[8..<16].reduce(0) { $0 << 8 | UInt64($1) }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
      first = try reader.readUInt64()
      second = try reader.readUInt64()
    }

    func encode(into writer: inout ByteWriter) {
      writer.write(first)
      writer.write(second)
    }

    func mixed(with seed: UInt64) -> UInt64 { RandomSource.mix(RandomSource.mix(first ^ seed) ^ second) }
  }

  let key: Fingerprint
  let command: Fingerprint
  /// The age from which a key may be forgotten to make room, and the age at which it is forgotten anyway.
  let millisecondsMin: UInt64
  let millisecondsMax: UInt64
  /// The size of all keys from which a new one needs room, and that of all outcomes beyond which old ones are forgotten.
  let bytesMax: UInt64

  init(key: String, command: Bytes, retention: ClosedRange<UInt64>, bytesMax: Int) {
    self.key = Fingerprint(of: Bytes(key.utf8))
    self.command = Fingerprint(of: command)
    millisecondsMin = retention.lowerBound
    millisecondsMax = retention.upperBound
    self.bytesMax = UInt64(clamping: bytesMax)
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    key = try Fingerprint(from: &reader)
    command = try Fingerprint(from: &reader)
    millisecondsMin = try reader.readUInt64()
    millisecondsMax = try reader.readUInt64()
    bytesMax = try reader.readUInt64()
  }

  func encode(into writer: inout ByteWriter) {
    key.encode(into: &writer)
    command.encode(into: &writer)
    for number in [millisecondsMin, millisecondsMax, bytesMax] { writer.write(number) }
  }
}
