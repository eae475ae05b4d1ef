import RaftCore
import RaftStore
import RaftSystem
import Synchronization

/// The rows that a table had in a database at one instant. Any thread may read them.
final class StoredRows: Sendable {
  /// The number of rows that stay decoded after a lookup, and the most that each may take in the database, in bytes.
  private static var cached: (count: Int, bytes: Int) { (1 << 12, 1 << 10) }

  let type: TableType
  let access: DatabaseAccess
  private let name: String
  private let view: MachineDeviceView
  private let range: RowRecords
  /// A command usually reads a row before it changes it. The array is empty until the first lookup.
  private let cache = Mutex<[RowEntry?]>([])

  init(of slot: TableSlot, in view: MachineDeviceView, _ access: DatabaseAccess) {
    (type, name, range, self.view, self.access) = (
      slot.type, slot.name, RowRecords(of: slot.name), view, access
    )
  }

  func find(_ key: RowKey) -> TableObject? {
    let hash = (key.high ^ key.low &* 31) &* 0x9E37_79B9_7F4A_7C15
    let place = Int(hash >> 40) % Self.cached.count
    if let known = cache.withLock({ $0.isEmpty ? nil : $0[place] }), known.key == key { return known.value }
    do throws(StoreError) {
      let bytes = try view.get(range.key(key))
      var attempt: SharedDecodingState?
      let row = try bytes.map { bytes throws(StoreError) in try decode(bytes, at: key, in: &attempt) }
      guard bytes?.count ?? 0 <= Self.cached.bytes else { return row }
      cache.withLock { cache in
        if cache.isEmpty { cache = Array(repeating: nil, count: Self.cached.count) }
        cache[place] = RowEntry(key: key, value: row)
      }
      return row
    } catch {
      access.report(error)
      return nil
    }
  }

  func decode(_ bytes: Bytes, at key: RowKey, in attempt: inout SharedDecodingState?) throws(StoreError)
    -> TableObject
  {
    var reader = ByteReader(bytes)
    do throws(MalformedBytes) { return try type.decode(&reader, &attempt) } catch {
      throw .failed(FatalFailureCause.machine.label(type.fault(error, in: name, at: key)))
    }
  }

  /// A position among the rows. It reads a few at first, so that a scan that ends early costs little.
  struct Cursor: Sendable {
    private let rows: StoredRows
    /// The records that remain to be read; nil if there are none.
    private var unread: (start: Bytes, end: Bytes)?
    private let isDescending: Bool
    private var portion: [(key: RowKey, bytes: Bytes)] = []
    private var position = 0

    init(_ rows: StoredRows, from lower: RowKey, to upper: RowKey?, isDescending: Bool = false) {
      (self.rows, self.isDescending) = (rows, isDescending)
      if upper.map({ lower < $0 }) ?? true {
        unread = (rows.range.key(lower), upper.map(rows.range.key) ?? rows.range.end)
      }
    }

    /// Returns the key of the current row; nil at the end.
    mutating func currentKey() throws(StoreError) -> RowKey? {
      while position == portion.count, let (start, end) = unread.take() { try read(from: start, to: end) }
      return position < portion.count ? portion[position].key : nil
    }

    var bytes: Bytes { portion[position].bytes }

    func row() throws(StoreError) -> TableObject {
      var attempt: SharedDecodingState?
      return try rows.decode(bytes, at: portion[position].key, in: &attempt)
    }

    mutating func advance() { position += 1 }

    private mutating func read(from start: Bytes, to end: Bytes) throws(StoreError) {
      let (wanted, range) = ((count: min(max(4 * portion.count, 2), 2_048), bytes: 1 << 20), rows.range)
      var (found, size) = ([(key: RowKey, bytes: Bytes)](), 0)
      let first =
        isDescending
        ? try rows.view.startOfLast(wanted.count, bytes: wanted.bytes, from: start, to: end) : start
      var rest: (start: Bytes, end: Bytes)? = first == start ? nil : (start, first)
      try rows.view.scan(from: first, to: end) { [isDescending] key, bytes in
        found.append((range.rowKey(in: key), bytes))
        size += bytes.count
        guard !isDescending, found.count == wanted.count || size >= wanted.bytes else { return true }
        rest = (key + [0], end)
        return false
      }
      (portion, position, unread) = (isDescending ? found.reversed() : found, 0, rest)
    }
  }
}

/// The keys of one table's rows in a database.
struct RowRecords: Sendable {
  let start: Bytes
  let end: Bytes

  init(of table: String) {
    let prefix = [TableDatabase.Record.row.rawValue] + table.encoded()
    (start, end) = (prefix + [0], prefix + [1])
  }

  func key(_ key: RowKey) -> Bytes {
    var writer = ByteWriter(capacity: start.count + key.byteCount)
    writer.writeRaw(start)
    key.write(into: &writer)
    return writer.bytes
  }

  func rowKey(in record: Bytes) -> RowKey { RowKey(record[start.count...]) }
}

/// The place where errors of a database go, because a table's methods don't throw.
final class DatabaseAccess: Sendable {
  let state: MachineState
  /// The thread that runs a command or a query; 0 if there is none.
  private let user = Atomic<UInt>(0)

  init(_ state: MachineState) { self.state = state }

  private static var thread: UInt { withUnsafeBytes(of: pthread_self()) { $0.load(as: UInt.self) } }

  /// Says that this thread begins or ends work after which the replica looks at the state's failure.
  func setInUse(_ isInUse: Bool) { user.store(isInUse ? Self.thread : 0, ordering: .relaxed) }

  /// Stops the replica, before anyone sees the result of its work. The reader of a view has nobody who could withhold its
  /// result, and must not take a row for absent.
  func report(_ error: StoreError) {
    precondition(user.load(ordering: .relaxed) == Self.thread, "a view of a table can't be read: \(error)")
    state.fail(error)
  }
}
