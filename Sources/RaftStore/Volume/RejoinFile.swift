import RaftCore
import RaftSystem

/// The file `REJOIN` in a data directory. It says that the node must move its data aside, and then join as a new node, in place of
/// the member that it was. Its first line is `pending` or `moved`, with that member. Each further line is an address to join.
///
/// The file stays until the node is a member. Otherwise, a site whose nodes all restart meanwhile would bootstrap an empty cluster.
package struct RejoinFile: Hashable, Sendable {
  static let name = "REJOIN"
  /// The beginning of the name of a directory with former data.
  package static let asidePrefix = "before-rejoin-"

  package let predecessor: NodeID
  package let addresses: [String]
  /// Whether the data has yet to be moved.
  package private(set) var isPending = true

  package init(replacing predecessor: NodeID, joining addresses: [String]) {
    (self.predecessor, self.addresses) = (predecessor, addresses)
  }

  /// Returns nil if the directory has no such file.
  package init?(in directory: String) throws(StoreError) {
    let path = "\(directory)/\(Self.name)"
    guard let text = FileSystemCalls.text(of: path) else {
      guard [ENOENT, ENOTDIR].contains(errno) else { throw .file(path, cannotBe: "read") }
      return nil
    }
    let words = text.split(whereSeparator: \.isWhitespace).map(String.init)
    guard words.count > 2, ["pending", "moved"].contains(words[0]), let node = NodeID(words[1]) else {
      throw .corrupt(
        "\(path) is damaged: start this node with another, empty directory and with --join, and replace its former member"
      )
    }
    (isPending, predecessor, addresses) = (words[0] == "pending", node, Array(words[2...]))
  }

  /// Returns the name of the directory for a node's data, within its data directory.
  package static func asideName(of node: NodeID) -> String { "\(asidePrefix)\(node)" }

  package func write(in directory: String) throws(StoreError) {
    let lines = ["\(isPending ? "pending" : "moved") \(predecessor)"] + addresses
    try PrivateFile.replace("\(directory)/\(Self.name)", with: lines.joined(separator: "\n") + "\n")
  }

  package static func remove(in directory: String) { unlink("\(directory)/\(name)") }

  /// Moves the data of a stopped node into a subdirectory, which is then a data directory itself. After a crash, it goes on.
  /// All else stays, because the next start may need it, and the operator will delete the subdirectory.
  package mutating func moveDataAside(in directory: String) throws(StoreError) {
    guard isPending else { return }
    let lock = try VolumeDirectory.takeLock(directory)
    defer {
      flock(lock, LOCK_UN)
      close(lock)
    }
    // Another process may have finished until the lock was taken.
    guard try Self(in: directory) == self else { return }
    let aside = "\(directory)/\(Self.asideName(of: predecessor))"
    try VolumeDirectory.makeDirectory(aside)
    for name in try VolumeDirectory.names(in: directory) where VolumeContents.isData(name) {
      guard rename("\(directory)/\(name)", "\(aside)/\(name)") == 0 else {
        throw .file("\(directory)/\(name)", cannotBe: "moved aside")
      }
    }
    try VolumeDirectory.syncDirectory(aside)
    try VolumeDirectory.syncDirectory(directory)
    isPending = false
    try write(in: directory)
  }
}
