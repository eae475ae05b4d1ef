import RaftCore

/// Rows that are ordered by their keys, for the data of a ``TypedStateMachine``. See <doc:Tables>.
///
/// A table is a value, like a `Dictionary`, but a copy stays cheap when the original changes. As a field of a replica's state
/// machine, it undoes the changes of a command that throws, and with ``ReplicaStore/database(_:)`` it lives on disk.
///
/// A key is an integer, a `Bool`, a `String`, a `UUID`, or a struct of those, which is ordered by its stored properties in the
/// order of their declaration. A row is any `Codable` value without objects in it.
public struct Table<Key: Codable & Hashable & Sendable, Row: Codable & Sendable>: Sendable {
  /// It must be the only stored property, because a replica reaches it through the table's address.
  @usableFromInline var storage: TableStorage

  /// Creates an empty table.
  public init() { storage = TableStorage(TableRows(.of(Self.self))) }

  /// The number of rows.
  ///
  /// - Complexity: O(1).
  @inlinable public var count: Int { storage.count }

  /// Whether there is no row.
  @inlinable public var isEmpty: Bool { storage.count == 0 }

  /// The row of a key; nil if there is none. Assign nil to remove it.
  ///
  /// - Complexity: O(log n). A change copies the row.
  @inlinable
  public subscript(key: Key) -> Row? {
    get { Self.row(in: storage.find(rowKey(key))) }
    _modify {
      let stored = rowKey(key)
      var row = Self.row(in: storage.find(stored))
      let existed = row != nil
      defer {
        storage.set(row.map(RowBox.init), for: stored, existed: existed)
        if existed != (row != nil) {
          withUnsafePointer(to: key) { storage.respell(stored, as: $0, hasRow: !existed) }
        }
      }
      yield &row
    }
  }

  /// The row of a key, or a default if there is none.
  @inlinable
  public subscript(key: Key, default absent: @autoclosure () -> Row) -> Row {
    get { self[key] ?? absent() }
    set { self[key] = newValue }
  }

  /// Removes the row of a key, and returns it.
  @discardableResult @inlinable
  public mutating func removeValue(forKey key: Key) -> Row? { self[key].take() }

  /// Removes all rows, without reading them.
  public mutating func removeAll() { self = Table() }

  @inlinable
  func rowKey(_ key: Key) -> RowKey { withUnsafePointer(to: key) { storage.type.key(at: $0, size: .max) } }

  @inlinable
  static func row(in object: TableObject?) -> Row? {
    object.map { unsafeDowncast($0, to: RowBox<Row>.self).row }
  }
}

extension Table: ExpressibleByDictionaryLiteral {
  /// Creates a table with some rows. Of two with the same key, the later one stays.
  public init(dictionaryLiteral elements: (Key, Row)...) {
    self.init()
    for (key, row) in elements { self[key] = row }
  }
}

extension Table: Equatable where Row: Equatable {
  public static func == (one: Table, other: Table) -> Bool {
    one.count == other.count && one.elementsEqual(other) { $0 == $1 }
  }
}

extension Table: CustomStringConvertible, CustomReflectable {
  /// The first rows, in the form of a dictionary.
  public var description: String {
    let rows = prefix(20).map { "\(String(reflecting: $0.key)): \(String(reflecting: $0.value))" }
    return isEmpty ? "[:]" : "[\((rows + (count > rows.count ? ["…"] : [])).joined(separator: ", "))]"
  }

  public var customMirror: Mirror { Mirror(self, children: ["count": count]) }
}

extension Table: Codable {
  /// Encodes the rows as a `Dictionary` does.
  public func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    if let marker = storage.rows.marker { return try container.encode(marker) }
    var (rows, scan) = ([Key: Row](minimumCapacity: count), RowScan(storage))
    while let found = try scan.next() {
      rows[Self.key(storage.spellings.shown(found.key), of: storage.type)] = Self.row(in: found.row)
    }
    try container.encode(rows)
  }

  /// Decodes what a table or a `Dictionary` has encoded.
  public init(from decoder: any Decoder) throws {
    self.init()
    guard (try? String(from: decoder))?.hasPrefix(TableSlot.marker) != true else { return }
    let rows = try decoder.singleValueContainer().decode([Key: Row].self)
    for (key, row) in rows { self[key] = row }
  }
}

/// A ``Table`` as reflection finds it.
protocol AnyTable {
  static var tableType: TableType { get }
}

extension Table: AnyTable {
  static var tableType: TableType { .of(self) }
}
