import RaftCore
import RaftSystem
import Synchronization

/// Standard input, as the file named `-`.
package enum StandardInput {
  /// The first bytes, which tell the format. A pipe can't be read twice, so a reader continues after them.
  package static let start: Bytes = FileSystemCalls.read(8, from: STDIN_FILENO) ?? []

  /// What to do if the input ends too early. Without `pipefail`, a shell hides the failure that has caused it.
  package static let adviceOnEarlyEnd =
    "The command that writes to the pipe has probably failed, or its own input is incomplete; check its errors and its exit status"

  private static let isTaken = Atomic(false)

  /// Reserves the input for one file, and returns its ``start``. A second file would silently be empty.
  package static func take() throws(UsageError) -> Bytes {
    guard !isTaken.exchange(true, ordering: .relaxed) else {
      throw UsageError("standard input can stand for only one file; name the others")
    }
    return start
  }

  /// Takes the input, and returns its first `limit` bytes, or more for a very small limit.
  package static func contents(upTo limit: Int) throws(UsageError) -> Bytes {
    let first = try take()
    guard let rest = FileSystemCalls.contents(from: STDIN_FILENO, upTo: max(limit - first.count, 1)) else {
      throw UsageError("standard input cannot be read: \(systemReason())")
    }
    return first + rest
  }
}
