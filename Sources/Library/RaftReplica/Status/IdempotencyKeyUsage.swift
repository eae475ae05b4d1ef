/// The memory of the idempotency keys that a cluster remembers. See <doc:CommandsAndRetries#How-long-keys-are-kept>.
public struct IdempotencyKeyUsage: Hashable, Sendable {
  /// The number of keys.
  public let count: Int
  /// The size of all keys in bytes. It may stay at the limit, because new keys replace old ones.
  public let bytes: Int
  /// The size of the keys that are younger than the lower bound of ``ReplicaOptions/idempotencyKeyRetention``. Once it reaches the
  /// limit, commands with new keys are rejected.
  public let recentBytes: Int
  /// The size of the remembered outcomes in bytes. Beyond the limit, the oldest are forgotten.
  public let outcomeBytes: Int
  /// The limit: this replica's ``ReplicaOptions/idempotencyKeyBytesMax``.
  public let bytesMax: Int

  /// The warning from four fifths of the limit on. It names no node, because all members have the same keys.
  var problem: Problem? {
    guard recentBytes >= bytesMax - bytesMax / 5 else { return nil }
    let effect = recentBytes < bytesMax ? "At 100%, commands" : "Commands"
    return Problem(
      .idempotencyKeysAlmostFull, at: nil,
      "Idempotency keys that are too recent to be forgotten take \(min(recentBytes * 100 / bytesMax, 100))% of their memory. "
        + "\(effect) with new keys are rejected.",
      advice:
        "On all replicas, raise idempotencyKeyBytesMax, or shorten the lower bound of idempotencyKeyRetention."
    )
  }
}
