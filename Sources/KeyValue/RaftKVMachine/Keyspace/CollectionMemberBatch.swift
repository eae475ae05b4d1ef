import RaftCore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// Many members with their values or scores, for a command that sorts, joins, stores or removes them together. They share one
/// array, so sorting them counts no references.
struct CollectionMemberBatch {
  private struct Row {
    let place: UInt64
    /// The offset of the key, which has the hash and the member. The value follows it.
    var start: Int
    let keyBytes: Int32
    /// If the member has a score instead, the negative number of times that it was added.
    var valueBytes: Int32
    var score: Double

    func key(in bytes: BorrowedBytes) -> BorrowedBytes { bytes.part(from: start, upTo: Int(keyBytes)) }
    func member(in bytes: BorrowedBytes) -> BorrowedBytes {
      key(in: bytes).part(from: StoredCollection.hashBytes)
    }
  }

  private var bytes = ByteBuffer()
  private var rows: [Row] = []
  /// Whether the tree of a hash or a set takes each member.
  private(set) var fitsTree = true

  var count: Int { rows.count }
  /// The length of all keys and values.
  var size: Int { bytes.count }

  /// Returns the charge for sorting the members. A hash or a score nearly always decides, and the charge for reading a long
  /// member covers comparing the rest.
  func sortingUnits(by rules: Rules) -> Int {
    4 * (count * WorkMeter.wordUnits + (rules.boundsPageCosts ? min(size, 64 * count) : size))
  }

  func place(at row: Int) -> UInt64 { rows[row].place }

  mutating func add(_ member: some ByteString, value: some ByteString = BorrowedBytes.empty) {
    add(member, valueBytes: value.count, score: 0)
    if value.count > 0 { bytes.append(upTo: value.count) { $0.append(string: value) } }
  }

  mutating func add(_ member: some ByteString, score: Double, times: Int = 1) {
    add(member, valueBytes: -times, score: score)
  }

  private mutating func add(_ member: some ByteString, valueBytes: Int, score: Double) {
    let (place, keyBytes) = (
      member.lend(StoredCollection.place(of:)), StoredCollection.hashBytes + member.count
    )
    rows.append(
      Row(
        place: place, start: size, keyBytes: Int32(clamping: keyBytes),
        valueBytes: Int32(clamping: valueBytes),
        score: score))
    if !CollectionMemberMap.fitsTree(keyBytes: keyBytes, valueBytes: valueBytes) { fitsTree = false }
    bytes.append(upTo: keyBytes) {
      $0.append(bigEndian: place, length: StoredCollection.hashBytes)
      $0.append(string: member)
    }
  }

  // MARK: - Reading

  /// Lends the keys and values of some rows, in the form that their records would have.
  func visit(
    _ range: Range<Int>,
    _ body: (_ row: Int, _ key: BorrowedBytes, _ value: BorrowedBytes) throws(CommandError) -> Void
  ) throws(CommandError) {
    try bytes.borrow { bytes throws(CommandError) in
      for index in range {
        let (row, key) = (rows[index], rows[index].key(in: bytes))
        guard row.valueBytes < 0 else {
          try body(index, key, bytes.part(from: row.start + key.count, upTo: Int(row.valueBytes)))
          continue
        }
        try BorrowedBytes.borrow(upTo: 8, { $0.append(littleEndian: row.score.bitPattern) }) {
          score throws(CommandError) in try body(index, key, score)
        }
      }
    }
  }

  func visitScores(_ body: (_ member: BorrowedBytes, _ score: Double) throws(CommandError) -> Void)
    throws(CommandError)
  {
    try bytes.borrow { bytes throws(CommandError) in
      for row in rows { try body(row.member(in: bytes), row.score) }
    }
  }

  var scoredMembers: [ScoredMember] {
    bytes.withMemory { memory in
      rows.map { ScoredMember($0.member(in: BorrowedBytes(memory)).array, $0.score) }
    }
  }

  // MARK: - Sorting

  /// Sorts the members as a sorted set does.
  mutating func sortByScore() {
    var rows = exchange(&rows, with: [])
    bytes.withMemory { memory in
      let bytes = BorrowedBytes(memory)
      rows.sort {
        $0.score == $1.score
          ? $0.member(in: bytes).order(against: $1.member(in: bytes)) < 0 : $0.score < $1.score
      }
    }
    self.rows = rows
  }

  /// Sorts the members by their hashes. Of a member that was added again, only the last row stays.
  mutating func sortByHash() { reduceByMember { $0.last } }

  /// Sorts the members by their hashes, and combines the scores of each in the order of their addition.
  ///
  /// - Parameter times: How often a member must have been added to stay; nil for any number.
  mutating func joinScores(by join: (Double, Double) -> Double, keepingAdded times: Int?) {
    reduceByMember { same in
      guard var joined = same.first else { return nil }
      for row in same.dropFirst() {
        (joined.score, joined.valueBytes) = (
          join(joined.score, row.score), joined.valueBytes &+ row.valueBytes
        )
      }
      return times == nil || times == -Int(joined.valueBytes) ? joined : nil
    }
  }

  /// Frees the bytes of the members with scores that have gone.
  mutating func compact() {
    var kept = ByteBuffer(capacity: rows.reduce(0) { $0 + Int($1.keyBytes) })
    exchange(&bytes, with: ByteBuffer()).withMemory { memory in
      for index in rows.indices {
        let key = rows[index].key(in: BorrowedBytes(memory))
        rows[index].start = kept.count
        kept.append(upTo: key.count) { $0.append(string: key) }
      }
    }
    bytes = kept
  }

  /// Sorts rows by their places, members and starts. Hashes are even, so it first deals the rows out by one byte of them,
  /// whose lowest bit is `shift`. That needs no comparisons, whose outcomes the processor can't foresee.
  private static func sort(
    _ rows: UnsafeMutableBufferPointer<Row>, byPlaceAbove shift: Int, _ bytes: BorrowedBytes
  ) {
    guard rows.count > 64, shift >= 0 else {
      var rows = rows
      return rows.sort {
        guard $0.place == $1.place else { return $0.place < $1.place }
        let order = $0.member(in: bytes).order(against: $1.member(in: bytes))
        return order == 0 ? $0.start < $1.start : order < 0
      }
    }
    func pile(of row: Row) -> Int { Int(row.place &>> UInt64(shift) & 0xFF) }
    var bounds = [Int](repeating: 0, count: 257)
    for row in rows { bounds[pile(of: row) + 1] += 1 }
    for index in 1...256 { bounds[index] += bounds[index - 1] }
    var free = bounds
    for index in 0..<256 {
      while free[index] < bounds[index + 1] {
        let target = pile(of: rows[free[index]])
        rows.swapAt(free[index], free[target])
        free[target] += 1
      }
    }
    for index in 0..<256 where bounds[index + 1] - bounds[index] > 1 {
      sort(
        UnsafeMutableBufferPointer(rebasing: rows[bounds[index]..<bounds[index + 1]]),
        byPlaceAbove: shift - 8, bytes)
    }
  }

  @inline(__always)
  private mutating func reduceByMember(_ reduce: (Slice<UnsafeMutableBufferPointer<Row>>) -> Row?) {
    var (rows, kept) = (exchange(&rows, with: []), 0)
    bytes.withMemory { memory in
      let bytes = BorrowedBytes(memory)
      func order(_ one: Row, _ other: Row) -> Int {
        guard one.place == other.place else { return one.place < other.place ? -1 : 1 }
        return one.member(in: bytes).order(against: other.member(in: bytes))
      }
      rows.withUnsafeMutableBufferPointer { rows in
        Self.sort(rows, byPlaceAbove: 8 * (StoredCollection.hashBytes - 1), bytes)
        var start = 0
        for end in rows.indices where end + 1 == rows.count || order(rows[end], rows[end + 1]) != 0 {
          if let row = reduce(rows[start...end]) { (rows[kept], kept) = (row, kept + 1) }
          start = end + 1
        }
      }
    }
    rows.removeLast(rows.count - kept)
    self.rows = rows
  }
}
