import RaftCore

/// A short key with a string that doesn't expire, in their stored forms, on the stack. Most requests need nothing else,
/// and with it they allocate no memory. `PlainStringTests` compares its bytes with those of ``KeyLayout`` and
/// ``StoredValue``.
struct PlainPair: ~Copyable {
  typealias Raw = UnsafeRawBufferPointer

  /// The most that Swift allocates on the stack, in bytes.
  private static var bytesMax: Int { 1_024 }
  private static var headerBytes: Int { 11 }

  private let memory: UnsafeMutableRawBufferPointer
  private var count = 0
  /// The size of the stored key in bytes.
  private(set) var keyBytes = 0

  /// The stored key, the record, and both together.
  var key: Raw { Raw(rebasing: memory[..<keyBytes]) }
  var record: Raw { Raw(rebasing: memory[keyBytes..<count]) }
  var bytes: Raw { Raw(rebasing: memory[..<count]) }

  /// Lends a pair with the stored form of a key in a table, and room for a payload. Returns nil if they are too long, or
  /// if the namespace needs escapes.
  @inline(__always)
  static func with<Result>(
    _ table: StoredTable, _ namespace: Raw, key: Raw, payloadBytes: Int = 0,
    _ body: (inout PlainPair) -> Result
  ) -> Result? {
    guard 7 + namespace.count + key.count + headerBytes + payloadBytes <= bytesMax, !namespace.contains(0)
    else {
      return nil
    }
    return withUnsafeTemporaryAllocation(byteCount: bytesMax, alignment: 8) { memory in
      var pair = PlainPair(memory: memory)
      pair.append(KeyLayout.group.bigEndian)
      pair.append(table.rawValue)
      pair.append(raw: namespace)
      if table == .values { pair.append(UInt16(1).bigEndian) }
      pair.append(raw: key)
      pair.keyBytes = pair.count
      return body(&pair)
    }
  }

  /// Adds the record of a string.
  mutating func append(string payload: Raw, version: UInt64) {
    append(UInt8(1))
    append(StoredValue.Kind.string.rawValue)
    append(UInt8(0))
    append(version.littleEndian)
    append(raw: payload)
  }

  /// Adds the record of a number.
  mutating func append(number: UInt64) { append(number.littleEndian) }

  /// Returns the payload and the expiry in the record of a string or a JSON text, or nil for any other record.
  static func string(in record: Raw) -> (payload: Raw, expiry: UInt64?)? {
    guard record.count >= headerBytes, record[0] == 1, record[2] <= 1,
      StoredValue.Kind(rawValue: record[1])?.isString == true
    else { return nil }
    guard record[2] == 1 else { return (Raw(rebasing: record[headerBytes...]), nil) }
    guard record.count >= headerBytes + 8 else { return nil }
    let expiry = UInt64(littleEndian: record.loadUnaligned(fromByteOffset: headerBytes, as: UInt64.self))
    return (Raw(rebasing: record[(headerBytes + 8)...]), expiry)
  }

  /// Returns the number in a record of 8 bytes, or 0 for any other record.
  static func number(in record: Raw) -> UInt64 {
    record.count == 8 ? UInt64(littleEndian: record.loadUnaligned(as: UInt64.self)) : 0
  }

  @inline(__always)
  private mutating func append(_ value: some FixedWidthInteger) {
    withUnsafeBytes(of: value) { append(raw: $0) }
  }

  @inline(__always)
  private mutating func append(raw bytes: Raw) {
    precondition(bytes.count <= memory.count - count, "the pair has room for what it was made for")
    guard let target = memory.baseAddress, let source = bytes.baseAddress else { return }
    (target + count).copyMemory(from: source, byteCount: bytes.count)
    count += bytes.count
  }
}
