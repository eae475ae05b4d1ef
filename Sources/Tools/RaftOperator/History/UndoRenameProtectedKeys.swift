/// The keys that an undo must leave alone, because an accident has moved data into them that doesn't return to its source.
///
/// Counter-example to undoing each key by itself: after `RENAME a b`, a client sets `a`. The undo leaves `a` alone, and
/// removes `b` with the only copy of the value.
struct UndoRenameProtectedKeys {
  private var targets: [UndoKeyChangeTracker.Key: Set<UndoKeyChangeTracker.Key>] = [:]
  private(set) var receivers = Set<UndoKeyChangeTracker.Key>()
  /// Each key that must stay, and the key whose data it may have.
  private(set) var origins: [UndoKeyChangeTracker.Key: UndoKeyChangeTracker.Key] = [:]

  /// - Parameter created: The keys that the undo would remove.
  init(of accident: UndoKeyChangeTracker, created: [UndoKeyChangeTracker.Key]) {
    func isUndone(_ move: UndoKeyChangeTracker.Move, in key: UndoKeyChangeTracker.Key) -> Bool {
      accident.keys[key]?.first ?? .max <= move.revision
    }
    let moves = accident.moves.filter { isUndone($0, in: $0.target) }
    for move in moves {
      targets[move.source, default: []].insert(move.target)
      receivers.insert(move.target)
    }
    let removed = receivers.intersection(created)
    for move in moves where !isUndone(move, in: move.source) {
      // If the options leave out the source, it may be a draft that has replaced the wanted value.
      guard accident.keys[move.source] != nil || removed.contains(move.target) else { continue }
      keep([move.target], for: move.source)
    }
  }

  /// Notes that a key hasn't got its former value back.
  mutating func noteUnrestored(_ key: UndoKeyChangeTracker.Key) { keep(Array(targets[key] ?? []), for: key) }

  private mutating func keep(_ keys: [UndoKeyChangeTracker.Key], for origin: UndoKeyChangeTracker.Key) {
    var keys = keys
    while let key = keys.popLast() {
      guard origins[key] == nil, key != origin else { continue }
      origins[key] = origin
      keys += targets[key] ?? []
    }
  }
}
