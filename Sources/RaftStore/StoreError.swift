import RaftCore
import RaftSystem

/// An error from a store. After a failed write, a store must not be used again, because the effect of a
/// failed write or sync is unknown.
public enum StoreError: Error, Hashable, Sendable, CustomStringConvertible {
  /// Appending the entries would leave a gap in the log.
  case gap(last: LogIndex, first: LogIndex)
  /// There are fewer entries than the write names.
  case incomplete(after: LogIndex, through: LogIndex, entries: Int)
  /// The write would overwrite compacted entries.
  case compacted(base: LogIndex, after: LogIndex)
  /// The store already has a log, so a new one cannot be created.
  case notEmpty
  /// The contents are damaged, or were written by another version. The text names the place.
  case corrupt(String)
  /// The contents are sound, but need a later version than this one. That version can continue from here.
  case tooNew(String)
  /// The environment failed, such as the device, the file system or the library.
  case failed(String)

  public var description: String {
    switch self {
    case .gap(let last, let first): "entry \(first) does not follow the last entry \(last)"
    case .incomplete(let after, let through, let entries):
      "a write of the entries after \(after) through \(through) came with \(entries) entries"
    case .compacted(let base, let after):
      "entries after \(after) were to be written, but the log is compacted through \(base)"
    case .notEmpty: "the store already holds a log"
    case .corrupt(let reason): reason
    case .tooNew(let reason): reason
    case .failed(let reason): reason
    }
  }

  /// Returns the error of the last system call on a file.
  package static func file(_ path: String, cannotBe verb: String) -> StoreError {
    let reason = systemReason()
    return .failed("the file \(path) cannot be \(verb): \(reason)")
  }
}
