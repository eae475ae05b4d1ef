import RaftCore

/// A scan of the combined contents of several layers of changes and the device below them.
struct LayeredScan {
  typealias Visit = (Bytes, ValuePart) -> Bool

  /// The layers, arranged, with the newest first.
  let layers: [UnflushedStateChanges]
  let base: any OrderedView
  /// The maximum number of bytes visited per value.
  let length: Int
  /// The record of the tombstones that the scan passes; nil if the layers can't change.
  var tombstones: TombstoneRuns?

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false.
  ///
  /// - Parameter depth: The number of newer layers to leave out.
  func run(from lower: Bytes, to upper: Bytes?, depth: Int = 0, _ visit: Visit) throws(StoreError) {
    guard depth < layers.count else { return try base.scan(from: lower, to: upper, upTo: length, visit) }
    // Only the newest layer knows which older keys are gone.
    let runs = depth == 0 ? tombstones : nil
    var cursor = Cursor(layers[depth], from: lower, to: upper)
    var (rest, isGoingOn) = (Optional(lower), true)
    while isGoingOn, let start = rest, let gap = layers[depth].removed.firstGap(from: start, to: upper) {
      guard visitChanges(&cursor, before: gap.lower, visit) else {
        runs?.end(at: gap.lower)
        return
      }
      tombstones?.countSeek()
      try run(from: gap.lower, to: gap.upper, depth: depth + 1) { key, value in
        guard cursor.hasChange(upTo: key) else {
          runs?.end(at: key)
          isGoingOn = visit(key, value)
          return isGoingOn
        }
        isGoingOn = visitChanges(&cursor, before: key, visit)
        var current = value
        if isGoingOn, let change = cursor.current, change.key == key {
          cursor.advance()
          guard let changed = cursor.value(at: change.place, upTo: length) else {
            tombstones?.countTombstone()
            return true
          }
          current = changed
        }
        runs?.end(at: key)
        isGoingOn = isGoingOn && visit(key, current)
        return isGoingOn
      }
      rest = gap.upper
    }
    guard isGoingOn else { return }
    _ = visitChanges(&cursor, before: nil, visit)
    if let upper { runs?.end(at: upper) }
  }

  /// Visits the changes before `key`, or all remaining ones if that is nil. Returns whether to continue.
  private func visitChanges(_ cursor: inout Cursor, before key: Bytes?, _ visit: Visit) -> Bool {
    while let change = cursor.current {
      if let key, compare(change.key, key) >= 0 { break }
      if let value = cursor.value(at: change.place, upTo: length) {
        guard visit(change.key, value) else { return false }
      } else {
        tombstones?.countTombstone()
      }
      cursor.advance()
    }
    return true
  }

  /// Reads a layer a few changes at a time, so that a scan that ends early costs little.
  private struct Cursor {
    private let all: UnflushedStateChanges
    private let upper: Bytes?
    private var isOver = false
    private var changes: [(key: Bytes, place: Int)] = []
    private var position = 0
    private var portion = 2

    init(_ changes: UnflushedStateChanges, from lower: Bytes, to upper: Bytes?) {
      all = changes
      self.upper = upper
      fill(from: lower)
    }

    var current: (key: Bytes, place: Int)? { position < changes.count ? changes[position] : nil }

    /// It is `mutating` so that Swift doesn't copy the cursor, with all the references of its layer.
    mutating func hasChange(upTo key: Bytes) -> Bool {
      position < changes.count && compare(changes[position].key, key) <= 0
    }

    func value(at place: Int, upTo length: Int) -> ValuePart? {
      all.withValue(at: place) { $0?.part(0..<length) }
    }

    mutating func advance() {
      position += 1
      // No key sorts between a key and the same key with a 0 byte appended.
      if position == changes.count, !isOver { fill(from: changes[position - 1].key + [0]) }
    }

    private mutating func fill(from lower: Bytes) {
      changes.removeAll(keepingCapacity: true)
      position = 0
      let wanted = portion
      portion = min(2 * portion, 1_024)
      all.scan(from: lower, to: upper) { key, place in
        changes.append((key, place))
        return changes.count < wanted
      }
      isOver = changes.count < wanted
    }
  }
}
