import RaftCore

extension Keyspace {
  /// Copies the value of a key to another key.
  ///
  /// - Returns: Whether there was anything to copy.
  mutating func copy(
    _ key: some ByteString, in namespace: Bytes, to target: some ByteString, in other: Bytes
  ) throws(CommandError) -> Bool {
    guard let value = try value(namespace: namespace, key: key) else { return false }
    guard let source = StoredCollection(value, namespace: namespace, key: key), source.id != 0,
      var copy = StoredCollection(value, namespace: other, key: target)
    else {
      try set(value, namespace: other, key: target)
      return true
    }
    (copy.id, copy.isNew) = (try nextCollectionID(), true)
    if rules.worksByPages { try copyPages(of: source, to: copy) }
    for section in rules.worksByPages ? source.sectionsWithRecords : source.sections {
      try copyRecords(in: section, of: source, to: copy)
    }
    LayoutMigrationCursor.include(copy, &self)
    try StaleScoreSweep.begin(for: copy, &self)
    try save(copy)
    return true
  }

  private mutating func copyRecords(
    in section: StoredCollection.RecordKind, of source: StoredCollection, to copy: StoredCollection
  ) throws(CommandError) {
    var (records, bytes) = ([(rest: Bytes, value: Bytes)](), 0)
    let (limit, offset) = (meter.memoryLimit, source.restOffset)
    try visitStored(section, of: source) { stored, value throws(CommandError) in
      let rest = stored[offset...]
      bytes += WorkMeter.recordBytes + rest.count + value.count
      try limit.check(bytes)
      records.append((Bytes(rest), value))
      return true
    }
    for record in records {
      try setMember(copy.stored(section, record.rest), to: record.value, isAbsent: rules.worksByPages)
    }
  }

  /// Copies the pages that are in use. A scan would also copy the ``DetachedPages``, which nobody would free.
  private mutating func copyPages(of source: StoredCollection, to copy: StoredCollection) throws(CommandError)
  {
    var (pending, seen) = ([PageReference](), Set<UInt64>())
    source.tree.page.lend {
      PageReference(number: 0, height: source.tree.height).addChildren(in: $0, to: &pending)
    }
    while let page = pending.popLast() {
      guard seen.insert(page.number).inserted, page.number <= source.tree.lastNumber else {
        throw .damagedCollection
      }
      var content: Bytes = []
      try lendRecord(page.number, of: source) { content = $0.array }
      content.lend { page.addChildren(in: $0, to: &pending) }
      try addMember(copy.stored(page: page.number), content)
    }
    var start = source.buckets.count > 0 ? 0 : StoredCollection.placesEnd
    while start < StoredCollection.placesEnd {
      let bucket = try BucketReader.bucket(BucketDepthSearch(startingAt: start), in: source, &self)
      guard bucket.span.start == start, !seen.contains(bucket.page.number) else { throw .damagedCollection }
      try bucket.page.bytes.borrow { page throws(CommandError) in
        try addMember(copy.stored(page: bucket.page.number), page)
      }
      start = bucket.span.end
    }
  }
}
