import RaftStateMachine

/// The notable things that the running command has done, in words. No result depends on them.
struct CommandAuditNotes: Sendable {
  /// The number that is kept in words. A script can flush in a loop.
  private static var keptMax: Int { 16 }

  private(set) var kept: [(kind: AuditEvent.Kind, keys: Int, text: String)] = []
  private(set) var count = 0

  mutating func add(_ kind: AuditEvent.Kind, keys: Int = 0, _ text: @autoclosure () -> String) {
    count += 1
    if count <= Self.keptMax { kept.append((kind, keys, text())) }
  }

  /// Forgets all but the first ones, because the others were undone.
  mutating func takeBack(to former: Int) {
    guard former < count else { return }
    (kept, count) = (Array(kept.prefix(former)), former)
  }
}
