import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// Entries in the order of their IDs, which only increase. They are in a ``SortedIndexWriter``.
struct StoredStream: CollectionType {
  static var kind: StoredValue.Kind { .stream }
  private(set) var record: StoredCollection

  init(_ record: StoredCollection) { self.record = record }

  /// The state in addition to the entries.
  var state: StreamState {
    get { StreamState(record.details) }
    set {
      if record.details.isEmpty { record.details = Bytes(repeating: 0, count: StreamState.bytes) }
      _ = record.details.overwrite(from: 0, newValue.write)
    }
  }

  /// The entries by rank and by place.
  var entries: SortedIndexReader<[SortedIndexRecord]> { SortedIndexReader(record) }

  /// Returns the fields of an entry in their stored form, or nil if there is no such entry.
  func entry(_ id: StreamID, _ store: inout Keyspace) throws(CommandError) -> Bytes? {
    guard let cursor = try find(inTree: id, &store) else {
      return hasRecords ? try store.member(record.stored(.order, id.place)) : nil
    }
    var found: Bytes?
    try TreeReader.visit(from: cursor, in: record, &store) { _, value in
      found = value.array
      return false
    }
    return found
  }

  private var hasRecords: Bool { !record.hasTree || record.recordCount > 0 }

  private func find(inTree id: StreamID, _ store: inout Keyspace) throws(CommandError) -> TreeCursor? {
    guard record.hasTree else { return nil }
    let cursor = try seek(id, &store)
    return cursor.isFound ? cursor : nil
  }

  private func seek(_ id: StreamID, _ store: inout Keyspace) throws(CommandError) -> TreeCursor {
    try id.inlinePlace.borrow { place throws(CommandError) in
      try TreeReader.seek(.key(place), in: record, &store)
    }
  }

  /// Returns an entry in the format of clients, or nil if it was deleted.
  func reply(for id: StreamID, _ store: inout Keyspace) throws(CommandError) -> Reply? {
    guard let value = try entry(id, &store) else { return nil }
    return try StreamEntryCodec.reply(for: SortedIndexRecord(place: id.place, value: value), &store.meter)
  }

  /// Visits the place and the fields of each entry from an ID on, until `visit` returns false.
  ///
  /// - Returns: Whether there are earlier entries; nil if that isn't known.
  func visitEntries(from id: StreamID, _ store: inout Keyspace, _ visit: TreeReader.Visitor)
    throws(CommandError) -> Bool?
  {
    guard !hasRecords else {
      try store.lendItems(.order, of: record, from: id.place, visit)
      return nil
    }
    let start = try seek(id, &store)
    let hasEarlier = start.rank > 0
    try TreeReader.visit(from: start, in: record, &store, visit)
    return hasEarlier
  }

  /// Adds an entry whose ID is higher than all others.
  mutating func append(_ entry: some ByteString, as id: StreamID, _ store: inout Keyspace)
    throws(CommandError)
  {
    var state = state
    (state.last, state.added) = (id, state.added &+ 1)
    self.state = state
    try restore(entry, as: id, &store)
  }

  /// Adds an entry after all others. The ``state`` already includes it.
  mutating func restore(_ entry: some ByteString, as id: StreamID, _ store: inout Keyspace)
    throws(CommandError)
  {
    record.count += 1
    try SortedIndexWriter.add(entry, at: id.inlinePlace, isLast: true, to: &record, &store)
  }

  /// Removes the oldest entries.
  mutating func removeFirst(_ count: Int, _ store: inout Keyspace) throws(CommandError) {
    if record.hasTree, count <= record.tree.count {
      return try TreeEditor.remove(0..<count, from: &record, &store)
    }
    let places = try entries.records(ranked: 0..<count, &store).map(\.place)
    record.count -= places.count
    try SortedIndexWriter.remove(at: places, from: &record, &store)
  }

  /// Removes an entry, and returns whether it existed.
  mutating func remove(_ id: StreamID, _ store: inout Keyspace) throws(CommandError) -> Bool {
    if var cursor = try find(inTree: id, &store) {
      try TreeEditor.remove(1, at: &cursor, from: &record, &store)
    } else {
      guard hasRecords, try store.hasMember(record.stored(.order, id.place)) else { return false }
      record.count -= 1
      try SortedIndexWriter.remove(at: [id.place], from: &record, &store)
    }
    if id > state.deleted { state.deleted = id }
    return true
  }

  /// Sets the ID after which new entries follow. No entry may have a higher one.
  mutating func setLast(_ id: StreamID, _ store: inout Keyspace) throws(CommandError) {
    if id < state.last { try LegacyRankIndex.extendLastBlock(to: id.place, in: record, &store) }
    state.last = id
  }
}
