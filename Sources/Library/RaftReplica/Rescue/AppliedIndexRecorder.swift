import Dispatch
import RaftCore
import Synchronization

/// Keeps a node's applied position in its ``ApplyCrashMarkerFile``, so that `raftnode recover --before` can tell whether it would cut
/// off acknowledged writes. The stored state can't tell, because it is flushed rarely.
///
/// The position lags by a fraction of a second. Use it on the replica's loop.
struct AppliedIndexRecorder {
  /// The file, and whether a write is under way. A stalled disk must neither block the loop nor pile up writes.
  private final class Writer: Sendable {
    let file: ApplyCrashMarkerFile
    let queue = DispatchQueue(label: "raftnode.applied")
    let isBusy = Atomic(false)

    init(_ file: ApplyCrashMarkerFile) { self.file = file }
  }

  private static var intervalMilliseconds: UInt64 { 100 }

  private let writer: Writer
  /// The entry in the file. A replay of earlier ones must not lower it.
  private var noted: EntryID
  private var due: UInt64 = 0

  /// Returns nil if the file can't be opened.
  init?(in folder: String) {
    guard let file = try? ApplyCrashMarkerFile(in: folder) else { return nil }
    (writer, noted) = (Writer(file), file[.applied]?.entry ?? .zero)
  }

  /// Notes the last applied entry, unless an earlier one was noted just now.
  mutating func update(to entry: EntryID, at now: UInt64) {
    guard now >= due, entry > noted, !writer.isBusy.exchange(true, ordering: .acquiring) else { return }
    (noted, due) = (entry, now + Self.intervalMilliseconds)
    writer.queue.async { [writer] in
      writer.file[.applied] = ApplyingOperationMarker(entry: entry, position: 0, revision: 0)
      writer.isBusy.store(false, ordering: .releasing)
    }
  }
}
