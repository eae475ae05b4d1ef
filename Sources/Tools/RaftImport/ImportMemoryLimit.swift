import RaftKVClient
import RaftOperator
import RaftProcess
import RaftRDB
import RaftSystem

/// The memory of an import. What wouldn't fit is refused, because a failed allocation ends the process without a cause.
enum ImportMemoryLimit {
  /// The number of copies that exist of a value on its way.
  private static let copies = 4
  private static let limit = MemoryLimit().bytes

  static var title: String { "the memory of this command, \(limit >> 20) MiB" }

  /// The size of the largest value that fits beside what is in use; negative if the memory is almost full.
  static var valueBytesMax: Int { (limit - limit / 8 - ProcessResourceUsage.residentBytes) / copies }

  /// Returns whether there is room for a value. A short one isn't worth asking the system.
  static func fits(bytes: Int) -> Bool { bytes < 1 << 20 || bytes <= valueBytesMax }

  /// Throws if the commands of a file have almost filled the memory.
  static func checkRoom() throws(RDBError) {
    guard valueBytesMax < 0 else { return }
    throw .unsupported(
      "replaying its commands needs more than \(title). Run BGREWRITEAOF, or import the running server")
  }

  /// Returns a parser for what a server sends, which is either only read, or passed on to the cluster.
  static func parser(passesOn: Bool) -> RESPReplyParser {
    // Its buffer grows by doubling, which counts as two more copies.
    let share = limit / ((passesOn ? copies : 1) + 2)
    return RESPReplyParser(.importing.limited(to: max(share, RDBInput.stringBytesMax + 1 << 20)))
  }

  /// Returns the refusal for an error of that parser; nil unless a reply was too long.
  static func refusal(after error: any Error, of address: String) -> NodeError? {
    guard let (bytes, bytesMax) = (error as? RESPReplyParser.Unreadable)?.excess else { return nil }
    return .notInTime(
      "\(address) sends a value of at least \(bytes) bytes; with \(title), the limit is \(bytesMax). "
        + "Remove its key, which `redis-cli --memkeys` finds, or make a single copy")
  }
}
