extension Array {
  /// Removes all elements, and keeps their memory if it has room for at most `countMax`.
  @inlinable @inline(__always)
  package mutating func recycle(upTo countMax: Int = 64) {
    if capacity > countMax { self = [] }
    // Unlike `removeAll`, this doesn't look up the type of the elements at run time.
    while !isEmpty { removeLast() }
  }
}
