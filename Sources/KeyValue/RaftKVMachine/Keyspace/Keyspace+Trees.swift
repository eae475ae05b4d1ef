import RaftCore
import RaftStateMachine

import struct RaftSystem.ByteArrayBuilder

// The buckets, and the pages and overflow records of trees. Like members, they change immediately.

extension Keyspace: PageSource {
  mutating func lendIfStored(
    _ number: UInt64, of collection: StoredCollection, to read: (BorrowedBytes) -> Void
  )
    throws(CommandError) -> Bool
  {
    var size: Int?
    collection.lendStored(page: number) { key in
      backend.seek(key, upTo: Self.eagerBytesMax) { record, total in
        size = total
        if total <= Self.eagerBytesMax { read(record) }
      }
    }
    guard let size else { return false }
    try meter.charge(WorkMeter.pageUnits + size / (size > TreeRoot.pageBytesMax ? 2 : 4))
    guard size > Self.eagerBytesMax else { return true }
    try meter.makeRoom(for: size)
    collection.lendStored(page: number) { key in backend.seek(key) { record, _ in read(record) } }
    return true
  }

  mutating func noteVisits(units: Int, keptBytes: Int) throws(CommandError) {
    try meter.charge(units)
    try meter.gather(keptBytes)
    guard let query = backend.longQuery else { return }
    if query.isWanted { query.pause() } else { try meter.charge(.max) }
  }
}

extension Keyspace {
  /// Stores a new page or overflow record, and returns its number.
  mutating func addRecord(_ content: some ByteString, to collection: inout StoredCollection)
    throws(CommandError)
    -> UInt64
  {
    guard collection.tree.lastNumber < TreeRoot.numberMax else { throw .damagedCollection }
    collection.tree.lastNumber += 1
    let number = collection.tree.lastNumber
    try addRecord(content, as: number, to: &collection)
    return number
  }

  mutating func addRecord(
    _ content: some ByteString, as number: UInt64, to collection: inout StoredCollection
  )
    throws(CommandError)
  {
    try assignID(to: &collection)
    try addMember(collection.stored(page: number), content)
    _ = changedPages.insert(number, of: collection.id, at: revision, changes: tally.members)
  }

  /// Removes a bucket. If it is counted, its bytes only move to the undo log.
  mutating func removeBucket(_ page: LoadedTreePage, of collection: StoredCollection) throws(CommandError) {
    if rules.boundsPageCosts, changedPages.contains(page.number, of: collection.id, at: revision) {
      meter.release(page.bytes.count)
      tally.undoBytes &-= page.bytes.count
    }
    try removeMember(collection.stored(page: page.number))
  }

  /// Hands records that a tree no longer uses to the garbage collection, with all that are below them.
  mutating func detach(_ pages: [PageReference], from collection: StoredCollection) throws(CommandError) {
    try discard(DetachedPages(owner: collection.id, pages: pages).encoded, in: collection.namespace)
    tally.members += pages.count
  }

  /// Queues garbage that is a part of a collection.
  mutating func discard(_ mark: Bytes, in namespace: Bytes) throws(CommandError) {
    try meter.hold(WorkMeter.recordBytes + namespace.count + mark.count)
    // The mark has a number of its own, because the collection may get further ones before this one is done.
    let id = try nextCollectionID()
    discard(GarbageItem(id: id, namespace: namespace, value: mark))
  }

  /// Replaces a part of a page with the `size` bytes that `fill` writes. The copy of the root is empty afterwards.
  mutating func splice(
    _ page: inout LoadedTreePage, of collection: inout StoredCollection, _ range: Range<Int>, size: Int,
    _ fill: (inout ByteArrayBuilder) -> Void
  ) throws(CommandError) {
    try meter.charge(size + page.bytes.count / 4)
    guard page.number != 0 else {
      // While others share the root's array, changing that would copy it.
      (page.bytes, spareRoot) = ([], nil)
      defer { spareRoot = collection.tree.page }
      return collection.tree.splice(range, size: size, fill)
    }
    let isFirst = changedPages.insert(page.number, of: collection.id, at: revision, changes: tally.members)
    // A page that is counted loses the bytes that undoing keeps.
    let isCounted = tally.members > ChangedPageCounter.freeChanges && rules.boundsPageCosts
    let held = max(size, isFirst ? page.bytes.count : isCounted ? 0 : range.count)
    try meter.hold(48 + collection.namespace.count + held)
    tally.undoBytes &+= held &- size
    beginUndo()
    // While the spare array is the page's own, changing the page would copy it.
    let isSpare = page.number == spareLeaf.number
    if isSpare { spareLeaf.bytes = [] }
    defer { if isSpare { spareLeaf.bytes = page.bytes } }
    collection.lendStored(page: page.number) {
      backend.splice(&page.bytes, at: $0, range, size: size, fill)
      count(memberBytes: size - range.count, at: $0)
    }
  }

  /// Gives a page new bytes.
  mutating func rewrite(_ page: inout LoadedTreePage, of collection: inout StoredCollection, as bytes: Bytes)
    throws(CommandError)
  {
    let same = page.bytes.lend { former in bytes.lend { CommonPrefixAndSuffix(former, $0) } }
    let new = bytes[same.middle(of: bytes.count)]
    try splice(&page, of: &collection, same.middle(of: page.bytes.count), size: new.count) { $0.append(new) }
  }
}
