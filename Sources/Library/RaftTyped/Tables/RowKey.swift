import RaftCore
import RaftStore

/// The key of a row, as bytes that sort like the key. It stands for those bytes followed by endless zeros, which is
/// unambiguous because no key of a table begins with another. Most keys fit into the two words, and need no allocation.
@usableFromInline
struct RowKey: Equatable, Sendable {
  private(set) var high: UInt64 = 0
  private(set) var low: UInt64 = 0
  /// The bytes after the first 16, without trailing zeros; nil if there are none.
  private var rest: Bytes?

  /// No key is lower.
  @usableFromInline static var lowest: RowKey { RowKey() }

  init() {}

  init(_ bytes: ArraySlice<UInt8>) {
    var builder = Builder()
    bytes.withUnsafeBufferPointer { for byte in $0 { builder.append(byte) } }
    self = builder.key
  }

  /// The stored form, which has no trailing zeros.
  var bytes: Bytes {
    var writer = ByteWriter(capacity: byteCount)
    write(into: &writer)
    return writer.bytes
  }

  var byteCount: Int {
    if let rest { return 16 + rest.count }
    return low == 0 ? 8 - high.trailingZeroBitCount / 8 : 16 - low.trailingZeroBitCount / 8
  }

  func write(into writer: inout ByteWriter) {
    withUnsafeBytes(of: (high.bigEndian, low.bigEndian)) {
      writer.bytes.append(contentsOf: UnsafeRawBufferPointer(rebasing: $0[..<min(byteCount, 16)]))
    }
    if let rest { writer.writeRaw(rest) }
  }

  subscript(position: Int) -> UInt8 {
    guard position < 16 else {
      return rest.flatMap { position - 16 < $0.count ? $0[position - 16] : nil } ?? 0
    }
    return UInt8(truncatingIfNeeded: (position < 8 ? high : low) &>> UInt64(56 - position % 8 * 8))
  }

  @inline(__always)
  static func < (one: RowKey, other: RowKey) -> Bool {
    if one.high != other.high { return one.high < other.high }
    if one.low != other.low { return one.low < other.low }
    guard let longer = other.rest else { return false }
    return compare(one.rest ?? [], longer) < 0
  }

  /// Makes a key from its parts.
  struct Builder {
    private var partial = RowKey()
    private var count = 0

    @inline(__always)
    mutating func append(_ byte: UInt8) {
      defer { count += 1 }
      switch count {
      case ..<8: partial.high |= UInt64(byte) &<< UInt64(56 - 8 * count)
      case ..<16: partial.low |= UInt64(byte) &<< UInt64(120 - 8 * count)
      case 16: partial.rest = [byte]
      default: partial.rest?.append(byte)
      }
    }

    /// Appends the lowest bytes of a number, the most significant first.
    mutating func append(_ number: UInt64, size: Int) {
      if size == 8, count == 0 {
        (partial.high, count) = (number, 8)
        return
      }
      for place in (0..<size).reversed() { append(UInt8(truncatingIfNeeded: number &>> UInt64(8 * place))) }
    }

    var key: RowKey {
      guard var rest = partial.rest, rest.last == 0 else { return partial }
      while rest.last == 0 { rest.removeLast() }
      var key = partial
      key.rest = rest.isEmpty ? nil : rest
      return key
    }

    /// The lowest key above all that begin with these bytes; nil if there is none.
    var end: RowKey? {
      var bytes = (0..<count).map { partial[$0] }
      while bytes.last == .max { bytes.removeLast() }
      return bytes.popLast().map { RowKey(bytes + [$0 + 1]) }
    }
  }
}

extension RowKey {
  init(_ bytes: Bytes) { self.init(bytes[...]) }
}
