/// The sizes of a database's files, which decide how its new files reach the last level.
///
/// RocksDB merges every few new files into a middle level, and that into the last one. Collecting more of them, and merging
/// them straight into the last level, rewrites less. In return, each read asks more files.
struct LevelSizes {
  enum Step {
    case leaveToLibrary
    case collect
    case merge
  }

  /// The number of new files at which they are merged at the latest.
  static let filesMax = 32
  /// The size of all files up to which one compaction may rewrite them.
  static let bytesMax = 4 << 30
  /// The usual size of the middle level. The library also rewrites about all data whenever that much has passed through it.
  /// Counter-example to asking for more: a slow node's files are a little too small, and its compactions cost twice as much.
  private static let middleBytesMax = 256 << 20
  /// The bytes that a compaction rewrites in the time for which a lookup asks one file's filter.
  private static let bytesPerLookup = 24.0

  var newFiles = 0
  var newBytes = 0
  var middleBytes = 0
  var lastBytes = 0
  var largestFileBytes = 0

  /// The room for a compaction of a few files.
  var stepBytes: Int { max(256 << 20, (128 << 20) + 2 * largestFileBytes) }

  /// - Parameter lookups: The number of times that reads have asked one of the new files.
  func step(lookups: Int) -> Step {
    // Counter-example to collecting small files: a few busy counters rewrite gigabytes every few minutes.
    let bytesMin = min(lastBytes / 4, Self.middleBytesMax)
    guard bytesMin > 0, newFiles > 0, newBytes / newFiles * Self.filesMax >= bytesMin else {
      return .leaveToLibrary
    }
    // The new files need room below the limit too.
    guard lastBytes <= Self.bytesMax / 8 * 5 else { return .leaveToLibrary }
    // The sum of both costs is least if reads have lost as much time as the merge takes.
    let loss = Double(lookups) * Self.bytesPerLookup / Double(lastBytes)
    let isDue = newFiles >= Self.filesMax || newBytes + middleBytes >= lastBytes / 2 || loss >= 1
    // A full middle level is normal, so that alone must not let reads start a merge.
    let isEnough = newBytes >= bytesMin || newBytes + middleBytes >= lastBytes / 4
    if isDue { return isEnough ? .merge : .leaveToLibrary }
    // The loss grows with the square of the files, so this tells early whether enough of them would gather.
    let progress = Double(newBytes) / Double(bytesMin)
    return loss <= progress * progress ? .collect : .leaveToLibrary
  }
}
