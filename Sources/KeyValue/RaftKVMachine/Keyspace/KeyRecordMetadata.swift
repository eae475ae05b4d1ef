import RaftCore

/// The facts in the start of a key's record that other tables depend on.
struct KeyRecordMetadata {
  /// The header; nil if the record is invalid.
  let header: StoredValue.Header?
  /// The number of the collection or ``PagedValueHead``; nil if the value has no further records.
  private(set) var collection: UInt64?
  /// Whether the record has packed members, or the root of a tree.
  private(set) var holdsMembers = false
  /// The size of the single page of a ``PagedValueHead``; 0 if there is none.
  private(set) var singlePageBytes: UInt32 = 0
  /// The time under which the ``ExpiryIndex`` lists the key; nil if it isn't listed.
  private(set) var due: UInt64?

  /// Reads a record, of which ``StoredValue/headRange`` is enough.
  @inline(__always)
  init(_ record: BorrowedBytes) {
    header = StoredValue.Header(borrowed: record)
    guard let header else { return }
    due = header.expiry
    guard header.kind.isCollection || header.isPaged, record.count >= header.length + 8 else { return }
    if !header.isPaged,
      let head = PackedSmallCollection.head(of: record.part(from: header.length), header.kind)
    {
      holdsMembers = true
      if let time = PackedSmallCollection.fieldExpiry(inHead: head, header.kind) {
        due = min(time, header.expiry ?? .max)
      }
      return
    }
    if header.isPaged { singlePageBytes = Self.singlePageBytes(of: record) }
    holdsMembers = !header.isPaged && StoredCollection.hasTree(record.part(from: header.length))
    let id = record.littleEndian(at: header.length)
    if id != 0 || !holdsMembers { collection = id }
    guard header.kind == .hash, record.count >= header.length + 24 else { return }
    let fieldExpiry = record.littleEndian(at: header.length + 16)
    if Int64(bitPattern: fieldExpiry) > 0 { due = min(fieldExpiry, header.expiry ?? .max) }
  }

  @inline(never)
  private static func singlePageBytes(of record: BorrowedBytes) -> UInt32 {
    guard let paged = PagedValueHead(borrowed: record), paged.hasSinglePage else { return 0 }
    return UInt32(paged.offset + paged.count)
  }
}
