import RaftCore

import struct RaftSystem.ByteBuffer

/// Adds many entries to the end of a tree, several full leaves at a time. Call ``finish(_:_:)`` before any other use of the tree.
struct TreeAppender {
  private static var portionBytes: Int { 16 << 10 }

  private var entries = ByteBuffer()
  private var count = 0

  mutating func add(
    _ key: BorrowedBytes, _ value: BorrowedBytes, to collection: inout StoredCollection,
    _ store: inout Keyspace
  ) throws(CommandError) {
    try store.meter.charge(WorkMeter.wordUnits)
    let entry = try TreeEditor.entry(key, value, in: &collection, &store)
    entries.append(upTo: entry.size, entry.write)
    count += 1
    if entries.count >= Self.portionBytes { try finish(&collection, &store) }
  }

  mutating func finish(_ collection: inout StoredCollection, _ store: inout Keyspace) throws(CommandError) {
    guard count > 0 else { return }
    try entries.borrow { [count] bytes throws(CommandError) in
      try TreeEditor.append(bytes, count: count, to: &collection, &store)
    }
    entries.removeAll(keepingUpTo: 4 * Self.portionBytes)
    count = 0
  }
}
