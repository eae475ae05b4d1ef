/// A number for the features that a cluster's log may use. A version raises it when it adds something that
/// older versions can't read.
///
/// A cluster's level is part of its configuration, so it is in the log and in snapshots, and all members know
/// it. The leader raises it once every member, including learners, supports a higher one. Only then are new
/// features proposed. This allows upgrading a cluster one node at a time. A node that is too old for its log
/// stops before it reaches an entry that it can't read.
///
/// Counter-example to ignoring such entries: an old node skips an operation, and from then on answers from a
/// different state than the others.
public enum FeatureLevel {
  /// The level supported by every version that can take part in a cluster with this one.
  public static let lowest: UInt8 = 1
  /// The highest level that this version supports. Level 2 added users, level 3 backups, level 4 scripts, level 5
  /// collections, and level 6 settings. Level 7 is in development, and may change until its release.
  public static let highest: UInt8 = 7
}
