/// A running hash of everything that happens in a run. Any difference between two runs changes the hash. It's
/// the same on every machine and in every build.
package struct TraceHash: Hashable, Sendable {
  /// The hash of everything added so far.
  package private(set) var value: UInt64 = 0xCBF2_9CE4_8422_2325

  /// Creates the hash of an empty run.
  package init() {}

  /// Adds a number.
  package mutating func add(_ number: UInt64) {
    var mixed = (value ^ number) &* 0xBF58_476D_1CE4_E5B9
    mixed ^= mixed >> 31
    value = mixed &* 0x94D0_49BB_1331_11EB ^ mixed >> 29
  }
}
