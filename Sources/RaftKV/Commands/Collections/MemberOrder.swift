import RaftCore

/// The order of members by their bytes, for commands that sort them.
enum MemberOrder {
  /// Returns the extra cost of sorting a long member, which is compared many times.
  static func units(toSort member: Bytes) -> Int { 4 * max(member.count - 64, 0) }

  /// Whether one member comes before another. It skips their common prefix eight bytes at a time, because
  /// clients can make that prefix long.
  static func precedes(_ one: Bytes, _ other: Bytes) -> Bool {
    let start = one.withUnsafeBytes { left in other.withUnsafeBytes { right in skipCommon(left, right) } }
    return one[start...].lexicographicallyPrecedes(other[start...])
  }

  private static func skipCommon(_ one: UnsafeRawBufferPointer, _ other: UnsafeRawBufferPointer) -> Int {
    var offset = 0
    while offset + 8 <= min(one.count, other.count) {
      let word = one.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
      guard word == other.loadUnaligned(fromByteOffset: offset, as: UInt64.self) else { break }
      offset += 8
    }
    return offset
  }
}
