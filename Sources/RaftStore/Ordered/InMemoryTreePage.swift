import RaftCore

/// A node of an ``OrderedTree``, with value semantics. It is one allocation that is hardly larger than its pairs,
/// and moves to another when they outgrow it or leave much of it empty.
///
/// In a branch, the values are empty, and each key is the lower bound of the child after it.
///
/// `@unchecked Sendable` because the memory changes only while exactly one page refers to it, which is checked
/// first.
struct InMemoryTreePage: @unchecked Sendable {
  private var storage: ManagedBuffer<InMemoryTreePageView.Header, UInt64>
  /// The pairs. They are valid until the page changes or goes away.
  private(set) var content: InMemoryTreePageView

  var weight: Int {
    defer { keepAlive() }
    return content.header.pointee.weight
  }

  /// Keeps the memory until this call. It follows the last use of ``content`` before a page may go away.
  ///
  /// Counter-example to leaving it out: the optimizer doesn't know that `content` needs `storage`, and frees a page
  /// that moves before its pairs are copied.
  func keepAlive() { withExtendedLifetime(storage) {} }

  /// Creates an empty leaf.
  init() { self.init(prefix: UnsafeRawBufferPointer(start: nil, count: 0), capacity: 0) }

  /// Creates a branch with one child.
  init(above child: InMemoryTreePage) {
    self.init()
    replaceChildren(0..<0, with: [child])
  }

  private init(prefix: UnsafeRawBufferPointer, capacity: Int) {
    let words = (InMemoryTreePageView.prefixMax + capacity + 7) / 8
    storage = .create(minimumCapacity: words) { buffer in
      InMemoryTreePageView.Header(
        prefixCount: prefix.count, end: buffer.withUnsafeMutablePointerToElements { $0 + words })
    }
    content = storage.withUnsafeMutablePointers { header, start in
      precondition(UnsafeRawPointer(header + 1) == UnsafeRawPointer(start), "the prefix follows the header")
      BorrowedKeyOrValue(prefix).copy(to: start)
      return InMemoryTreePageView(header: header)
    }
  }

  /// Returns the capacity for a page that is growing.
  private static func capacity(for size: Int) -> Int { (size + size / 32 + 255) & ~255 }

  @inline(never)
  private mutating func move(toCapacity capacity: Int) {
    let page = InMemoryTreePage(prefix: content.prefix, capacity: capacity)
    page.content.copyAll(of: content)
    keepAlive()
    self = page
  }

  @inline(__always)
  private mutating func makeUnique() {
    if !isKnownUniquelyReferenced(&storage) { move(toCapacity: content.size + content.room) }
  }

  /// Returns a page with the keys in `range` and the children around them.
  ///
  /// - Parameters:
  ///   - prefix: A prefix of all those keys.
  ///   - extra: The size of a pair that is about to be added.
  private func page(with range: Range<Int>, prefix: UnsafeRawBufferPointer, extra: Int = 0)
    -> InMemoryTreePage
  {
    let size = range.reduce(extra) { $0 + content.size(at: $1, prefixCount: prefix.count) }
    var page = InMemoryTreePage(prefix: prefix, capacity: extra == 0 ? size : Self.capacity(for: size))
    if !content.isLeaf {
      // While a branch is being extended, it has children whose keys are still to come.
      let children = content.header.pointee.children
      let end = range.upperBound == content.count ? children.count : range.upperBound + 1
      page.replaceChildren(0..<0, with: Array(children[range.lowerBound..<end]))
    }
    page.content.append(range, of: content)
    keepAlive()
    return page
  }

  /// Returns a page with the keys in `range`, which isn't empty, and the children around them.
  func page(with range: Range<Int>) -> InMemoryTreePage {
    content.key(at: range.lowerBound).withUnsafeBytes { first in
      let shared = content.key(at: range.upperBound - 1).withUnsafeBytes(first.sharedCount)
      return page(
        with: range,
        prefix: UnsafeRawBufferPointer(rebasing: first[..<min(shared, InMemoryTreePageView.prefixMax)]))
    }
  }

  // MARK: - Pairs

  /// Adds a pair at the position where its key belongs.
  @inline(never)
  mutating func insert(_ value: BorrowedKeyOrValue, for key: BorrowedKeyOrValue, at position: Int) {
    key.withMemory { memory in
      let shared =
        content.count == 0
        ? min(key.count, InMemoryTreePageView.prefixMax) : memory.sharedCount(with: content.prefix)
      let size = InMemoryTreePageView.size(of: value, for: key, prefixCount: shared)
      if content.count == 0 || shared < content.prefix.count {
        self = page(
          with: 0..<content.count, prefix: UnsafeRawBufferPointer(rebasing: memory[..<shared]), extra: size)
      } else if size > content.room {
        move(toCapacity: Self.capacity(for: content.size + size))
      } else {
        makeUnique()
      }
    }
    content.insert(value, for: key, at: position)
  }

  /// Replaces the short value at the end of a path that was just found with one of the same length. No page changes its
  /// size or its weight.
  mutating func overwrite(
    with value: UnsafeRawBufferPointer, for key: UnsafeRawBufferPointer, along path: OrderedTreeSearchHint
  ) {
    makeUnique()
    let position = path.first ?? content.place(of: key)
    guard !content.isLeaf else { return content.overwrite(at: position, with: value) }
    content.header.pointee.children[position].overwrite(with: value, for: key, along: path.rest)
  }

  /// Replaces the value of `key`, which is at `position`.
  @inline(never)
  mutating func replace(at position: Int, with value: BorrowedKeyOrValue, for key: BorrowedKeyOrValue) {
    makeUnique()
    if !content.replace(at: position, with: value) {
      content.remove(at: position)
      insert(value, for: key, at: position)
    }
    trim()
  }

  @inline(never)
  mutating func remove(_ range: Range<Int>) {
    guard !range.isEmpty else { return }
    makeUnique()
    for position in range.reversed() { content.remove(at: position) }
    trim()
  }

  private mutating func trim() {
    if content.room > content.size / 4 + 320 { move(toCapacity: Self.capacity(for: content.size)) }
  }

  /// Adds the pairs and children of the next page. In a branch, `bound` goes between them.
  mutating func append(_ next: InMemoryTreePage, from bound: Bytes) {
    move(toCapacity: content.size + next.content.size)
    if !content.isLeaf {
      insert(BorrowedKeyOrValue([]), for: BorrowedKeyOrValue(bound), at: content.count)
      replaceChildren(content.count..<content.count, with: next.content.header.pointee.children)
    }
    var key: Bytes = []
    for position in 0..<next.content.count {
      next.content.copyKey(at: position, to: &key)
      insert(next.content.value(at: position), for: BorrowedKeyOrValue(key), at: content.count)
    }
    next.keepAlive()
  }

  // MARK: - Children

  func child(at position: Int) -> InMemoryTreePage {
    defer { keepAlive() }
    return content.header.pointee.children[position]
  }

  @inline(__always)
  mutating func changeChild<Result>(at position: Int, _ change: (inout InMemoryTreePage) -> Result) -> Result
  {
    makeUnique()
    let header = content.header
    let before = content.child(at: position).header.pointee.weight
    let result = change(&header.pointee.children[position])
    header.pointee.weight += content.child(at: position).header.pointee.weight - before
    return result
  }

  /// Replaces children. The caller makes the keys match.
  mutating func replaceChildren(_ range: Range<Int>, with pages: [InMemoryTreePage]) {
    makeUnique()
    let header = content.header
    let former = header.pointee.children[range].reduce(0) { $0 + $1.weight }
    header.pointee.weight += pages.reduce(0) { $0 + $1.weight } - former
    header.pointee.children.replaceSubrange(range, with: pages)
  }
}
