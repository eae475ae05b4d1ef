import DequeModule
import RaftCore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// The changes of a ``ChangeHistory``, oldest first, with their stored keys and their contents.
///
/// They are kept in blocks. Counter-example to one ring of bytes: whenever it grows, or changes while the machine has a
/// copy, one write waits for megabytes to be copied.
struct ChangeHistoryBuffer: Sendable {
  /// A change, and the place of its stored key and its content.
  struct Item: Sendable {
    let change: ChangeHistory.Change
    let keyBytes: Int
    fileprivate let contentBytes: Int
    /// The position in the packed bytes of its block.
    fileprivate let packedPlace: Int
    /// The position in ``shared``, including what is forgotten.
    fileprivate let sharedPlace: Int

    var index: UInt64 { change.index }
    /// The size that counts towards the limit, in bytes.
    var bytes: Int { change.nameBytes + contentBytes + KeyEvent.overheadBytes }
    fileprivate var sharedCount: Int { (isPacked(keyBytes) ? 0 : 1) + (isPacked(contentBytes) ? 0 : 1) }
  }

  private struct Block {
    var items: [Item] = []
    /// The short keys and contents, one after the other.
    var packed = ByteBuffer()

    @inline(__always)
    mutating func append(_ item: consuming Item, key: BorrowedBytes, content: some ByteString) {
      items.append(item)
      packed.append(
        upTo: (isPacked(key.count) ? key.count : 0) + (isPacked(content.count) ? content.count : 0)
      ) {
        if isPacked(key.count) { $0.append(string: key) }
        if isPacked(content.count) { $0.append(string: content) }
      }
    }
  }

  /// The number of items in each block but the last.
  private static var blockItems: Int { 256 }

  private var blocks: [Block] = []
  /// The long keys and contents, which share their memory with the backend.
  private var shared: Deque<Bytes> = []
  /// The number of removed items at the start of the first block.
  private var skipped = 0
  private var forgottenShared = 0
  private(set) var count = 0
  /// The sum of all ``Item/bytes``.
  private(set) var bytes = 0

  private static func isPacked(_ count: Int) -> Bool { count <= NodeBackend.copiedBytesMax }

  // MARK: - Reading

  subscript(position: Int) -> Item {
    @inline(__always) get {
      blocks[(skipped + position) / Self.blockItems].items[(skipped + position) % Self.blockItems]
    }
  }

  /// Lends the stored key of the change at a position.
  func withKey<Result>(at position: Int, _ body: (BorrowedBytes) -> Result) -> Result {
    let item = self[position]
    guard Self.isPacked(item.keyBytes) else { return shared[item.sharedPlace - forgottenShared].lend(body) }
    return withBlock(at: position) { body($0.part(from: item.packedPlace, upTo: item.keyBytes)) }
  }

  func content(at position: Int) -> Bytes {
    let item = self[position]
    guard Self.isPacked(item.contentBytes) else {
      return shared[item.sharedPlace - forgottenShared + item.sharedCount - 1]
    }
    let start = item.packedPlace + (Self.isPacked(item.keyBytes) ? item.keyBytes : 0)
    return withBlock(at: position) { $0.part(from: start, upTo: item.contentBytes).array }
  }

  private func withBlock<Result>(at position: Int, _ body: (BorrowedBytes) -> Result) -> Result {
    blocks[(skipped + position) / Self.blockItems].packed.withMemory { body(BorrowedBytes($0)) }
  }

  // MARK: - Changing

  @inline(__always)
  mutating func append(_ change: ChangeHistory.Change, key: BorrowedBytes, content: some ByteString) {
    if (skipped + count) % Self.blockItems == 0 { addBlock() }
    let last = blocks.count - 1
    let item = Item(
      change: change, keyBytes: key.count, contentBytes: content.count,
      packedPlace: blocks[last].packed.count,
      sharedPlace: forgottenShared + shared.count)
    (count, bytes) = (count + 1, bytes + item.bytes)
    blocks[last].append(item, key: key, content: content)
    if !Self.isPacked(key.count) { shared.append(key.array) }
    if !Self.isPacked(content.count) { shared.append(content.array) }
  }

  /// Starts a block with room for changes like the previous ones.
  @inline(never)
  private mutating func addBlock() {
    var block = Block()
    if let size = blocks.last?.packed.count {
      block.items.reserveCapacity(Self.blockItems)
      block.packed = ByteBuffer(capacity: size + size / 8)
    }
    blocks.append(block)
  }

  /// Removes the oldest change, which must exist.
  mutating func removeFirst() {
    let sharedCount = self[0].sharedCount
    (count, bytes, skipped) = (count - 1, bytes - self[0].bytes, skipped + 1)
    if sharedCount > 0 { shared.removeFirst(sharedCount) }
    forgottenShared += sharedCount
    guard skipped == Self.blockItems else { return }
    blocks.removeFirst()
    skipped = 0
  }

  /// Removes the latest change, which must exist.
  mutating func removeLast() {
    let last = blocks.count - 1
    let item = blocks[last].items.removeLast()
    (count, bytes) = (count - 1, bytes - item.bytes)
    shared.removeLast(item.sharedCount)
    _ = blocks[last].packed.takeLast(blocks[last].packed.count - item.packedPlace)
    if blocks[last].items.isEmpty { blocks.removeLast() }
  }
}
