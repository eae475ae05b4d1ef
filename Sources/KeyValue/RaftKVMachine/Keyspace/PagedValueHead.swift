import RaftCore
import RaftStateMachine
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The head of a long string or Bloom filter whose bytes are in pages, so that changing its key, its expiry or a part doesn't
/// rewrite the rest.
///
/// The head is the payload in the key's record: a number from the series of the collections (8 bytes), the length of the
/// value (7 bytes, both little-endian), and the ``offset``. The pages are stored and removed like the members of a collection.
/// Zeros fill the last one.
///
/// A string that was set as a whole has a single page of any length, until a part of it changes.
package struct PagedValueHead: Sendable {
  /// The size of a page. With its key, it is short enough for the stores to overwrite it in place.
  static var pageBytes: Int { 960 }
  /// The length up to which a value stays in the record of its key.
  static var wholeBytesMax: Int { 16 << 10 }
  /// The length beyond which a record gets a single page. Rewriting a shorter one costs little more than the page would.
  static var recordBytesMax: Int { 64 << 10 }
  static var headBytes: Int { 16 }

  let header: StoredValue.Header
  let id: UInt64
  /// The length of the value.
  let count: Int
  /// The position of the value in its single page; 0 if it has short pages. That page is the record that the key would have had,
  /// so that the store and the history share one array.
  let offset: Int

  var hasSinglePage: Bool { offset > 0 }

  init(_ kind: StoredValue.Kind, expiry: UInt64?, version: UInt64, id: UInt64, count: Int, offset: Int = 0) {
    var header = StoredValue.Header(kind, expiry: expiry, version: version)
    header.isPaged = true
    (self.header, self.id, self.count, self.offset) = (header, id, count, offset)
  }

  /// Reads the start of a key's record. Returns nil unless it has a valid head.
  package init?(record: Bytes) {
    guard let paged = record.lend({ PagedValueHead(borrowed: $0) }) else { return nil }
    self = paged
  }

  init?(borrowed record: BorrowedBytes) {
    guard let header = StoredValue.Header(borrowed: record), header.isPaged,
      header.kind == .string || header.kind == .bloomFilter, record.count >= header.length + Self.headBytes
    else { return nil }
    let (id, word) = (record.littleEndian(at: header.length), record.littleEndian(at: header.length + 8))
    let (count, offset) = ((word << 8) >> 8, word >> 56)
    guard id < 1 << 62, count <= 1 << 30, offset == 0 || header.kind == .string else { return nil }
    (self.header, self.id, self.count, self.offset) = (header, id, Int(count), Int(offset))
  }

  var head: Bytes {
    Bytes(upTo: Self.headBytes) {
      $0.append(littleEndian: id)
      $0.append(littleEndian: UInt64(count) | UInt64(offset) << 56)
    }
  }

  /// Returns the numbers of the pages that hold a range of bytes.
  static func pages(of range: Range<Int>) -> Range<Int> {
    range.isEmpty ? 0..<0 : range.lowerBound / pageBytes..<(range.upperBound - 1) / pageBytes + 1
  }

  /// Returns the start of the pages' stored keys.
  static func prefix(of id: UInt64, in namespace: Bytes) -> Bytes {
    StoredCollection.prefix(of: id, in: namespace) + [StoredCollection.RecordKind.members.rawValue]
  }

  /// Returns the stored key of a page, which ends with its number (4 bytes, big-endian).
  static func stored(page: Int, after prefix: Bytes) -> InlineBytes {
    InlineBytes(upTo: prefix.count + 8) {
      $0.append(string: prefix)
      $0.append(bigEndian: UInt64(page), length: 4)
    }
  }

  /// Returns the stored key of the single page.
  func singlePageKey(in namespace: Bytes) -> Bytes {
    Self.stored(page: 0, after: Self.prefix(of: id, in: namespace)).array
  }

  /// Returns the number at the end of a page's stored key.
  static func page(at stored: ArraySlice<UInt8>) -> Int { stored.suffix(4).reduce(0) { $0 << 8 | Int($1) } }

  /// Copies the part of a page that overlaps `bytes`, which are those of a value from `start` on.
  static func copy(_ content: some ByteString, ofPage page: Int, to bytes: inout Bytes, from start: Int = 0) {
    let offset = page * pageBytes - start
    let shared = (offset..<offset + min(content.count, pageBytes)).clamped(to: bytes.indices)
    guard !shared.isEmpty else { return }
    content.lend { content in
      let part = content.part(from: shared.lowerBound - offset, upTo: shared.count)
      _ = bytes.overwrite(from: shared.lowerBound) { $0.append(string: part) }
    }
  }

  /// Returns a range of the value. If a damaged snapshot lacks a page, or the read is abandoned, it has zeros.
  func bytes(_ range: Range<Int>, in namespace: Bytes, _ backend: borrowing NodeBackend) -> Bytes {
    guard hasSinglePage else {
      return Self.bytes(range, after: Self.prefix(of: id, in: namespace), in: backend)
    }
    let part = backend.part(
      range.lowerBound + offset..<range.upperBound + offset, of: singlePageKey(in: namespace))
    return part?.total == offset + count ? part?.bytes ?? [] : Bytes(repeating: 0, count: range.count)
  }

  /// Returns the value without a charge, and without copying a single page.
  func allBytes(in namespace: Bytes, _ backend: borrowing NodeBackend) -> ArraySlice<UInt8> {
    guard hasSinglePage else { return bytes(0..<count, in: namespace, backend)[...] }
    return (backend.get(singlePageKey(in: namespace)) ?? []).dropFirst(offset)
  }

  private static func bytes(_ range: Range<Int>, after prefix: Bytes, in backend: borrowing NodeBackend)
    -> Bytes
  {
    var bytes = Bytes(repeating: 0, count: range.count)
    let pages = pages(of: range)
    // In a database, starting a scan takes as long as several lookups.
    guard pages.count > 4 else {
      for page in pages {
        backend.lend(stored(page: page, after: prefix)) { content, _ in
          Self.copy(content, ofPage: page, to: &bytes, from: range.lowerBound)
        }
      }
      return bytes
    }
    let query = backend.longQuery
    let lower = stored(page: pages.lowerBound, after: prefix).array
    backend.scan(from: lower, to: stored(page: pages.upperBound, after: prefix).array) { key, content in
      Self.copy(content, ofPage: page(at: key[...]), to: &bytes, from: range.lowerBound)
      return query?.isWanted ?? true
    }
    return bytes
  }

  /// Returns the whole value, without a charge.
  func value(in namespace: Bytes, _ backend: borrowing NodeBackend) -> StoredValue {
    value(with: bytes(0..<count, in: namespace, backend))
  }

  /// Returns the whole value from the records of a snapshot. `scan` visits those whose keys start with a prefix.
  package func value(in namespace: Bytes, scan: (Bytes, (ArraySlice<UInt8>, Bytes) -> Void) throws -> Void)
    rethrows -> StoredValue
  {
    var bytes = Bytes(repeating: 0, count: hasSinglePage ? 0 : count)
    try scan(Self.prefix(of: id, in: namespace)) { rest, content in
      guard hasSinglePage else { return Self.copy(content, ofPage: Self.page(at: rest), to: &bytes) }
      bytes = content.dropFirst(offset).array
    }
    return value(with: bytes)
  }

  func value(with payload: Bytes) -> StoredValue {
    StoredValue(kind: header.kind, payload: payload, expiry: header.expiry, version: header.version)
  }
}
