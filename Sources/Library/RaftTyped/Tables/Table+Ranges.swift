import RaftCore

extension Table: Sequence {
  /// A row with its key.
  public typealias Element = (key: Key, value: Row)

  /// Some rows of a table, in the order of their keys or in the opposite one. They are read as the iteration reaches them, and later changes of the
  /// table don't affect them.
  public struct Rows: Sequence, Sendable {
    fileprivate let storage: TableStorage
    fileprivate var lower = RowKey.lowest
    fileprivate var upper: RowKey?
    fileprivate var isDescending = false

    public func makeIterator() -> Iterator {
      Iterator(
        type: storage.type, spellings: storage.spellings,
        scan: RowScan(storage, from: lower, to: upper, isDescending: isDescending))
    }

    /// The first row; nil if there is none.
    public var first: Element? { first { _ in true } }

    /// The last row; nil if there is none. No other row is read for it.
    public var last: Element? { reversed().first }

    /// Returns the first rows. Without this method, `reversed().prefix(1)` could also mean that of an array, and be ambiguous.
    public func prefix(_ count: Int) -> [Element] { Array(lazy.prefix(count)) }

    /// Returns the same rows in the opposite order, without reading them.
    public func reversed() -> Rows {
      Rows(storage: storage, lower: lower, upper: upper, isDescending: !isDescending)
    }
  }

  /// Visits rows in the order of their keys.
  public struct Iterator: IteratorProtocol, Sendable {
    fileprivate let type: TableType
    fileprivate let spellings: KeySpellings
    fileprivate var scan: RowScan

    public mutating func next() -> Element? {
      guard let found = scan.nextForProgram() else { return nil }
      return (
        Table.key(spellings.shown(found.key), of: type), unsafeDowncast(found.row, to: RowBox<Row>.self).row
      )
    }
  }

  public func makeIterator() -> Iterator { Rows(storage: storage).makeIterator() }

  public var underestimatedCount: Int { count }

  /// The row with the lowest key; nil if there is none.
  public var first: Element? { Rows(storage: storage).first }

  /// The row with the highest key; nil if there is none.
  public var last: Element? { Rows(storage: storage).last }

  /// Returns the rows in descending order of their keys, without reading them.
  public func reversed() -> Rows { Rows(storage: storage).reversed() }

  /// The keys, in ascending order.
  public var keys: some Sequence<Key> { lazy.map(\.key) }

  /// The rows, in the order of their keys.
  public var values: some Sequence<Row> { lazy.map(\.value) }

  /// Returns the rows with `lower <= key < upper`. Nil is no bound.
  public func rows(from lower: Key? = nil, to upper: Key? = nil) -> Rows {
    storage.type.preconditionOrdered()
    return Rows(storage: storage, lower: lower.map(rowKey) ?? .lowest, upper: upper.map(rowKey))
  }

  /// Returns the rows whose keys have a value in their first stored property, as in `rows(where: \.owner, is: "ada")`.
  ///
  /// - Precondition: `property` is the first stored property of the key.
  public func rows<Part>(where property: KeyPath<Key, Part>, is value: Part) -> Rows {
    precondition(
      MemoryLayout<Key>.offset(of: property) == 0,
      "rows(where:is:) needs the first stored property of \(Key.self)")
    let (type, size) = (storage.type, MemoryLayout<Part>.size)
    type.preconditionOrdered()
    return withUnsafePointer(to: value) {
      Rows(storage: storage, lower: type.key(at: $0, size: size), upper: type.key(after: $0, size: size))
    }
  }

  private func rows(from lower: Key?, through last: Key) -> Rows {
    var rows = rows(from: lower)
    rows.upper = withUnsafePointer(to: last) { storage.type.key(after: $0, size: .max) }
    return rows
  }

  static func key(_ key: RowKey, of type: TableType) -> Key {
    guard type.keys.fault == nil else {
      guard let decoded = try? CodedBytes(Bytes(key.bytes.dropLast())).decode(Key.self) else {
        preconditionFailure("\(Key.self) can't decode what it encodes")
      }
      return decoded
    }
    return withUnsafeTemporaryAllocation(of: Key.self, capacity: 1) { memory in
      if let start = memory.baseAddress { type.keys.decode(key, into: start) }
      return memory.moveElement(from: 0)
    }
  }
}

extension Table where Key: Comparable {
  /// The rows in a range of keys.
  public subscript(keys: Range<Key>) -> Rows { rows(from: keys.lowerBound, to: keys.upperBound) }

  /// The rows in a range of keys.
  public subscript(keys: ClosedRange<Key>) -> Rows { rows(from: keys.lowerBound, through: keys.upperBound) }

  /// The rows from a key on.
  public subscript(keys: PartialRangeFrom<Key>) -> Rows { rows(from: keys.lowerBound) }

  /// The rows below a key.
  public subscript(keys: PartialRangeUpTo<Key>) -> Rows { rows(to: keys.upperBound) }

  /// The rows up to a key, and its own.
  public subscript(keys: PartialRangeThrough<Key>) -> Rows { rows(from: nil, through: keys.upperBound) }
}
