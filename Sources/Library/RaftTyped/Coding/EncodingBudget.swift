/// The bytes that a value may still take. Once they are exceeded, the encoder skips the rest of the value.
///
/// It counts no more than the bytes of the value, so a value that fits is never refused. It throws no error, because that would
/// pass through the program's `encode(to:)`, where a `try!` would stop every replica.
final class EncodingBudget {
  private var bytesLeft: Int

  init(bytes: Int) { bytesLeft = bytes }

  var isExceeded: Bool { bytesLeft < 0 }

  /// Counts bytes, and returns whether they fit.
  func take(_ bytes: Int) -> Bool {
    bytesLeft = max(bytesLeft - bytes, -1)
    return !isExceeded
  }

  /// Returns whether to encode a value. It counts the length of a string or a collection.
  @inline(never)
  func admits<Value>(_ value: Value) -> Bool {
    if Value.self == Int.self { return !isExceeded }
    if Value.self == String.self { return take(_identityCast(value, to: String.self).utf8.count) }
    if Value.self == Bytes.self { return take(_identityCast(value, to: Bytes.self).count) }
    // Each element takes at least a byte.
    let count = Value.self is any StreamedCollection.Type ? (value as? any Collection)?.count : nil
    return take(count ?? 0)
  }
}
