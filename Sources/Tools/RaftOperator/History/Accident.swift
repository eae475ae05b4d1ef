import RaftCore
import RaftKV
import RaftServer

/// The keys that some commands have changed, and what has happened to them since.
///
/// A flush has one course for all its keys, so only the keys that a command has named take memory.
struct Accident {
  typealias Key = WantedKey.ID

  /// A change that has taken a value or an element from one key to another.
  struct Move {
    let source: Key
    let target: Key
    let revision: UInt64
  }

  /// The last changes of a key that belong to the accident, with no other client's change among them.
  struct Course {
    /// The revisions of the first change, and of the last one or of a later expiry.
    var first: UInt64
    var last: UInt64
    /// The first change of another client since then.
    var later: OtherChange?
    /// The change of another client that separates these from earlier changes of the accident. Counter-example to going
    /// back beyond it: a script sets a field of a hash twice, and the field that a client has set in between is lost.
    var earlier: OtherChange?
  }

  private enum Role: CaseIterable { case accident, other, nobody }

  let revisions: ClosedRange<UInt64>
  private let isChosenKey: (LoggedChange) -> Bool
  private let isChosenAuthor: (LoggedChange) -> Bool
  private(set) var keys: [Key: Course] = [:]
  /// The course of all other keys of a namespace. The one for nil is that of all other namespaces.
  private(set) var flushed: [Bytes?: Course] = [:]
  private(set) var moves: [Move] = []
  /// The number of chosen changes, and the time of the first.
  private(set) var count = 0
  private(set) var time: UInt64?
  /// The number of chosen changes of users and settings, which stay.
  private(set) var keylessCount = 0

  init(_ revisions: ClosedRange<UInt64>, keys: KeyChoice, authors: AuthorChoice) {
    (self.revisions, isChosenKey, isChosenAuthor) = (revisions, keys.filter(key: nil), authors.filter)
  }

  func course(of key: Key) -> Course? { keys[key] ?? flushed[key.namespace] ?? flushed[nil] }

  /// Takes the changes of the next command.
  mutating func take(_ changes: [LoggedChange]) {
    let changes = changes.filter { $0.cause != .message && isChosenKey($0) }.map { ($0, role(of: $0)) }
    // No state is known between two changes of one revision, so the one of another client must count as the later.
    for role in Role.allCases {
      for (change, own) in changes where own == role { take(change, as: role) }
    }
  }

  private func role(of change: LoggedChange) -> Role {
    if change.cause != .expiry, revisions.contains(change.context.revision), isChosenAuthor(change) {
      return .accident
    }
    return change.cause == .client ? .other : .nobody
  }

  private mutating func take(_ change: LoggedChange, as role: Role) {
    let revision = change.context.revision
    func after(_ course: Course?) -> Course? {
      guard var next = course, next.later == nil else {
        return role == .accident ? Course(first: revision, last: revision, earlier: course?.later) : course
      }
      if role == .other {
        next.later = OtherChange(revision: revision, user: change.user)
      } else {
        next.last = revision
      }
      return next
    }
    if role == .accident { (count, time) = (count + 1, time ?? change.context.timeOfDay) }
    switch change.subject {
    case .key(let name, let namespace):
      let key = Key(namespace: namespace, name: name)
      keys[key] = after(course(of: key))
      if role == .accident, case .key(let name, let namespace)? = change.source {
        moves.append(Move(source: Key(namespace: namespace, name: name), target: key, revision: revision))
      }
    case .keys(let namespace):
      for key in keys.keys.filter({ namespace == nil || namespace == $0.namespace }) {
        keys[key] = after(keys[key])
      }
      if namespace == nil { flushed = flushed.compactMapValues(after) }
      flushed[namespace] = after(flushed[namespace] ?? flushed[nil])
    case .other: if role == .accident { keylessCount += 1 }
    }
  }
}

/// A change that an undo must preserve.
package struct OtherChange {
  package let revision: UInt64
  package let user: Bytes?
}
