import RaftCore
import RaftStore

extension Keyspace {
  /// Returns the head of a key whose header the command has found to be paged.
  private mutating func paged(_ key: some ByteString, in namespace: Bytes) throws(CommandError) -> PagedValue
  {
    var paged: PagedValue?
    seek(namespace, key, upTo: StoredValue.headRange.count) { record, _ in
      paged = PagedValue(record: record.array)
    }
    guard let paged else { throw .wrongType }
    return paged
  }

  /// Returns the bytes in `range` of a paged value, as far as it reaches, and its length.
  @inline(never)
  mutating func readPages(_ range: Range<Int>, of key: Bytes, in namespace: Bytes) throws(CommandError) -> (
    bytes: Bytes, count: Int
  ) {
    let paged = try paged(key, in: namespace)
    let range = range.clamped(to: 0..<paged.count)
    guard !range.isEmpty else { return ([], paged.count) }
    try meter.charge(
      WorkMeter.lookupUnits + PagedValue.pages(of: range).count * WorkMeter.visitUnits + range.count)
    try meter.gather(range.count)
    return (
      PagedValue.bytes(range, after: PagedValue.prefix(of: paged.id, in: namespace), in: backend), paged.count
    )
  }

  /// Stores the head of a paged value under a key of the same namespace, or with another expiry. The pages stay.
  mutating func moveHead(
    of key: some ByteString, to target: some ByteString, expiry: UInt64?, in namespace: Bytes
  ) throws(CommandError) {
    let old = try paged(key, in: namespace)
    let new = PagedValue(old.header.kind, expiry: expiry, version: revision, id: old.id, count: old.count)
    try set(new, isUpdate: false, namespace: namespace, key: target)
  }

  // MARK: - Watches

  var moment: FormerPages.Moment { (revision, tally.keys) }

  /// Returns the record that the history keeps for a paged value. For a string, the changes of the ``moment`` follow the
  /// head (8 bytes, little-endian). No event shows the bits of a filter.
  mutating func eventRecord(ofPaged record: Bytes, in namespace: Bytes) -> Bytes {
    guard let paged = PagedValue(record: record) else { return record }
    guard paged.header.kind == .string else { return paged.value(with: []).encoded }
    formerPages.noteEvent(of: paged.id, in: namespace, at: moment)
    var record = record
    record.append(littleEndian: UInt64(moment.changes))
    return record
  }

  /// Keeps the pages of a value that is being removed, if a watch may still ask for them.
  @inline(never)
  mutating func keepPages(of old: RecordSummary?) {
    guard let id = old?.collection, old?.header?.kind == .string else { return }
    formerPages.addAll(after: history.forgottenThrough, at: moment, in: backend) { other, _ in other == id }
  }

  /// Does the same for the values of a namespace, or of all if it's nil.
  mutating func keepPages(in namespace: Bytes?) {
    formerPages.addAll(after: history.forgottenThrough, at: moment, in: backend) { namespace ?? $1 == $1 }
  }

  /// Replaces the head of a paged string in an event by its value. Returns false if that is forgotten.
  func complete(_ event: inout KeyEvent) -> Bool {
    guard case .put(let record) = event.content, let paged = PagedValue(record: record) else { return true }
    let changes: UInt64 = record.littleEndian(at: record.count - 8)
    guard
      let value = formerPages.value(
        of: paged, in: event.namespace ?? [], at: (event.index, Int(changes)), backend)
    else { return false }
    event.content = .put(record: value.encoded)
    return true
  }
}
