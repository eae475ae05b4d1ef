import RaftCore
import RaftSystem

/// The sorted keys of one node of an ``OrderedTree``, with an index for searching them.
///
/// Each key has its own block of memory, so comparing with it usually misses the processor's cache. The index
/// holds the first bytes in which the keys differ, side by side. Most searches read nothing else.
struct NodeKeys: Sendable {
  private var keys: [Bytes] = []
  /// The start of the first key, and the number of its bytes that all keys share.
  private var start = SIMD64<UInt8>()
  private var shared = 0
  /// For each key, the result of ``head(of:)``.
  private var heads: [UInt64] = []

  /// Returns the first position whose key is not less than `key`, and whether that key is equal.
  @inline(__always)
  func position(of key: Bytes) -> (position: Int, isFound: Bool) {
    var (low, high) = (0, heads.count)
    if shared > 0 {
      let order = withUnsafePointer(to: start) { memcmp($0, key, Swift.min(shared, key.count)) }
      if order < 0 { return (high, false) }
      if order > 0 || key.count < shared { return (0, false) }
    }
    let head = head(of: key)
    while low < high {
      let middle = (low + high) / 2
      var isLess = heads[middle] < head
      if heads[middle] == head {
        let order = key.count - shared < 8 ? 0 : RaftStore.compare(keys[middle], key)
        if order == 0 { return (middle, true) }
        isLess = order < 0
      }
      if isLess { low = middle + 1 } else { high = middle }
    }
    return (low, false)
  }

  /// Returns a number that sorts like the key: seven bytes after the shared prefix, then the length of the
  /// rest, up to 8. Counter-example to omitting the length: `[1]` and `[1, 0]` would be the same key.
  private func head(of key: Bytes) -> UInt64 {
    let rest = key.count - shared
    var (head, offset) = (UInt64(rest < 8 ? rest : 8), 0)
    while offset < rest, offset < 7 {
      head |= UInt64(key[shared + offset]) &<< UInt64(56 - 8 * offset)
      offset += 1
    }
    return head
  }

  /// Finds the prefix that the first and the last key share, and so all between them.
  private mutating func findPrefix() {
    shared = 0
    guard let first = keys.first, let last = keys.last else { return }
    let end = Swift.min(first.count, last.count, start.scalarCount)
    while shared < end, first[shared] == last[shared] { shared += 1 }
    withUnsafeMutablePointer(to: &start) { [shared] in _ = memcpy($0, first, shared) }
  }
}

extension NodeKeys: RandomAccessCollection, RangeReplaceableCollection {
  var startIndex: Int { 0 }
  var endIndex: Int { heads.count }
  var count: Int { heads.count }

  subscript(position: Int) -> Bytes {
    get { keys[position] }
    set { replaceSubrange(position..<position + 1, with: CollectionOfOne(newValue)) }
  }

  /// Replaces keys. The result must be sorted.
  mutating func replaceSubrange(_ range: Range<Int>, with new: some Collection<Bytes>) {
    let former = shared
    keys.replaceSubrange(range, with: new)
    if range.lowerBound == 0 || range.upperBound == heads.count { findPrefix() }
    if shared != former || new.count > 1 {
      heads = keys.map(head)
    } else {
      if !range.isEmpty { heads.removeSubrange(range) }
      if !new.isEmpty { heads.insert(head(of: keys[range.lowerBound]), at: range.lowerBound) }
    }
  }
}
