import DequeModule
import RaftCore
import Synchronization

/// The positions of scans that no path in a ``ScanCursor`` can describe.
///
/// Counter-example to paths alone: the keys are `a`, `bull:email:1`, and `bull:video:1` to `bull:video:300000`.
/// The path to `bull:video:2` fills the cursor, and the 111,111 keys with that prefix don't fit into one page.
///
/// The positions belong to one node, and aren't part of the replicated state. A node that doesn't know a
/// cursor starts the scan over.
///
/// Long reads use them from other threads.
final class SavedScanCursors: Sendable {
  private static let countMax = 256
  private let bookmarks = Mutex<Deque<(cursor: ScanCursor, landmarks: ScanKeyRange, key: Bytes)>>([])

  /// The cost of finding a key, in units of work.
  var searchUnits: Int { bookmarks.withLock { $0.count } * WorkMeter.lookupUnits }

  /// Remembers a key, and returns its cursor.
  func cursor(to key: Bytes, among landmarks: ScanKeyRange) -> ScanCursor {
    // With a counter, another node would know the same cursor for another key.
    let cursor = ScanCursor(bookmarking: key)
    bookmarks.withLock { bookmarks in
      if bookmarks.count == Self.countMax { bookmarks.removeFirst() }
      bookmarks.append((cursor, landmarks, key))
    }
    return cursor
  }

  /// Returns the key of a cursor, or nil if it's unknown.
  func key(of cursor: ScanCursor, among landmarks: ScanKeyRange) -> Bytes? {
    // If two keys have the same hash, starting at the first one misses nothing.
    bookmarks.withLock { $0 }.filter { $0.cursor == cursor && $0.landmarks == landmarks }.map(\.key).min(
      by: LexicographicMemberOrder.precedes)
  }
}
