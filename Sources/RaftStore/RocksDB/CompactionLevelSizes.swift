/// The sizes of a database's files.
struct CompactionLevelSizes {
  var newFiles = 0
  var newBytes = 0
  var lastBytes = 0
  var largestFileBytes = 0

  /// The room for a compaction of a few files.
  var stepBytes: Int { max(256 << 20, (128 << 20) + 2 * largestFileBytes) }
}
