import RaftCore
import RaftKVClient

/// The settings, libraries and users of namespaces that an accident has changed, with their former values.
///
/// It compares the states before and after a command, because a command such as FUNCTION FLUSH doesn't name what it removes.
struct UndoNamespaceItemTracker {
  private let revisions: ClosedRange<UInt64>
  private let only: Bytes?
  private let isChosenAuthor: (LoggedChange) -> Bool
  /// The present values. It is empty until the accident begins.
  private var values: [NamespaceItem.Kind: [NamespaceItem: Bytes]] = [:]
  private(set) var changed: [NamespaceItem: NamespaceItemToRestore] = [:]
  /// The time of the first of those changes.
  private(set) var time: UInt64?
  /// The number of the accident's changes of users, settings and functions that belong to no namespace.
  private(set) var sharedCount = 0

  init(_ revisions: ClosedRange<UInt64>, keys: KeyFilterOptions, authors: ChangeAuthorFilter) {
    (self.revisions, only, isChosenAuthor) = (revisions, keys.only, authors.filter)
  }

  /// Takes the state before a command.
  mutating func preview(_ machine: KeyValueMachine, before revision: UInt64) {
    guard values.isEmpty, revision >= revisions.lowerBound else { return }
    for kind in NamespaceItem.Kind.allCases { values[kind] = NamespaceItem.all(kind, of: only, in: machine) }
  }

  /// Takes the next command, and the state after it.
  mutating func take(_ command: ReplayedCommandEffects, in machine: KeyValueMachine) {
    let isInRange = revisions.contains(command.context.revision)
    let chosen = command.changes.filter { isInRange && !$0.itemKinds.isEmpty && isChosenAuthor($0) }
    var isOfNamespace = false
    for kind in Set(command.changes.flatMap(\.itemKinds)) {
      let (before, after) = (values[kind] ?? [:], NamespaceItem.all(kind, of: only, in: machine))
      values[kind] = after
      for item in Set(before.keys).union(after.keys) where before[item] != after[item] {
        guard chosen.contains(where: { $0.itemKinds.contains(kind) }) else {
          changed[item]?.isChangedSince = true
          continue
        }
        // As with keys, an undo doesn't go back beyond somebody else's change.
        if changed[item]?.isChangedSince != false {
          changed[item] = NamespaceItemToRestore(item, value: before[item])
        }
        changed[item]?.damaged = after[item]
        (time, isOfNamespace) = (time ?? command.context.timeOfDay, true)
      }
    }
    if !isOfNamespace { sharedCount += chosen.count { !$0.isOfOneNamespace } }
  }
}
