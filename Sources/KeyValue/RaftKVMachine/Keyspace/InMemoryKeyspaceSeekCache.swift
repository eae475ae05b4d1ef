import RaftStore

/// The paths to the pairs in memory that were sought last. The busiest tables each have their own.
///
/// Members have many, because commands keep coming back to the same pages and consumer groups.
struct InMemoryKeyspaceSeekCache: Sendable {
  /// A path, and the ``tag(of:)`` of its key. Counter-example to trying any path: in a large collection, nearly each is that
  /// of another page, and following it waits for the memory as long as the search does.
  private struct MemberPath {
    var tag: UInt64 = 0
    var path = OrderedTreeSearchHint()
  }

  private static var laneBits: UInt64 { 9 }
  private static let unknown = [MemberPath](repeating: MemberPath(), count: 1 << laneBits)

  private var tables = InlineArrayOfFour(repeating: OrderedTreeSearchHint())
  private var members = unknown

  /// Returns a hash of the end of a member's key; nil for the keys of other tables.
  @inline(__always)
  private static func tag(of key: BorrowedBytes) -> UInt64? {
    guard StoredTable.number(in: key) == StoredTable.members.rawValue, key.count >= 16 else { return nil }
    let end = key.littleEndian(at: key.count &- 8).byteSwapped &+ key.littleEndian(at: key.count &- 16)
    return end &* 0x9E37_79B9_7F4A_7C15
  }

  private static func lane(of tag: UInt64) -> Int { Int(truncatingIfNeeded: tag >> (64 - laneBits)) }

  subscript(key: BorrowedBytes) -> OrderedTreeSearchHint {
    @inline(__always) get {
      guard let tag = Self.tag(of: key) else { return tables[Int(StoredTable.number(in: key) % 4)] }
      let known = members[Self.lane(of: tag)]
      return known.tag == tag ? known.path : OrderedTreeSearchHint()
    }
    @inline(__always) set {
      if let tag = Self.tag(of: key) {
        members[Self.lane(of: tag)] = MemberPath(tag: tag, path: newValue)
      } else {
        tables[Int(StoredTable.number(in: key) % 4)] = newValue
      }
    }
  }
}
