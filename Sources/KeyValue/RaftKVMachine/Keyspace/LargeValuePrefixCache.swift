import RaftCore
import RaftStore

/// The first bytes of the long values that this replica has recently read or written. It changes no result.
///
/// Counter-example to asking the database: it loads a value as a whole, so each TTL of a 32 MiB value takes 33 ms.
///
/// `@unchecked Sendable`: confined to the thread that uses the machine's state, like that state.
final class LargeValuePrefixCache: @unchecked Sendable {
  static var longBytes: Int { 256 << 10 }
  private static let keyBytesMax = 4 << 10
  private static let countMax = 4_096
  /// The part of a value that is kept.
  static let kept = 0..<1_024

  private var heads: [Bytes: ValuePart] = [:]

  /// Whether it may know the first `length` bytes of any value.
  func mayKnow(upTo length: Int) -> Bool { length <= Self.kept.upperBound && !heads.isEmpty }

  /// Returns a part of a value, or nil if it isn't known.
  func part(_ range: Range<Int>, of key: Bytes) -> ValuePart? {
    guard mayKnow(upTo: range.upperBound), var head = heads[key] else { return nil }
    head.bytes = Bytes(head.bytes[range])
    return head
  }

  /// Whether it would keep the head of a value.
  static func keeps(_ key: some ByteString, valueBytes: Int) -> Bool {
    valueBytes >= longBytes && key.count <= keyBytesMax
  }

  /// Notes the ``kept`` part of a long value.
  func note(_ head: ValuePart, of key: Bytes) {
    if heads.count >= Self.countMax { removeAll() }
    heads[key] = head
  }

  /// Notes the start of a value that was read, if the value is long.
  func note(read value: BorrowedBytes, of key: BorrowedBytes) {
    guard Self.keeps(key, valueBytes: value.count) else { return }
    var head = ValuePart(Self.kept, of: value.part(upTo: Self.kept.count).array)
    head.total = value.count
    note(head, of: key.array)
  }

  /// Notes the new value of a key; nil if it's removed.
  func note(written value: Bytes?, for key: Bytes) {
    if let value, Self.keeps(key, valueBytes: value.count) {
      note(ValuePart(Self.kept, of: value), of: key)
    } else if !heads.isEmpty {
      heads[key] = nil
    }
  }

  func removeAll() { heads = [:] }
}
