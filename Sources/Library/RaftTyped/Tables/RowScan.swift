import RaftCore
import RaftStore

/// The rows of a table between two keys, in ascending or descending order. Later changes don't affect it.
struct RowScan: Sendable {
  private let rows: TableRows
  private let lower: RowKey
  private let upper: RowKey?
  private let isDescending: Bool
  /// The newest first.
  private var layers: [RowTree.Cursor] = []
  private var stored: StoredRows.Cursor?
  /// Whether the next row is the first of the table.
  private var isAtFloor: Bool

  /// Scans the keys with `lower <= key < upper`. Nil is no bound.
  init(
    _ table: TableStorage, from lower: RowKey = .lowest, to upper: RowKey? = nil, isDescending: Bool = false
  ) {
    (rows, self.lower, self.upper, self.isDescending) = (table.rows, lower, upper, isDescending)
    let floor = rows.lowerBound
    let start = floor < lower ? lower : floor
    isAtFloor = start == floor && table.isSettled && !isDescending
    guard table.count > 0 else { return }
    func cursor(_ tree: RowTree, from key: RowKey) -> RowTree.Cursor {
      isDescending ? RowTree.Cursor(tree, below: upper) : RowTree.Cursor(tree, from: key)
    }
    if !table.pending.isEmpty {
      var pending = RowTree()
      for change in table.pending { pending.put(change) }
      layers.append(cursor(pending, from: lower))
    }
    if let spilled = table.spilled { layers.append(cursor(spilled, from: lower)) }
    for tree in [rows.recent] + rows.older { layers.append(cursor(tree, from: start)) }
    stored = rows.stored.map { StoredRows.Cursor($0, from: start, to: upper, isDescending: isDescending) }
  }

  /// Returns whether a key comes before that of an entry, or there is no entry.
  private func precedes(_ key: RowKey, _ entry: RowEntry?) -> Bool {
    guard let entry else { return true }
    return isDescending ? entry.key < key : key < entry.key
  }

  mutating func next() throws(StoreError) -> (key: RowKey, row: TableObject)? {
    while true {
      var least: RowEntry?
      for position in layers.indices {
        if let entry = layers[position].current, precedes(entry.key, least) { least = entry }
      }
      if let key = try stored?.currentKey() {
        if precedes(key, least) { least = RowEntry(key: key, value: try stored?.row()) }
        if least?.key == key { stored?.advance() }
      }
      guard let least, isDescending ? !(least.key < lower) : upper.map({ least.key < $0 }) ?? true else {
        if let upper { noteFirstKey(upper) }
        return nil
      }
      for position in layers.indices where layers[position].current?.key == least.key {
        layers[position].advance()
      }
      guard let row = least.value else { continue }
      noteFirstKey(least.key)
      return (least.key, row)
    }
  }

  /// Does the same for a program's code, which gets no errors.
  mutating func nextForProgram() -> (key: RowKey, row: TableObject)? {
    do throws(StoreError) { return try next() } catch {
      rows.stored?.access.report(error)
      (layers, stored, isAtFloor) = ([], nil, false)
      return nil
    }
  }

  private mutating func noteFirstKey(_ key: RowKey) {
    if isAtFloor { rows.raiseFloor(to: key) }
    isAtFloor = false
  }
}
