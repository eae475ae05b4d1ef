import RaftCore
import RaftSystem
import RaftText

/// Notes each operation before a node applies it, so that the next start can name the one that ended the node.
///
/// A command that ends a node is in the log at the next start. So the witness leaves once the node has applied more than
/// that log, and normal operation pays nothing.
///
/// It is `@unchecked Sendable` because, like its applier, it is used by one thread at a time.
final class CrashingCommandRecorder: @unchecked Sendable {
  private let file: ApplyCrashMarkerFile
  /// The last entry that needs a witness.
  let end: LogIndex
  private let tell: (String) -> Void
  private var fatal: ApplyingOperationMarker?
  private var suspect: ApplyingOperationMarker?
  private var current = ApplyingOperationMarker(entry: .zero, position: 0, revision: 0)
  private var isRunning = false

  /// Reports the operation that has ended earlier runs, if there is one. Returns nil if the file can't be opened.
  ///
  /// - Parameters:
  ///   - folder: The node's directory.
  ///   - applied: The last entry in the state that the node starts from.
  ///   - end: The last entry of its log.
  ///   - waiting: The commands before which the node will wait for a decision.
  ///   - tell: Writes a line before it returns. Counter-example to an event: the process traps again before a task has
  ///     logged it.
  init?(
    in folder: String, applied: LogIndex, end: LogIndex, waiting: [OperationPosition] = [],
    tell: @escaping (String) -> Void
  ) {
    guard let file = try? ApplyCrashMarkerFile(in: folder) else { return nil }
    fatal = file.furthest(after: applied)
    suspect = file[.current] ?? file[.suspect]
    let marked = [fatal, suspect].compactMap { $0?.entry.index }.max() ?? .zero
    (self.file, self.end, self.tell) = (file, max(end, marked), tell)
    file[.fatal] = fatal
    // In the other order, a kill between the two writes would count one interruption twice.
    file[.current] = nil
    file[.suspect] = suspect
    guard let fatal else { return }
    guard !waiting.contains(where: { $0.entry == fatal.entry && $0.offset == fatal.position }) else {
      tell(
        "this node crashed while it applied \(fatal.title), and lets the cluster decide about that command; see raftnode status"
      )
      return
    }
    tell(file.wasApplied(fatal) ? Self.notice(of: fatal) : Self.advice(on: fatal, in: folder))
  }

  private static func notice(of mark: ApplyingOperationMarker) -> String {
    """
    this node has repeatedly stopped while it replayed \(mark.title), and now tries that command again. \
    The node has applied it before, so the command is not at fault. If the node was killed, let it finish the replay. \
    Otherwise, check its memory and disk, or start the version that ran before
    """
  }

  private static func advice(on mark: ApplyingOperationMarker, in folder: String) -> String {
    var resolved = [CChar](repeating: 0, count: Int(PATH_MAX))
    let path = resolved.withUnsafeMutableBufferPointer {
      realpath(folder, $0.baseAddress).map { String(cString: $0) }
    }
    return """
      this node crashed while it applied \(mark.title), and now tries that command again. \
      If it was only killed each time, let it finish. \
      If other nodes still accept writes, fix or replace only this one. \
      If the command crashes every node that applies it, start a version that can apply it. \
      Or continue without it: stop the client that sent it and all nodes, and then run this on ONE node only: \
      raftnode recover --before \(mark.revision) --volume \((path ?? folder).shellWord)
      """
  }

  /// Notes the next operation of an entry. That comes before its decoding, which can trap too.
  func willRun(in entry: EntryID, as revision: Revision) {
    let position = entry == current.entry ? current.position + 1 : 0
    current = ApplyingOperationMarker(entry: entry, position: position, revision: revision.number)
    (file[.current], isRunning) = (current, true)
  }

  func didDecode(_ name: String) {
    current.name = Bytes(name.utf8.prefix(ApplyingOperationMarker.nameBytesMax))
    file[.current] = current
  }

  func didRun() {
    isRunning = false
    if let mark = suspect, !current.isBefore(mark) { (suspect, file[.suspect]) = (nil, nil) }
    guard let mark = fatal, !current.isBefore(mark) else { return }
    fatal = nil
    file.clear([.current, .fatal])
    tell("this node is now past \(mark.title), so there is nothing to recover")
  }

  /// Removes the mark. An operation that is still running has failed, which no kill can cause, so once is enough.
  func pause() {
    if isRunning, fatal?.isBefore(current) ?? true { file[.fatal] = current }
    file[.current] = nil
  }
}
