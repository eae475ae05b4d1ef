/// Tells a node's data from what else is in its directory, such as an operator's keys. See Docs/internals/disk-format.md.
package enum VolumeContents {
  /// Without `RECOVERIES`, a recovery that is still in the node's options would run again, so that file is no part of the data.
  private static let names = [
    "VOLUME", "SYNCED", "UNSYNCED", "MACHINE", "SCHEMAS", "NAME", "ORIGIN", "FIRST", "RESTORED", "UNLISTED",
    "CLUSTERS", "APPLYING",
    "OUTCOMES-1", "OUTCOMES-2", "HISTORY", "ERASED", "CHECKS", "consensus", "snapshots",
  ]
  /// The texts around the numbers in the other names.
  private static let patterns = [
    ("data-", ""), ("machine-", ""), ("copy-", ""), ("cut-", ".jsonl"), ("aside-", ".snapshot"),
  ]

  /// Returns whether an item belongs to the file system or to a tool, as `lost+found`, `.snapshot` and `.gitkeep` do. A directory
  /// with only such items is empty, and a node neither reads nor removes them.
  package static func isIgnored(_ name: String) -> Bool { name.hasPrefix(".") || name == "lost+found" }

  /// Returns whether an item belongs to the data of one incarnation of a node.
  package static func isData(_ name: String) -> Bool {
    let name = name.hasSuffix(".new") ? String(name.dropLast(4)) : name
    return names.contains(name)
      || patterns.contains { prefix, suffix in
        let numbers = name.dropFirst(prefix.count).dropLast(suffix.count)
        return name.hasPrefix(prefix) && name.hasSuffix(suffix)
          && numbers.split(separator: "-", omittingEmptySubsequences: false).allSatisfy { UInt64($0) != nil }
      }
  }
}
