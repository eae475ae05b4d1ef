import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// A leaf or a branch as a list of rows, while it is split or merged.
struct MutableTreePage {
  /// An entry of a leaf, or a child of a branch.
  struct Row {
    /// The place of the entry, or of the child's separator, in the draft's bytes.
    var range: Range<Int>
    /// The number of entries that the row stands for.
    var count = 1
    var number: UInt64 = 0
  }

  enum End {
    case front, back
  }

  let isLeaf: Bool
  private var bytes: Bytes = []
  private(set) var rows: [Row] = []
  /// The open child of a branch.
  var open = 0

  /// Creates a branch without children.
  init() { isLeaf = false }

  init(_ page: LoadedTreePage, isLeaf: Bool) throws(CommandError) {
    (self.isLeaf, bytes) = (isLeaf, page.bytes)
    let isValid = page.bytes.lend { isLeaf ? readLeaf($0, page.count) : readBranch($0, page.count) }
    guard isValid else { throw .damagedCollection }
  }

  private mutating func readLeaf(_ page: BorrowedBytes, _ count: Int) -> Bool {
    var reader = LeafReader(bytes: page)
    rows.reserveCapacity(min(count, page.count))
    while !reader.isAtEnd {
      let start = reader.offset
      reader.skip(1)
      rows.append(Row(range: start..<reader.offset))
    }
    return rows.count == count
  }

  private mutating func readBranch(_ page: BorrowedBytes, _ count: Int) -> Bool {
    guard let branch = BranchPage(page, total: count) else { return false }
    open = branch.open
    rows.reserveCapacity(branch.count + 1)
    let prefix = page.part(branch.prefix)
    for index in 0..<branch.count {
      var separator = index == 0 ? 0..<0 : branch.separator(ofChild: index)
      if index > 0, prefix.count > 0 { separator = keep(prefix.array + page.part(separator).elements) }
      guard let ranks = branch.ranks(ofChild: index), separator.count <= LeafEntry.keyBytesMax else {
        return false
      }
      rows.append(Row(range: separator, count: ranks.count, number: branch.number(ofChild: index)))
    }
    return true
  }

  // MARK: - Sizes

  /// Each change rewrites a page, so pages are small. They grow beyond 1 KiB only to hold a useful number of long rows.
  static func isOverfull(rows: Int, bytes: Int, isLeaf: Bool) -> Bool {
    rows > (isLeaf ? 64 : 96) || bytes > 960 && rows > (isLeaf ? 16 : 32)
      || bytes > 4_096 && rows > (isLeaf ? 1 : 3)
  }

  /// A collection's only leaf may be larger, so that one read finds all of a session or a cart.
  static func isOverfullAlone(rows: Int, bytes: Int) -> Bool { rows > 512 || bytes > 6 << 10 }

  static func isUnderfull(rows: Int, bytes: Int, isLeaf: Bool) -> Bool {
    !isOverfull(rows: 3 * rows, bytes: 3 * bytes, isLeaf: isLeaf)
  }

  private func size(of part: Range<Int>) -> Int {
    guard !part.isEmpty else { return 0 }
    if isLeaf { return rows[part.upperBound - 1].range.upperBound - rows[part.lowerBound].range.lowerBound }
    let shared = prefix(of: part).count
    let fixed = BranchPage.headBytes + part.count * BranchPage.childBytes + shared
    return part.dropFirst().reduce(fixed) { $0 + rows[$1].range.count - shared }
  }

  /// The length from which a prefix saves more than it costs to restore the separators.
  private static var prefixBytesMin: Int { 24 }

  /// Returns the prefix that a branch with some rows stores only once. Otherwise, an index of URLs would have branches of a
  /// few children each, and take a sixth more memory.
  private func prefix(of part: Range<Int>) -> Range<Int> {
    guard part.count > 2 else { return 0..<0 }
    var shared = rows[part.lowerBound + 1].range
    for index in part.dropFirst(2) {
      guard shared.count >= Self.prefixBytesMin else { break }
      let count = bytes.lend { $0.part(shared).memory.sharedCount(with: $0.part(rows[index].range).memory) }
      shared = shared.prefix(count)
    }
    return shared.count >= Self.prefixBytesMin ? shared : 0..<0
  }

  func isOverfull(_ part: Range<Int>) -> Bool {
    Self.isOverfull(rows: part.count, bytes: size(of: part), isLeaf: isLeaf)
  }

  var isOverfull: Bool { isOverfull(rows.indices) }
  var isUnderfull: Bool { Self.isUnderfull(rows: rows.count, bytes: size(of: rows.indices), isLeaf: isLeaf) }

  // MARK: - Splitting and merging

  /// Divides the rows into pages.
  ///
  /// - Parameter end: The end at which the tree grows, if any. Its row starts a new page, so that the old one stays full.
  func parts(growingAt end: End?) -> [Range<Int>] {
    guard isOverfull else { return rows.isEmpty ? [] : [rows.indices] }
    switch end {
    case .front: return [0..<1] + halve(1..<rows.count)
    case .back: return halve(0..<rows.count - 1) + [rows.count - 1..<rows.count]
    case nil: return halve(rows.indices)
    }
  }

  /// Divides the rows into full pages, and one with the rest.
  var fullParts: [Range<Int>] {
    var (parts, start) = ([Range<Int>](), 0)
    while start < rows.count {
      // No page has that many rows.
      let end = (start + 1..<min(rows.count, start + 128)).partitionPoint { isOverfull(start..<$0 + 1) }
      parts.append(start..<end)
      start = end
    }
    return parts
  }

  private func halve(_ part: Range<Int>) -> [Range<Int>] {
    guard isOverfull(part) else { return [part] }
    let middle = part.lowerBound + part.count / 2
    return halve(part.lowerBound..<middle) + halve(middle..<part.upperBound)
  }

  /// Returns the separator for a page that starts with a row other than the first.
  func separator(before index: Int) -> Bytes {
    guard isLeaf else { return bytes[rows[index].range].array }
    return bytes.lend {
      var reader = LeafReader(bytes: $0, offset: rows[index - 1].range.lowerBound)
      let (previous, key) = (reader.next().key, reader.next().key)
      return key.part(upTo: key.memory.sharedCount(with: previous.memory) + 1).array
    }
  }

  /// Adds the rows of the next page, whose separator comes from their parent.
  mutating func append(_ next: MutableTreePage, separator: Bytes) {
    let (offset, seam) = (bytes.count, rows.count)
    bytes += next.bytes
    for var row in next.rows {
      row.range = row.range.lowerBound + offset..<row.range.upperBound + offset
      rows.append(row)
    }
    if !isLeaf { rows[seam].range = keep(separator) }
  }

  /// Adds encoded entries to the end of a leaf.
  mutating func append(entries: BorrowedBytes) {
    var reader = LeafReader(bytes: entries)
    while !reader.isAtEnd {
      let start = bytes.count + reader.offset
      reader.skip(1)
      rows.append(Row(range: start..<bytes.count + reader.offset))
    }
    bytes += entries.elements
  }

  /// Removes some children of a branch, as far as it has them, and returns them.
  mutating func remove(_ children: Range<Int>) -> [Row] {
    let present = children.clamped(to: rows.indices)
    defer { rows.removeSubrange(present) }
    return Array(rows[present])
  }

  /// Replaces some children with the parts of a draft, which are stored under these numbers.
  mutating func replace(
    _ children: Range<Int>, with parts: [Range<Int>], of draft: MutableTreePage, numbers: [UInt64]
  ) {
    var new: [Row] = []
    for (part, number) in zip(parts, numbers) {
      let first = children.isEmpty ? 0..<0 : rows[children.lowerBound].range
      let separator = new.isEmpty ? first : keep(draft.separator(before: part.lowerBound))
      new.append(Row(range: separator, count: part.reduce(0) { $0 + draft.rows[$1].count }, number: number))
    }
    rows.replaceSubrange(children, with: new)
  }

  private mutating func keep(_ separator: Bytes) -> Range<Int> {
    if !separator.isEmpty { bytes += separator }
    return bytes.count - separator.count..<bytes.count
  }

  /// Returns the page with some rows.
  func encoded(_ part: Range<Int>) -> Bytes {
    guard !part.isEmpty else { return [] }
    if isLeaf { return bytes[rows[part.lowerBound].range.lowerBound...].prefix(size(of: part)).array }
    let open = min(max(open, part.lowerBound), part.upperBound - 1)
    let total = part.reduce(0) { $0 + rows[$1].count }
    let shared = prefix(of: part)
    return Bytes(upTo: size(of: part)) { page in
      page.append(UInt8(part.count))
      page.append(UInt8(open - part.lowerBound))
      page.append(littleEndian: UInt32(truncatingIfNeeded: total))
      var rank = 0
      var end = shared.count
      for index in part {
        page.append(littleEndian: UInt32(truncatingIfNeeded: rank))
        rank += rows[index].count
      }
      for index in part {
        if index > part.lowerBound { end += rows[index].range.count - shared.count }
        page.append(littleEndian: rows[index].number | UInt64(end) << 48)
      }
      guard end > 0 else { return }
      bytes.lend {
        page.append(string: $0.part(shared))
        for index in part.dropFirst() {
          page.append(string: $0.part(rows[index].range).part(from: shared.count))
        }
      }
    }
  }
}
