import RaftStore

/// The paths to the pairs in memory that were sought last. The busiest tables each have their own.
///
/// Members have many, because commands keep coming back to the same pages and consumer groups.
struct InMemoryKeyspaceSeekCache: Sendable {
  private static let unknown = [OrderedTreeSearchHint](repeating: OrderedTreeSearchHint(), count: 256)

  private var tables = InlineArrayOfFour(repeating: OrderedTreeSearchHint())
  private var members = unknown

  /// Returns the position of the path to a key.
  @inline(__always)
  static func lane(of key: BorrowedBytes) -> Int {
    let table = StoredTable.number(in: key)
    guard table == StoredTable.members.rawValue, key.count >= 16 else { return Int(table % 4) }
    let end = key.littleEndian(at: key.count &- 8).byteSwapped &+ key.littleEndian(at: key.count &- 16)
    return 4 &+ Int(truncatingIfNeeded: (end &* 0x9E37_79B9_7F4A_7C15) >> 56)
  }

  subscript(lane: Int) -> OrderedTreeSearchHint {
    @inline(__always) get { lane < 4 ? tables[lane] : members[lane &- 4] }
    @inline(__always) set { if lane < 4 { tables[lane] = newValue } else { members[lane &- 4] = newValue } }
  }
}
