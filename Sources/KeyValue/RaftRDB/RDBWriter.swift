import RaftCore

/// Writes a file or a dump that Redis 7.0 and all later versions read. It uses the plain encodings, which need no
/// look at a whole collection. Redis packs small ones when it loads them.
package final class RDBWriter {
  private static let version: UInt64 = 10
  /// The number of the type ReJSON-RL, without the version in its lowest ten bits.
  static let documentType: UInt64 = 0x45E2_5238_DF91_2C00
  /// The byte that announces a string in the data of a module.
  static let moduleString: UInt8 = 5
  /// The name of the note that ``noteJSON()`` writes.
  static let jsonNote = "raftnode-json"

  /// Whether streams get the form of Redis 8.8 and Valkey 9.1. It differs from that of earlier versions for elements
  /// of 2^14 - 1, 2^21 - 1 and 2^28 - 1 bytes. No encoding of such an element suits both.
  package var isForLaterServers = false
  /// Whether a stream has had such an element.
  package internal(set) var hasDisputedLength = false

  /// Whether the current value is a stream with the type of Redis 8.8.
  package private(set) var isInWholeStream = false

  private var bytes = Bytes()
  /// The checksum of the bytes that ``output`` has received.
  private var checksum: UInt64 = 0
  private let output: ((Bytes) -> Void)?

  /// Starts the dump of one value.
  package init() { output = nil }

  /// Starts a file, which `output` receives in chunks.
  package init(file output: @escaping (Bytes) -> Void) {
    self.output = output
    bytes = Bytes("REDIS00\(Self.version)".utf8)
  }

  /// Returns the dump.
  ///
  /// - Parameter mark: A byte after the value, which Redis ignores.
  package func finishDump(mark: UInt8? = nil) -> Bytes {
    if let mark { bytes.append(mark) }
    bytes.append(Self.version, littleEndian: 2)
    return RDBDump.sealed(exchange(&bytes, with: []))
  }

  package func finishFile() {
    write(.end)
    flush()
    bytes.append(checksum, littleEndian: 8)
    flush()
  }

  private func flush() {
    guard let output else { return }
    checksum = CRC64.extend(checksum, by: bytes[...])
    output(bytes)
    bytes.removeAll(keepingCapacity: true)
  }

  // MARK: - The parts of a file

  package func write(note name: String, _ text: String) {
    write(.note)
    write(Bytes(name.utf8))
    write(Bytes(text.utf8))
  }

  /// Notes that the next key's string is the text of a JSON value. Redis skips that note, and loads the string.
  package func noteJSON() { write(note: Self.jsonNote, "") }

  package func write(library: Bytes) {
    write(.library)
    write(library)
  }

  package func select(database: Int) {
    write(.database)
    write(length: UInt64(database))
  }

  /// Starts a value. A string follows, or the length of a collection and then its members, or a stream.
  ///
  /// - Parameter key: The key in a file; nil in a dump.
  /// - Parameter isWholeStream: Whether a stream gets the type of Redis 8.8, which has released entries and producers.
  package func begin(_ kind: RDBKind, key: Bytes?, expiry: UInt64? = nil, isWholeStream: Bool = false) {
    isInWholeStream = isWholeStream
    write(expiry: expiry)
    let type: RDBType =
      switch kind {
      case .string: .string
      case .list: .list
      case .set: .set
      case .sortedSet: .sortedSet
      case .hash: .hash
      case .stream: isWholeStream ? .streamWithReleases : .streamWithCounts
      case .module: .module
      }
    bytes.append(type.rawValue)
    if let key { write(key) }
  }

  /// Writes a key with the value of a valid dump that has no mark.
  package func write(dump: Bytes, key: Bytes, expiry: UInt64?) {
    write(expiry: expiry)
    bytes += dump.prefix(1)
    write(key)
    bytes += dump.dropFirst().dropLast(10)
    if bytes.count >= 1 << 20 { flush() }
  }

  private func write(expiry: UInt64?) {
    guard let expiry else { return }
    write(.expiry)
    write(time: expiry)
  }

  // MARK: - Numbers and strings

  private func write(_ code: RDBOpcode) { bytes.append(code.rawValue) }

  package func write(length: UInt64) {
    switch length {
    case ..<0x40: bytes.append(UInt8(length))
    case ..<0x4000: bytes.append(length | 0x4000, bigEndian: 2)
    case ..<0x1_0000_0000: bytes.append(length | 0x80 << 32, bigEndian: 5)
    default:
      bytes.append(0x81)
      bytes.append(length, bigEndian: 8)
    }
  }

  package func write(_ string: Bytes) { string.withUnsafeBytes(write) }

  package func write(_ string: UnsafeRawBufferPointer) {
    write(length: UInt64(string.count))
    // Without room for the end of a dump, those few bytes would double the buffer of a long string.
    if string.count > 2 * bytes.capacity { bytes.reserveCapacity(bytes.count + string.count + 16) }
    bytes += string
    if bytes.count >= 1 << 20 { flush() }
  }

  /// Writes a JSON text as the value of a module, in the version that all of RedisJSON 2 and Redis 8 read.
  package func write(document: Bytes) {
    write(length: Self.documentType | 3)
    bytes.append(Self.moduleString)
    write(document)
    write(length: 0)
  }

  package func write(score: Double) { bytes.append(score.bitPattern, littleEndian: 8) }

  func write(time: UInt64) { bytes.append(min(time, UInt64(Int64.max)), littleEndian: 8) }

  func write(_ id: RDBStreamID) {
    write(length: id.time)
    write(length: id.number)
  }

  func write(raw id: RDBStreamID) {
    bytes.append(id.time, bigEndian: 8)
    bytes.append(id.number, bigEndian: 8)
  }
}

extension Bytes {
  /// Appends the lowest `count` bytes of a number, lowest first.
  mutating func append(_ number: UInt64, littleEndian count: Int) {
    Swift.withUnsafeBytes(of: number.littleEndian) {
      append(contentsOf: UnsafeBufferPointer(rebasing: $0.assumingMemoryBound(to: UInt8.self)[..<count]))
    }
  }

  /// Appends the lowest `count` bytes of a number, highest first.
  mutating func append(_ number: UInt64, bigEndian count: Int) {
    append(number.byteSwapped >> UInt64(64 - 8 * count), littleEndian: count)
  }
}
