import RaftCore

/// An outcome whose encoding names its fields, which allows a closer comparison than that of its bytes.
package protocol FieldComparableOutcome {
  /// Returns the encoding; nil if it gives up, which it does soon after `bytesMax` bytes.
  func encoded(upTo bytesMax: Int) -> Bytes?
  /// Returns whether this replayed outcome differs by more than the order of its elements, added or removed fields, rounding,
  /// and the contents of errors.
  func differs(from recorded: Bytes) -> Bool
}

/// The rules by which a replayed outcome counts as different from the recorded one.
///
/// Outcomes have never had to encode equally in each process, or to keep their type. So any difference that the order of a `Set`
/// or a changed type could explain counts as none. Otherwise, a correct program would stop after a crash.
package enum ReplayOutcomeComparison {
  /// Compares an outcome, whose encoding is `replayed`, with the recorded one.
  package static func differs<Outcome: ByteCodable>(
    _ outcome: Outcome, as replayed: Bytes, from recorded: Bytes
  )
    -> Bool
  {
    guard replayed != recorded else { return false }
    if let outcome = outcome as? any FieldComparableOutcome { return outcome.differs(from: recorded) }
    // If this build can't read the old outcome, or writes it in another way, the encoding has changed.
    guard !mayBeEqual(recorded, replayed), let rewritten = try? Outcome(decoding: recorded).encoded() else {
      return false
    }
    return mayBeEqual(recorded, rewritten) && !mayBeEqual(rewritten, replayed)
  }

  /// The length from which an encoding may have a length or count that a field in its middle changes.
  private static var nestedBytesMin: Int { 12 }

  private static func mayBeEqual(_ one: Bytes, _ other: Bytes) -> Bool {
    let (shorter, longer) = one.count <= other.count ? (one, other) : (other, one)
    if missingCount(of: shorter, in: longer.prefix(shorter.count)) == 0 { return true }
    return (nestedBytesMin..<max(longer.count, nestedBytesMin)).contains(shorter.count)
      && missingCount(of: shorter, in: longer) <= 2
  }

  /// Returns the number of bytes that `other` lacks, in whichever order it has them.
  package static func missingCount(of bytes: some Sequence<UInt8>, in other: some Sequence<UInt8>) -> Int {
    var surplus = [Int](repeating: 0, count: 256)
    for byte in bytes { surplus[Int(byte)] += 1 }
    for byte in other { surplus[Int(byte)] -= 1 }
    return surplus.reduce(0) { $0 + max($1, 0) }
  }
}
