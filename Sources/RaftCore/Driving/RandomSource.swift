/// A seeded random number generator that produces the same sequence on every machine: SplitMix64 (Steele, Lea
/// and Flood, 2014). The core has no other source of randomness.
public struct RandomSource: RandomNumberGenerator, Hashable, Sendable {
  private var state: UInt64

  /// Starts the sequence for `seed`.
  public init(seed: UInt64) { state = seed }

  /// Returns the next number in the sequence.
  public mutating func next() -> UInt64 {
    state &+= 0x9E37_79B9_7F4A_7C15
    return Self.mix(state)
  }

  /// Mixes the bits so that each one depends on all others. Distinct inputs give distinct outputs.
  public static func mix(_ number: UInt64) -> UInt64 {
    var mixed = number
    mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
    mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
    return mixed ^ (mixed >> 31)
  }

  /// Hashes a few bytes. The result must never change, because the IDs of clusters derive from it.
  @inlinable package static func mix(_ bytes: some Sequence<UInt8>, into seed: UInt64) -> UInt64 {
    bytes.reduce(seed) { mix($0 ^ UInt64($1)) }
  }
}
