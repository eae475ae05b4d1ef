import RaftCore
import RaftSystem

extension OrderedTree {
  /// The average room for a key in ``warm(_:_:)``, in bytes.
  private static var warmedKeyBytes: Int { 64 }
  /// The size in bytes below which a tree stays in the processor's cache anyway.
  private static var cachedBytes: Int { 4 << 20 }

  /// Brings the pairs of some keys into the processor's cache. A lookup in a large tree waits for the memory twice: for
  /// the slots of its leaf, and for its record. Here, all keys share these two waits.
  ///
  /// - Parameter write: Writes the key with a number, if it fits.
  func warm(_ numbers: Range<Int>, _ write: (Int, inout ByteArrayBuilder) -> Void) {
    precondition(numbers.count <= MemoryBackend.warmedMax, "there is room for all keys")
    guard bytes >= Self.cachedBytes else { return }
    defer { root.keepAlive() }
    // Asking a page whether it's a leaf would already wait for it.
    var (first, depth) = (root.content, 0)
    while !first.isLeaf { (first, depth) = (first.child(at: 0), depth + 1) }
    typealias Search = (key: UnsafeRawBufferPointer, leaf: InMemoryTreePageView)
    withUnsafeTemporaryAllocation(byteCount: MemoryBackend.warmedMax * Self.warmedKeyBytes, alignment: 1) {
      keys in
      withUnsafeTemporaryAllocation(of: Search.self, capacity: MemoryBackend.warmedMax) { searches in
        var start = 0
        for (place, number) in numbers.enumerated() {
          let end = ByteArrayBuilder.fill(keys, from: start) { write(number, &$0) }
          var search: Search = (UnsafeRawBufferPointer(rebasing: keys[start..<end]), root.content)
          for _ in 0..<depth {
            search.leaf = search.leaf.child(at: search.leaf.childPosition(of: search.key))
          }
          SystemAllocator.prefetch(search.leaf.header, bytes: 640)
          searches.initializeElement(at: place, to: search)
          start = end
        }
        for (key, leaf) in searches[..<numbers.count] { leaf.prefetchRecord(of: key) }
      }
    }
  }
}
