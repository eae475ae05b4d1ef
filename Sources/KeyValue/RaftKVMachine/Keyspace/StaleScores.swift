import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The state of a sorted set whose ``UnorderedMemberStorage`` may still have the scores of removed members. It needs feature level 12.
///
/// A range is in a few subtrees, but its scores are scattered over all buckets, and a command keeps each page that it changes in
/// memory. So a large removal only cuts the tree, and a ``StaleScoreSweep`` removes the scores later. Until then, a score within
/// the removed ones counts only if the tree has its member.
struct StaleScores: Hashable, Sendable {
  /// The size of the four stored fields.
  static var fieldBytes: Int { 32 }

  /// The bounds of all removed scores.
  private(set) var lowest: Double
  private var highest: Double
  /// The place with which the sweep goes on, and the number of places that it has yet to pass. It wraps around, so that
  /// further removals don't keep it from reaching the last places.
  private(set) var next: UInt64 = 0
  private(set) var placesLeft = StoredCollection.placesEnd

  /// Creates the state after a removal.
  init(from lowest: Double, through highest: Double, after former: StaleScores?) {
    (self.lowest, self.highest) = (
      min(lowest, former?.lowest ?? lowest), max(highest, former?.highest ?? highest)
    )
    next = former?.next ?? 0
  }

  /// Returns nil for invalid bytes.
  init?(_ bytes: BorrowedBytes) {
    guard bytes.count >= Self.fieldBytes else { return nil }
    (lowest, highest) = (
      Double(bitPattern: bytes.littleEndian(at: 0)), Double(bitPattern: bytes.littleEndian(at: 8))
    )
    (next, placesLeft) = (bytes.littleEndian(at: 16), bytes.littleEndian(at: 24))
    guard next < StoredCollection.placesEnd, placesLeft <= StoredCollection.placesEnd else { return nil }
  }

  func write(to payload: inout ByteArrayBuilder) {
    payload.append(littleEndian: lowest.bitPattern)
    payload.append(littleEndian: highest.bitPattern)
    payload.append(littleEndian: next)
    payload.append(littleEndian: placesLeft)
  }

  /// Returns the state after the sweep has passed some places; nil if it has then seen all since the last removal.
  func passing(_ count: UInt64) -> StaleScores? {
    guard count < placesLeft else { return nil }
    var rest = self
    (rest.next, rest.placesLeft) = ((next + count) % StoredCollection.placesEnd, placesLeft - count)
    return rest
  }

  /// Returns the score in the record of a member.
  static func score(in value: some ByteString) -> Double {
    value.count == 8 ? Double(bitPattern: value.lend { $0.littleEndian(at: 0) }) : 0
  }

  func mayInclude(_ score: Double) -> Bool { lowest <= score && score <= highest }

  /// Whether a stored score is that of a removed member.
  func includes(
    _ score: Double, of member: some ByteString, in set: StoredCollection, _ store: inout Keyspace
  )
    throws(CommandError) -> Bool
  {
    guard mayInclude(score) else { return false }
    return try BorrowedBytes.borrow(upTo: 8 + member.count) {
      ScoredMember.write(placeOf: member, score: score, to: &$0)
    } to: { place throws(CommandError) in
      try !TreeReader.find(place, in: set, &store).isFound
    }
  }

  /// Lends the score of a member to `read`, unless it's absent or removed.
  @inline(never)
  func lend(
    _ member: some ByteString, in set: StoredCollection, _ store: inout Keyspace,
    to read: (BorrowedBytes) -> Void
  ) throws(CommandError) {
    var score: Double?
    try UnorderedMemberStorage.lend(member, in: set, &store) { score = Self.score(in: $0) }
    guard let score, try !includes(score, of: member, in: set, &store) else { return }
    InlineBytes(littleEndian: score.bitPattern).lend(read)
  }

  /// Visits the keys and scores of the remaining members in the order of their hashes, from a key on.
  ///
  /// A visitor can't look into the tree, so this reads ahead in growing portions.
  @inline(never)
  func visit(
    _ set: StoredCollection, from lower: Bytes, _ store: inout Keyspace, _ body: TreeReader.Visitor
  ) throws(CommandError) {
    var (start, portion) = (Optional(lower), 16)
    while let first = start.take() {
      var (batch, isWanted) = (CollectionMemberBatch(), true)
      try store.lendStoredItems(.members, of: set, from: first, keepsBuckets: false) { key, value in
        guard batch.count < portion, batch.size < WorkMeter.drawBytes else {
          start = key.array
          return false
        }
        batch.add(key.part(from: StoredCollection.hashBytes), score: Self.score(in: value))
        return true
      }
      try batch.visit(0..<batch.count) { _, key, value throws(CommandError) in
        let member = key.part(from: StoredCollection.hashBytes)
        guard isWanted, try !includes(Self.score(in: value), of: member, in: set, &store) else { return }
        try store.meter.gather(key.count + value.count)
        isWanted = try body(key, value)
      }
      guard isWanted else { return }
      portion = min(2 * portion, 1_024)
    }
  }
}
