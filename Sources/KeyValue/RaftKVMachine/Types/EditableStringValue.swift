import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// Bytes that can be read and changed one by one.
package protocol EditableBytes {
  var count: Int { get }
  subscript(offset: Int) -> UInt8 { get set }
  /// Returns the number in the eight bytes from `offset` on, lowest first.
  func number(at offset: Int) -> UInt64
  /// Appends zeros until there are at least `length` bytes.
  mutating func extend(to length: Int)
}

extension Array: EditableBytes where Element == UInt8 {
  package func number(at offset: Int) -> UInt64 { littleEndian(at: offset) }
  package mutating func extend(to length: Int) {
    guard length > count else { return }
    // Growing by doubling would reserve 128 MiB to append one byte.
    if length >= WorkMeter.drawBytes { reserveCapacity(length) }
    append(zeros: length - count)
  }
}

/// A string or Bloom filter of which a command reads or changes some parts. If the value has short pages, the draft loads
/// only those that are used.
///
/// A long value gets them with its first change. One that clients only set and get therefore stays in one record.
final class EditableStringValue: EditableBytes {
  /// The header of the stored value; nil if the key is absent.
  let header: StoredValue.Header?
  private(set) var count: Int
  private let formerCount: Int
  /// The record with the value or its head, and its changed form unless there are pages. The payload begins at ``start``.
  private let record: Bytes
  private var whole: Bytes
  private let start: Int
  private let pages: StringPageWorkingSet?

  /// Reads the record of a key. An absent key has no bytes.
  init(_ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace) throws(CommandError) {
    let found = try store.record(namespace: namespace, key: key)
    var (bytes, headerBytes) = (found?.bytes ?? [], found?.header.length ?? 0)
    var paged = PagedValueHead(record: bytes)
    if let single = paged, single.hasSinglePage {
      (bytes, headerBytes, paged) = (try store.singlePage(of: single, in: namespace), single.offset, nil)
    }
    let length = paged?.count ?? bytes.count - headerBytes
    (header, record, whole, start) = (found?.header, bytes, bytes, headerBytes)
    (count, formerCount) = (length, length)
    if let paged {
      pages = StringPageWorkingSet(of: paged, in: namespace, store.backend)
    } else {
      pages = nil
    }
  }

  subscript(offset: Int) -> UInt8 {
    get { pages?[offset] ?? whole[start + offset] }
    set { if let pages { pages[offset] = newValue } else { whole[start + offset] = newValue } }
  }

  func number(at offset: Int) -> UInt64 {
    guard let pages else { return whole.number(at: start + offset) }
    return (offset..<offset + 8).reversed().reduce(0) { $0 << 8 | UInt64(pages[$1]) }
  }

  func extend(to length: Int) {
    count = max(count, length)
    if pages == nil { whole.extend(to: start + length) }
  }

  /// Overwrites the bytes from `offset` on. The value grows as needed.
  func write(_ patch: ArraySlice<UInt8>, at offset: Int) {
    extend(to: offset + patch.count)
    guard let pages else {
      return whole.replaceSubrange(start + offset..<start + offset + patch.count, with: patch)
    }
    pages.write(patch, at: offset)
  }

  /// Whether the bytes differ from the stored ones.
  var isChanged: Bool { count != formerCount || pages?.isChanged ?? (whole != record) }

  /// Returns the units for copying the value when it's changed up to `end`.
  func copyUnits(upTo end: Int) -> Int { pages == nil ? max(end, count) : 0 }

  /// Charges for the pages that were loaded since the last call. Each is loaded once, so the value's length bounds the
  /// work that precedes its charge.
  func chargeForPages(_ store: inout Keyspace) throws(CommandError) { try pages?.charge(&store) }

  /// Stores the value with its former expiry. The draft must not be used afterwards.
  func save(as kind: StoredValue.Kind, _ key: some ByteString, in namespace: Bytes, _ store: inout Keyspace)
    throws(CommandError)
  {
    let id: UInt64
    if let pages {
      id = pages.value.id
      try pages.save(count: count, &store)
    } else if formerCount > PagedValueHead.wholeBytesMax, store.rules.pagesLongValues {
      try store.chargeForUndo(namespace, key)
      id = try store.nextCollectionID()
      try addPages(after: PagedValueHead.prefix(of: id, in: namespace), &store)
    } else {
      return try store.set(kind, whole[start...], expiry: header?.expiry, namespace: namespace, key: key)
    }
    let paged = PagedValueHead(kind, expiry: header?.expiry, version: store.revision, id: id, count: count)
    try store.set(paged, isUpdate: true, namespace: namespace, key: key)
  }

  private func addPages(after prefix: Bytes, _ store: inout Keyspace) throws(CommandError) {
    for number in PagedValueHead.pages(of: 0..<count) {
      var content = whole[(start + number * PagedValueHead.pageBytes)...].prefix(PagedValueHead.pageBytes)
        .array
      content.extend(to: PagedValueHead.pageBytes)
      // The command has paid for copying the whole value, which takes about as long as adding the records.
      try store.addMember(PagedValueHead.stored(page: number, after: prefix), content, units: 0)
    }
  }
}
