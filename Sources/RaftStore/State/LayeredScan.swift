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
        if isGoingOn, cursor.hasChange(upTo: key) {
          let changed = cursor.value(upTo: length)
          cursor.advance()
          guard let changed else {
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
    while cursor.isAtChange {
      if let key, compare(cursor.key, key) >= 0 { break }
      if let value = cursor.value(upTo: length) {
        guard visit(cursor.key, value) else { return false }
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
    private var places: [Int] = []
    private var position = 0
    private var portion = 2
    /// The key of the current change. It and the value keep their arrays, unless a visitor has kept them.
    private(set) var key: Bytes = []
    private var part = ValuePart(0..<0, of: [])

    init(_ changes: UnflushedStateChanges, from lower: Bytes, to upper: Bytes?) {
      all = changes
      self.upper = upper
      fill(from: lower)
    }

    var isAtChange: Bool { position < places.count }

    /// It is `mutating` so that Swift doesn't copy the cursor, with all the references of its layer.
    mutating func hasChange(upTo other: Bytes) -> Bool { isAtChange && compare(key, other) <= 0 }

    /// Returns the value of the current change; nil if it removes its key.
    mutating func value(upTo length: Int) -> ValuePart? {
      all.copyValue(at: places[position], upTo: length, to: &part) ? part : nil
    }

    mutating func advance() {
      position += 1
      if isAtChange { return all.copyKey(at: places[position], into: &key) }
      // No key sorts between a key and the same key with a 0 byte appended.
      if !isOver { fill(from: key + [0]) }
    }

    private mutating func fill(from lower: Bytes) {
      places.removeAll(keepingCapacity: true)
      position = 0
      let wanted = portion
      portion = min(2 * portion, 1_024)
      all.scan(from: lower, to: upper) { _, place in
        places.append(place)
        return places.count < wanted
      }
      isOver = places.count < wanted
      if isAtChange { all.copyKey(at: places[0], into: &key) }
    }
  }
}
