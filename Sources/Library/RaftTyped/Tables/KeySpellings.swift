import RaftCore

/// The spellings in which a table has got keys that aren't in Unicode's composed form.
///
/// A table shows them only while it stands for a `Dictionary`. Otherwise, old and new replicas would return different
/// strings, and write different snapshots, and a downgrade would change the keys.
@usableFromInline
struct KeySpellings: Sendable {
  /// The uncomposed key for each composed one; nil if there has been none.
  private var tree: RowTree?
  private var isShown = false

  /// Records that a key has got a row in a spelling, or that it has lost its row, if that is nil.
  mutating func set(_ spelling: RowKey?, for key: RowKey) {
    guard let spelling, spelling != key else { return tree?.remove(key) ?? () }
    if tree == nil { tree = RowTree() }
    tree?.put(RowEntry(key: key, value: RowBox(spelling)))
  }

  /// Shows the spellings, or forgets them.
  mutating func settle(isDictionary: Bool) {
    isShown = isDictionary
    if !isDictionary, case .some = tree { tree = nil }
  }

  /// Returns a key as a program sees it.
  func shown(_ key: RowKey) -> RowKey {
    guard isShown, let found = tree?.find(key) ?? nil else { return key }
    return unsafeDowncast(found, to: RowBox<RowKey>.self).row
  }

  func encode(into writer: inout ByteWriter) {
    writer.write(UInt64(tree?.count ?? 0))
    var cursor = tree.map { RowTree.Cursor($0, from: .lowest) }
    while let key = cursor?.current?.key {
      writer.write(key.bytes)
      writer.write(shown(key).bytes)
      cursor?.advance()
    }
  }
}

extension KeySpellings {
  init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init()
    for _ in 0..<(try reader.readUInt64()) {
      let key = RowKey(try reader.readBytes())
      set(RowKey(try reader.readBytes()), for: key)
    }
  }
}
