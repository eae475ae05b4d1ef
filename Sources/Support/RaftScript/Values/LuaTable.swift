import RaftCore
import RaftSystem

/// A table of a script. It holds values at 1, 2, 3 and so on, and others at any keys.
///
/// Pairs are visited in the order in which they were added, on every machine. Counter-example to the order of
/// a hash table: two replicas store the first key that `pairs` gives them, and differ forever.
package final class LuaTable: @unchecked Sendable {
  /// The values at 1, 2, 3 and so on. The last one is never nil.
  private(set) var array: [LuaValue] = []
  /// All other pairs. Because a loop may be at a removed pair, that pair stays with nil as its value until
  /// others are added.
  private var entries: [(key: LuaValue, value: LuaValue)] = []
  /// The position of each entry, once there are too many for a linear search.
  private var places: [Key: Int] = [:]
  private var removedCount = 0
  /// The bytes of long keys that were hashed again, and that the run has not been charged for yet.
  var rehashedBytes = 0
  private static let searchedCount = 8

  /// The metatable, which defines the table's behavior.
  package var metatable: LuaTable?
  /// Whether the table is read-only for scripts.
  package private(set) var isReadOnly = false
  /// The table's number within its run, in order of creation.
  var number = 0

  private enum Key: Hashable {
    case boolean(Bool)
    case number(Double)
    case string(Bytes)
    case object(ObjectIdentifier)
    case null

    func hash(into hasher: inout Hasher) {
      switch self {
      case .number(let number): hasher.combine(number)
      // Much faster than hashing each byte separately.
      case .string(let bytes): bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
      case .object(let object): hasher.combine(object)
      case .boolean, .null: break
      }
    }
  }

  /// Creates an empty table.
  package init() {}

  /// Sets the values of an empty table at 1, 2, 3 and so on.
  @inline(__always) func fill(_ write: (inout [LuaValue]) -> Void) {
    write(&array)
    dropTrailingNils()
  }

  /// The number of values at 1, 2, 3 and so on.
  package var count: Int { array.count }

  /// Whether the table holds any other pairs.
  package var hasNames: Bool { removedCount < entries.count }

  /// The value at a name.
  package subscript(name: String) -> LuaValue {
    get { self[.text(name)] }
    set { self[.text(name)] = newValue }
  }

  /// The value at a key, or nil if there is none.
  package subscript(key: LuaValue) -> LuaValue {
    get {
      if case .number(let number) = key, let place = arrayPlace(number) { return array[place] }
      return place(of: key).map { entries[$0].value } ?? .nil
    }
    set {
      guard case .number(let number) = key else { return set(newValue, behind: key) }
      if let place = arrayPlace(number) {
        array[place] = newValue
        if place == array.count - 1 { dropTrailingNils() }
      } else if number == Double(array.count + 1) {
        if newValue.isNil { return set(.nil, behind: key) }
        append(newValue)
      } else {
        set(newValue, behind: key)
      }
    }
  }

  @inline(__always) private func arrayPlace(_ number: Double) -> Int? {
    guard number >= 1, number <= Double(array.count) else { return nil }
    let index = Int(number)
    return Double(index) == number ? index - 1 : nil
  }

  /// Appends a value to the array.
  func append(_ value: LuaValue) {
    array.append(value)
    takeFollowing()
  }

  /// Inserts a value into the array, and shifts the ones after it.
  func insert(_ value: LuaValue, at place: Int) {
    array.insert(value, at: place)
    takeFollowing()
  }

  /// Moves pairs into the array if they now continue it.
  private func takeFollowing() {
    while removedCount < entries.count {
      let next = LuaValue.number(Double(array.count + 1))
      guard let place = place(of: next), !entries[place].value.isNil else { return }
      array.append(entries[place].value)
      set(.nil, behind: next)
    }
  }

  /// Removes a value from the array, and shifts the ones after it.
  func remove(at place: Int) -> LuaValue {
    defer { dropTrailingNils() }
    return array.remove(at: place)
  }

  /// Replaces the array with the same values in a different order.
  func replaceArray(_ values: [LuaValue]) { array = values }

  private func dropTrailingNils() {
    while !array.isEmpty, array[array.count - 1].isNil { array.removeLast() }
  }

  // MARK: - Other pairs

  /// Returns the position of a key among the other pairs.
  func place(of key: LuaValue) -> Int? {
    if entries.count <= Self.searchedCount { return entries.firstIndex { $0.key.isSame(as: key) } }
    return Self.key(key).flatMap { places[$0] }
  }

  private func set(_ value: LuaValue, behind key: LuaValue) {
    if let place = place(of: key) {
      removedCount += (value.isNil ? 1 : 0) - (entries[place].value.isNil ? 1 : 0)
      entries[place].value = value
      return
    }
    guard !value.isNil else { return }
    if removedCount > max(entries.count / 2, Self.searchedCount) { compact() }
    entries.append((key, value))
    if entries.count == Self.searchedCount + 1 {
      index()
    } else if entries.count > Self.searchedCount, let key = Self.key(key) {
      places[key] = entries.count - 1
    }
  }

  private func compact() {
    entries.removeAll { $0.value.isNil }
    removedCount = 0
    places = [:]
    if entries.count > Self.searchedCount { index() }
  }

  private func index() {
    for (place, entry) in entries.enumerated() {
      if entry.key.length > 256 { rehashedBytes += entry.key.length }
      if let key = Self.key(entry.key) { places[key] = place }
    }
  }

  private static func key(_ value: LuaValue) -> Key? {
    switch value {
    case .nil, .cell: nil
    case .boolean(let value): .boolean(value)
    case .number(let number): .number(number)
    case .string(let bytes): .string(bytes)
    case .table(let table): .object(ObjectIdentifier(table))
    case .function(let function): .object(ObjectIdentifier(function))
    case .null: .null
    }
  }

  // MARK: - Shortcuts

  /// Returns the value at a key in the array, or nil for any other key.
  @inline(__always) package func item(at key: Double) -> LuaValue {
    guard let place = arrayPlace(key) else { return .nil }
    return array[place]
  }

  /// Returns the value at a position among the other pairs, or nil if that position doesn't hold the name.
  @inline(__always) func value(at place: Int, named name: LuaValue) -> LuaValue {
    holds(name, at: place) ? entries[place].value : .nil
  }

  private func holds(_ name: LuaValue, at place: Int) -> Bool {
    guard place < entries.count, case .string(let bytes) = name else { return false }
    return entries[place].key.isString(bytes)
  }

  /// Replaces a value in the array, or appends one. Returns false if storing it would involve more than that.
  @inline(__always) func storeItem(_ value: LuaValue, at key: Double) -> Bool {
    guard isPlain, !value.isNil else { return false }
    if let place = arrayPlace(key) {
      guard !array[place].isNil else { return false }
      array[place] = value
    } else {
      guard key == Double(array.count + 1), metatable == nil, !hasNames else { return false }
      array.append(value)
    }
    return true
  }

  /// Replaces the value at a position among the other pairs. Returns false if that position doesn't hold the name, or
  /// if storing the value would involve more.
  @inline(__always) func replaceValue(at place: Int, named name: LuaValue, with value: LuaValue) -> Bool {
    guard isPlain, holds(name, at: place), !entries[place].value.isNil, !value.isNil else { return false }
    entries[place].value = value
    return true
  }

  private var isPlain: Bool { !isReadOnly && rehashedBytes == 0 }

  // MARK: - All pairs

  /// Finds the pair after `key`, or the first pair if `key` is nil.
  ///
  /// - Parameter guess: A position among the other pairs that may hold `key`. It becomes that of the result.
  /// - Returns: The pair and the number of positions passed to find it, or nil if the key does not exist.
  func next(after key: LuaValue, guess: inout Int) -> (pair: (key: LuaValue, value: LuaValue)?, passed: Int)?
  {
    let start: Int
    if key.isNil {
      start = 0
    } else if case .number(let number) = key, let place = arrayPlace(number) {
      start = place + 1
    } else if let place = guess < entries.count && entries[guess].key.isSame(as: key) ? guess : place(of: key)
    {
      start = array.count + place + 1
    } else if case .number(let number) = key, number > Double(array.count) {
      // A loop has removed the last value of the array while it was at that value.
      start = array.count
    } else {
      return nil
    }
    var place = start
    while place < array.count {
      if !array[place].isNil { return ((.number(Double(place + 1)), array[place]), place - start) }
      place += 1
    }
    while place < array.count + entries.count {
      guess = place - array.count
      if !entries[guess].value.isNil { return (entries[guess], place - start) }
      place += 1
    }
    return (nil, place - start)
  }

  /// All pairs, in order.
  package var pairs: [(key: LuaValue, value: LuaValue)] {
    var pairs: [(key: LuaValue, value: LuaValue)] = []
    for (place, value) in array.enumerated() where !value.isNil {
      pairs.append((.number(Double(place + 1)), value))
    }
    for entry in entries where !entry.value.isNil { pairs.append(entry) }
    return pairs
  }

  /// The maximum number of pairs.
  package var placeCount: Int { array.count + entries.count }

  /// Releases everything in the table, which then behaves like a new one.
  func removeAll() {
    array.recycle()
    entries.recycle()
    if !places.isEmpty { places = [:] }
    (removedCount, rehashedBytes, metatable) = (0, 0, nil)
  }

  /// Makes the table and all tables in it read-only for scripts.
  package func protect() {
    guard !isReadOnly else { return }
    isReadOnly = true
    for (_, value) in pairs { if case .table(let table) = value { table.protect() } }
  }
}
