import RaftCore
import RaftStore

extension Keyspace {
  /// Returns the head of a key whose header the command has found to be paged.
  mutating func paged(_ key: some ByteString, in namespace: Bytes) throws(CommandError) -> PagedValueHead {
    var paged: PagedValueHead?
    seek(namespace, key, upTo: StoredValue.headRange.count) { record, _ in
      paged = PagedValueHead(record: record.array)
    }
    guard let paged else { throw .wrongType }
    return paged
  }

  /// Returns the bytes in `range` of a paged value, as far as it reaches.
  ///
  /// - Parameter isKept: Whether they count toward the memory of the command. If not, they only draw from the node's budget.
  @inline(never)
  mutating func read(_ range: Range<Int>, of paged: PagedValueHead, in namespace: Bytes, isKept: Bool = true)
    throws(CommandError)
    -> Bytes
  {
    let range = range.clamped(to: 0..<paged.count)
    guard !range.isEmpty else { return [] }
    try charge(reading: range, of: paged, in: namespace, isKept: isKept)
    return paged.bytes(range, in: namespace, backend)
  }

  /// Lends the first `length` bytes of a paged value.
  mutating func lend(
    _ paged: PagedValueHead, in namespace: Bytes, upTo length: Int, isKept: Bool = true,
    _ body: (BorrowedBytes) -> Void
  )
    throws(CommandError)
  {
    let count = min(length, paged.count)
    guard paged.hasSinglePage, count > 0 else {
      return try read(0..<count, of: paged, in: namespace, isKept: isKept).lend(body)
    }
    try charge(reading: 0..<count, of: paged, in: namespace, isKept: isKept)
    var isIntact = false
    backend.lend(paged.singlePageKey(in: namespace), upTo: paged.offset + count) { page, total in
      isIntact = total == paged.offset + paged.count
      if isIntact { body(page.part(from: paged.offset)) }
    }
    guard isIntact else { throw .damagedCollection }
  }

  /// Returns the single page of a value without copying it.
  mutating func singlePage(of paged: PagedValueHead, in namespace: Bytes) throws(CommandError) -> Bytes {
    try charge(reading: 0..<paged.count, of: paged, in: namespace)
    guard let page = backend.get(paged.singlePageKey(in: namespace)), page.count == paged.offset + paged.count
    else {
      throw .damagedCollection
    }
    return page
  }

  private mutating func charge(
    reading range: Range<Int>, of paged: PagedValueHead, in namespace: Bytes, isKept: Bool = true
  )
    throws(CommandError)
  {
    if paged.hasSinglePage { try meter.note(loaded: paged.count, at: paged.singlePageKey(in: namespace)) }
    let scanUnits = WorkMeter.lookupUnits + PagedValueHead.pages(of: range).count * WorkMeter.visitUnits
    try meter.charge((paged.hasSinglePage ? WorkMeter.pageUnits : scanUnits) + range.count)
    if isKept { return try meter.gather(range.count) }
    if range.count >= WorkMeter.drawBytes { try meter.makeRoom(for: range.count) }
  }

  /// Stores the record of a long string as a single page, and returns the head for its key; nil for any other record.
  mutating func addSinglePage(_ record: some ByteString, in namespace: Bytes) -> Bytes? {
    guard record.count > PagedValueHead.recordBytesMax, rules.worksByPages,
      let header = record.lend({ StoredValue.Header(borrowed: $0) }), header.kind == .string,
      !header.isExpired(at: time)
    else { return nil }
    let paged = PagedValueHead(
      .string, expiry: header.expiry, version: header.version, id: takeCollectionID(),
      count: record.count - header.length, offset: header.length)
    let key = paged.singlePageKey(in: namespace)
    backend.put(record, for: key, isAbsent: true)
    count(memberBytes: key.count + record.count, at: key)
    return paged.header.record(with: paged.head).array
  }

  /// Gives up the further records of a value that is removed or replaced. A single page goes at once, so that overwriting a long
  /// string needs no room for both.
  @inline(never)
  mutating func discardRecords(of old: KeyRecordMetadata, in namespace: Bytes) {
    guard let id = old.collection else { return }
    if old.header?.kind == .string {
      // A watch may still ask for the value.
      formerPages.addAll(after: history.forgottenThrough, at: moment, in: backend) { other, _ in other == id }
    }
    guard old.singlePageBytes > 0 else { return discard(GarbageItem(id: id, namespace: namespace)) }
    let key = PagedValueHead.stored(page: 0, after: PagedValueHead.prefix(of: id, in: namespace)).array
    backend.delete(key)
    count(memberBytes: -key.count - Int(old.singlePageBytes), at: key)
  }

  /// Stores the head of a paged value under a key of the same namespace, or with another expiry. The pages stay.
  mutating func moveHead(
    of key: some ByteString, to target: some ByteString, expiry: UInt64?, in namespace: Bytes
  ) throws(CommandError) {
    let old = try paged(key, in: namespace)
    let new = PagedValueHead(
      old.header.kind, expiry: expiry, version: revision, id: old.id, count: old.count, offset: old.offset)
    // A new expiry of the same key frees no pages, which undoing would have to keep.
    let isUpdate = rules.worksByPages && expiry ?? .max > time && key.lend { key in target.lend(key.equals) }
    try set(new, isUpdate: isUpdate, namespace: namespace, key: target)
  }

  // MARK: - Watches

  var moment: StringPageHistory.Moment { (revision, tally.keys) }

  /// Returns the record that the history keeps for a paged value. For a string, the changes of the ``moment`` follow the
  /// head (8 bytes, little-endian). No event shows the bits of a filter.
  mutating func eventRecord(ofPaged record: Bytes, in namespace: Bytes) -> Bytes {
    guard let paged = PagedValueHead(record: record) else { return record }
    guard paged.header.kind == .string else { return paged.value(with: []).encoded }
    formerPages.noteEvent(of: paged, in: namespace, at: moment)
    var record = record
    record.append(littleEndian: UInt64(moment.changes))
    return record
  }

  /// Keeps the pages of the values in a namespace, or of all if it's nil, if a watch may still ask for them.
  mutating func keepPages(in namespace: Bytes?) {
    formerPages.addAll(after: history.forgottenThrough, at: moment, in: backend) { namespace ?? $1 == $1 }
  }

  /// Replaces the head of a paged string in an event by its value. Returns false if that is forgotten.
  func complete(_ event: inout KeyEvent) -> Bool {
    guard case .put(let record) = event.content, let paged = PagedValueHead(record: record) else {
      return true
    }
    let changes: UInt64 = record.littleEndian(at: record.count - 8)
    guard
      let value = formerPages.value(
        of: paged, in: event.namespace ?? [], at: (event.index, Int(changes)), backend)
    else { return false }
    event.content = .put(record: value.encoded)
    return true
  }
}
