import RaftCore
import RaftKVClient
import RaftServer

/// The keys that some commands have changed, and what has happened to them since.
///
/// A flush has one course for all its keys, so only the keys that a command has named take memory.
struct UndoKeyChangeTracker {
  typealias Key = KeyStateToRestore.NamespaceAndKey

  /// A change that has taken a value or an element from one key to another.
  struct Move {
    let source: Key
    let target: Key
    let revision: UInt64
  }

  /// The last changes of a key that belong to the accident, with no other client's change among them.
  struct KeyChangesToUndo {
    /// The revisions of the first change, and of the last one or of a later expiry.
    var first: UInt64
    var last: UInt64
    /// The first write of another client since then.
    var later: UndoExemptWrite?
    /// The change of another client that separates these from earlier changes of the accident. Counter-example to going
    /// back beyond it: a script sets a field of a hash twice, and the field that a client has set in between is lost.
    var earlier: UndoExemptWrite?
  }

  private enum ChangeOrigin: CaseIterable { case accident, other, nobody }

  let revisions: ClosedRange<UInt64>
  private let isChosenKey: (LoggedChange) -> Bool
  private let isChosenAuthor: (LoggedChange) -> Bool
  private let includes: (Key) -> Bool
  var influence: UndoAffectedKeys
  private(set) var keys: [Key: KeyChangesToUndo] = [:]
  /// The course of all other keys of a namespace. The one for nil is that of all other namespaces.
  private(set) var flushed: [Bytes?: KeyChangesToUndo] = [:]
  private(set) var moves: [Move] = []
  /// The number of chosen changes, and the time of the first.
  private(set) var count = 0
  private(set) var time: UInt64?
  /// The first script of another client that has searched for keys since, or has used a key of the accident, whose value may
  /// have named others. Nothing tells what it would have done to those that it didn't find.
  private(set) var searchingScript: UndoExemptWrite?

  init(_ revisions: ClosedRange<UInt64>, keys: KeyFilterOptions, authors: ChangeAuthorFilter) {
    (self.revisions, isChosenKey, isChosenAuthor) = (revisions, keys.filter(key: nil), authors.filter)
    (includes, influence) = (keys.includes, UndoAffectedKeys(isChosen: keys.includes))
  }

  func course(of key: Key) -> KeyChangesToUndo? { keys[key] ?? flushed[key.namespace] ?? flushed[nil] }

  /// Takes the next command.
  mutating func take(_ command: ReplayedCommandEffects) {
    let changes = command.changes.filter { $0.cause != .message && isChosenKey($0) }.map {
      ($0, role(of: $0))
    }
    // No state is known between two changes of one revision, so the one of another client must count as the later.
    for role in ChangeOrigin.allCases {
      for (change, own) in changes where own == role { take(change, as: role) }
    }
    for (change, role) in changes where change.cause == .eviction && role == .accident {
      if let key = change.key { influence.noteChange(of: key) }
    }
    for write in command.writes { take(write, of: command) }
  }

  private func role(of change: LoggedChange) -> ChangeOrigin {
    if change.cause != .expiry, revisions.contains(change.context.revision), isChosenAuthor(change) {
      return .accident
    }
    return change.cause == .client ? .other : .nobody
  }

  private mutating func take(_ change: LoggedChange, as role: ChangeOrigin) {
    let step = UndoExemptWrite(revision: change.context.revision, user: change.user, command: change.command)
    func after(_ course: KeyChangesToUndo?) -> KeyChangesToUndo? {
      Self.course(course, after: step, of: role)
    }
    if role == .accident { (count, time) = (count + 1, time ?? change.context.timeOfDay) }
    switch change.subject {
    case .key(let name, let namespace):
      let key = Key(namespace: namespace, name: name)
      keys[key] = after(course(of: key))
      if role == .accident, case .key(let name, let namespace)? = change.source {
        moves.append(
          Move(source: Key(namespace: namespace, name: name), target: key, revision: step.revision))
      }
    case .keys(let namespace):
      for key in keys.keys.filter({ namespace == nil || namespace == $0.namespace }) {
        keys[key] = after(keys[key])
      }
      if namespace == nil { flushed = flushed.compactMapValues(after) }
      flushed[namespace] = after(flushed[namespace] ?? flushed[nil])
    case .other, .library, .belongings: break
    }
  }

  private static func course(_ course: KeyChangesToUndo?, after step: UndoExemptWrite, of role: ChangeOrigin)
    -> KeyChangesToUndo?
  {
    guard var next = course, next.later == nil else {
      guard role == .accident else { return course }
      return KeyChangesToUndo(first: step.revision, last: step.revision, earlier: course?.later)
    }
    if role == .other { next.later = step } else { next.last = step.revision }
    return next
  }

  /// Takes a write, whose changes are already taken. That of another client counts even if it has changed nothing.
  ///
  /// Counter-example to going by changes: after a flush, `SREM admins bob` finds nothing, and the undo brings him back.
  private mutating func take(_ write: ReplayedCommandEffects.Write, of command: ReplayedCommandEffects) {
    let step = UndoExemptWrite(revision: command.context.revision, user: command.user, command: write.name)
    let places = write.changes.filter { command.changes[$0].cause == .client }
    let undone = places.filter { role(of: command.changes[$0]) == .accident }
    for place in places { spreadChange(at: place, of: command) }
    let isUndone =
      role(of: command.change(write.name, of: .other([]))) == .accident
      || !write.isScript && !places.isEmpty && undone.count == places.count
    guard !isUndone else {
      // A poll that gets nothing still renews its consumer, and the undo must expect that state.
      for key in write.keys.outputs { keys[key] = Self.course(keys[key], after: step, of: .nobody) }
      return
    }
    let ownKeys = Set(undone.compactMap { command.changes[$0].key })
    let outputs = write.keys.outputs.filter { !ownKeys.contains($0) }
    for key in outputs where includes(key) {
      keys[key] = Self.course(course(of: key), after: step, of: .other)
    }
    influence.noteWrite(step, to: outputs, from: write.keys)
    if write.isScript, count > 0, searchingScript == nil,
      write.keys.readsUnnamedKeys || write.keys.inputs.contains(where: { course(of: $0) != nil })
    {
      searchingScript = step
    }
  }

  /// Passes a change of the accident, or any flush, on to the ``influence``.
  private mutating func spreadChange(at place: Int, of command: ReplayedCommandEffects) {
    let change = command.changes[place]
    guard case .keys(let namespace) = change.subject else {
      if let key = change.key, role(of: change) == .accident { influence.noteChange(of: key) }
      return
    }
    guard role(of: change) == .accident else { return influence.noteOtherFlush(of: namespace) }
    guard isChosenKey(change) else { return }
    influence.noteFlush(of: namespace, at: change.context.revision)
    // The state before this revision lacks what other clients have written within it.
    for earlier in command.changes[..<place] where role(of: earlier) == .other {
      if let key = earlier.key, namespace == nil || namespace == key.namespace {
        influence.noteChange(of: key)
      }
    }
  }
}

/// A write that an undo must preserve.
package struct UndoExemptWrite {
  package let revision: UInt64
  package let user: Bytes?
  package let command: String
}
