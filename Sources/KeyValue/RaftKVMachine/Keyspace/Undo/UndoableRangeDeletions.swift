import RaftCore
import RaftStore

/// The ranges of keys that were removed while changes may still be undone. Their pairs stay in the store, hidden, and
/// what is written there afterwards goes to memory. Undoing a removal then only means forgetting it.
///
/// Counter-example to noting each former pair: MULTI, FLUSHDB, EXEC on a million keys copies all of the data.
struct UndoableRangeDeletions: Sendable {
  struct Layer: Sendable {
    let lower: Bytes
    let upper: Bytes
    /// The pairs that were written in the range since it was removed.
    var pairs = MemoryBackend()

    func contains(_ key: Bytes) -> Bool { compare(lower, key) <= 0 && compare(key, upper) < 0 }
  }

  /// Every access looks at all layers, so their number has a limit.
  private static let countMax = 64

  /// The ranges, oldest first. A later one hides the earlier ones.
  var layers: [Layer] = []

  /// Returns the position of the layer that holds a key; nil if the store does.
  func layer(of key: Bytes) -> Int? { layers.isEmpty ? nil : layers.lastIndex { $0.contains(key) } }

  /// Hides a range. Returns false if the caller must remove its pairs one by one instead. That is cheap if the range
  /// is hidden already, because all of its pairs are then new.
  mutating func hide(from lower: Bytes, to upper: Bytes) -> Bool {
    guard layers.count < Self.countMax,
      !layers.contains(where: { $0.contains(lower) && compare(upper, $0.upper) <= 0 })
    else { return false }
    layers.append(Layer(lower: lower, upper: upper))
    return true
  }

  /// Divides a range into parts, in ascending order. Each has the position of its layer, or nil for the store.
  func parts(from lower: Bytes, to upper: Bytes?) -> [(lower: Bytes, upper: Bytes?, layer: Int?)] {
    let borders = layers.flatMap { [$0.lower, $0.upper] }
      .filter { border in compare(lower, border) < 0 && upper.map { compare(border, $0) < 0 } ?? true }
      .sorted { compare($0, $1) < 0 }
    return zip([lower] + borders, borders.map { Optional($0) } + [upper])
      .filter { $0.0 != $0.1 }.map { ($0.0, $0.1, layer(of: $0.0)) }
  }
}
