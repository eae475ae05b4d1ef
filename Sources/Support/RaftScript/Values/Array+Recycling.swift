extension Array {
  /// Removes all elements. A short array keeps its memory for the next run.
  @inline(__always) mutating func recycle() {
    if capacity > 64 { self = [] }
    // Unlike `removeAll`, this doesn't look up the type of the elements at run time.
    while !isEmpty { removeLast() }
  }
}
