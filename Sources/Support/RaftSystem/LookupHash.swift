/// A quick hash for tables in memory. Like that of a `Dictionary`, it differs between processes, so no result or order may depend on it.
package enum LookupHash {
  /// Numbers that differ in every process, so that clients can't choose keys that collide.
  private static let secrets = (
    UInt64(truncatingIfNeeded: 1.hashValue), UInt64(truncatingIfNeeded: 2.hashValue)
  )

  /// Returns the hash of a key.
  package static func of(_ key: UnsafeRawBufferPointer) -> UInt32 {
    func fold(_ one: UInt64, _ other: UInt64) -> UInt64 {
      let product = one.multipliedFullWidth(by: other)
      return product.high ^ product.low
    }
    let (start, factor) = secrets
    var (state, offset) = (fold(start ^ UInt64(key.count), factor), 0)
    while offset + 8 < key.count {
      state = fold(state ^ key.loadUnaligned(fromByteOffset: offset, as: UInt64.self), factor)
      offset += 8
    }
    let last: UInt64 =
      key.count < 8
      ? key.reduce(0) { $0 << 8 | UInt64($1) }
      : key.loadUnaligned(fromByteOffset: key.count - 8, as: UInt64.self)
    return UInt32(truncatingIfNeeded: fold(fold(state ^ last, factor), start))
  }
}
