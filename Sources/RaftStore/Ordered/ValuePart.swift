import RaftCore

/// Part of a value, and the length of the whole value.
///
/// A value can be many megabytes long, and its first bytes answer most questions about it.
public struct ValuePart: Hashable, Sendable {
  /// The bytes of the part.
  public var bytes: Bytes
  /// The length of the whole value.
  public var total: Int

  /// Creates the part of `value` within `range`, as far as the value reaches. If that is the whole value,
  /// nothing is copied.
  public init(_ range: Range<Int>, of value: Bytes) {
    let present = range.clamped(to: 0..<value.count)
    bytes = present.count == value.count ? value : Bytes(value[present])
    total = value.count
  }

  /// Copies the bytes in `range` from a value in memory.
  init(_ range: Range<Int>, of value: UnsafeRawBufferPointer) {
    bytes =
      BorrowedKeyOrValue(UnsafeRawBufferPointer(rebasing: value[range.clamped(to: 0..<value.count)])).bytes
    total = value.count
  }
}
