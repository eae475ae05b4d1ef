/// Decides which new members of a large command get records of their own, which ticks then move into the buckets.
///
/// A database keeps each changed bucket in memory, and undoing a split needs all of one. Counter-example to always using the
/// buckets: a ZADD of 50,000 members to a large set holds three times as much as at feature level 9, and is rejected.
///
/// The numbers here decide stored bytes, so changing one needs a feature level.
enum LooseMemberPolicy {
  /// The most that an addition takes in buckets and in a tree together, with its share of their splits. A command that can afford
  /// this for each member leaves no work to the ticks.
  private static var additionBytesMax: Int { 8 << 10 }
  /// The least that an addition takes.
  private static var additionBytesMin: Int { 64 }
  /// The memory that a record takes beyond an entry in a bucket that has changed already.
  private static var savedBytes: Int { 56 }
  /// The memory that a split takes, and the average size of a bucket.
  private static var splitBytes: Int { 980 }
  private static var averageBytes: Int { 540 }

  /// Whether a member that a bucket lacks should stay outside it.
  @inline(__always)
  static func keepsLoose(
    entryBytes: Int, beside bucket: CollectionMemberBucket, of collection: UInt64, _ store: inout Keyspace
  ) -> Bool {
    let known = store.tally.expectedAdditions > 0 ? store.tally.expectedAdditions : store.tally.members
    guard known > 16, store.rules.boundsPageCosts else { return false }
    let bytesMax = store.meter.commandBytesMax
    guard known > bytesMax / additionBytesMax else { return false }
    // Nobody knows how many members a script will add. Too high a guess only leads to the buckets, as at level 10.
    let additions = store.tally.expectedAdditions > 0 ? known : bytesMax / additionBytesMin
    store.tally.placedAdditions += 1
    let coming = max(additions - store.tally.placedAdditions, 0)
    let isFree =
      store.tally.members <= ChangedPageCounter.freeChanges
      || store.changedPages.contains(bucket.page.number, of: collection, at: store.revision)
    return areRecordsSmaller(
      count: 1 + coming >> bucket.span.depth, entryBytes: entryBytes, bucketBytes: bucket.page.bytes.count,
      isFree: isFree)
  }

  /// Whether records for the members that will fall into a bucket take less memory than filling it, or than splitting it.
  ///
  /// - Parameter isFree: Whether the bucket's present bytes would add nothing to the charge.
  private static func areRecordsSmaller(count: Int, entryBytes: Int, bucketBytes: Int, isFree: Bool) -> Bool {
    let pageBytes = isFree ? 0 : bucketBytes - entryBytes
    let room = (BucketTable.bucketBytesMax - bucketBytes) / entryBytes
    if room > 0, min(count, room) * savedBytes >= pageBytes { return false }
    let splits = max((bucketBytes + count * entryBytes) / averageBytes - 1, 1)
    return count * savedBytes < pageBytes + splits * splitBytes
  }
}
