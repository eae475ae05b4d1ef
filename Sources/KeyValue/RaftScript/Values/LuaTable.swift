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
  private var places = LuaKeyIndex()
  private var removedCount = 0
  /// The bytes of long keys that were hashed again, and that the run has not been charged for yet.
  var rehashedBytes = 0
  private static let searchedCount = 8
  /// The room that an array or a list of pairs gets for its first element. It saves growing twice.
  private static let firstCapacity = 4

  /// The metatable, which defines the table's behavior.
  package var metatable: LuaTable?
  /// Whether the table is read-only for scripts.
  package private(set) var isReadOnly = false
  /// The table's number within its run, in order of creation.
  var number = 0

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
    get { key.lend { value(for: $0) } }
    set { set(newValue, for: key) }
  }

  @inline(__always) func value(for key: BorrowedLuaValue) -> LuaValue {
    position(of: key).map { value(at: $0) } ?? .nil
  }

  /// Returns the value at a key, which is valid until the table changes.
  func borrow(_ key: BorrowedLuaValue) -> BorrowedLuaValue {
    position(of: key).map { borrowValue(at: $0) } ?? .nil
  }

  /// Returns the position of a key among all pairs. Its value may be nil.
  @inline(__always) func position(of key: BorrowedLuaValue) -> Int? {
    if case .number(let number) = key, let place = arrayPlace(number) { return place }
    return place(of: key).map { array.count &+ $0 }
  }

  @inline(__always) func set(_ value: consuming LuaValue, for key: LuaValue) {
    guard case .number(let number) = key else { return set(value, behind: key) }
    if let place = arrayPlace(number) {
      array[place] = value
      if place == array.count - 1 { dropTrailingNils() }
    } else if number == Double(array.count + 1), !value.isNil {
      append(value)
    } else {
      set(value, behind: key)
    }
  }

  @inline(__always) private func arrayPlace(_ number: Double) -> Int? {
    guard number >= 1, number <= Double(array.count) else { return nil }
    let index = Int(number)
    return Double(index) == number ? index - 1 : nil
  }

  /// Appends a value to the array.
  func append(_ value: consuming LuaValue) {
    extendArray(with: value)
    takeFollowing()
  }

  @inline(__always) private func extendArray(with value: consuming LuaValue) {
    if array.capacity == 0 { array.reserveCapacity(Self.firstCapacity) }
    array.append(value)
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
      guard let place = place(of: next.borrowed), !entries[place].value.isNil else { return }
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
  func place(of key: BorrowedLuaValue) -> Int? {
    guard entries.count <= Self.searchedCount else { return place(of: key, hash: LuaKeyIndex.hash(of: key)) }
    for place in entries.indices where holds(key, at: place) { return place }
    return nil
  }

  @inline(__always) private func place(of key: BorrowedLuaValue, hash: UInt32) -> Int? {
    places.place(of: hash) { holds(key, at: $0) }
  }

  private func set(_ value: consuming LuaValue, behind key: LuaValue) {
    let hash = entries.count > Self.searchedCount ? key.lend(LuaKeyIndex.hash) : nil
    if let place = key.lend({ key in hash.map { place(of: key, hash: $0) } ?? place(of: key) }) {
      removedCount += (value.isNil ? 1 : 0) - (entries[place].value.isNil ? 1 : 0)
      entries[place].value = value
      return
    }
    guard !value.isNil else { return }
    if removedCount > max(entries.count / 2, Self.searchedCount) { compact() }
    if entries.capacity == 0 { entries.reserveCapacity(Self.firstCapacity) }
    entries.append((key, value))
    if entries.count == Self.searchedCount + 1 {
      index()
    } else if entries.count > Self.searchedCount, let hash {
      places.add(entries.count - 1, for: hash)
    }
  }

  private func compact() {
    entries.removeAll { $0.value.isNil }
    removedCount = 0
    places = LuaKeyIndex()
    if entries.count > Self.searchedCount { index() }
  }

  private func index() {
    for place in entries.indices {
      if entries[place].key.length > 256 { rehashedBytes += entries[place].key.length }
      places.add(place, for: LuaKeyIndex.hash(of: entries[place].key.borrowed))
    }
  }

  // MARK: - Shortcuts

  /// Returns the value at a key in the array, or nil for any other key.
  @inline(__always) package func item(at key: Double) -> LuaValue {
    guard let place = arrayPlace(key) else { return .nil }
    return array[place]
  }

  /// Returns the value at a name, and remembers its position among the other pairs as the next guess.
  @inline(__always) func value(named name: BorrowedLuaValue, guess: inout Int) -> LuaValue {
    find(name, guess: &guess) ? entries[guess].value : .nil
  }

  /// Returns the same, valid until the table changes.
  @inline(__always) func borrow(named name: BorrowedLuaValue, guess: inout Int) -> BorrowedLuaValue {
    find(name, guess: &guess) ? entries[guess].value.borrowed : .nil
  }

  @inline(__always) private func find(_ key: BorrowedLuaValue, guess: inout Int) -> Bool {
    if holds(key, at: guess) { return true }
    guard !entries.isEmpty, let place = place(of: key) else { return false }
    guess = place
    return true
  }

  @inline(__always) private func holds(_ key: BorrowedLuaValue, at place: Int) -> Bool {
    place < entries.count && entries[place].key.borrowed.isSame(as: key)
  }

  /// Replaces a value in the array with one that isn't nil, or appends that. Returns false if storing it would involve more than that.
  @inline(__always) func storeItem(_ value: @autoclosure () -> LuaValue, at key: Double) -> Bool {
    guard isPlain else { return false }
    if let place = arrayPlace(key) {
      guard !array[place].isNil else { return false }
      array[place] = value()
    } else {
      guard key == Double(array.count + 1), metatable == nil, !hasNames else { return false }
      extendArray(with: value())
    }
    return true
  }

  /// Replaces the value at a name with one that isn't nil. Returns false if storing it would involve more than that.
  @inline(__always)
  func replaceValue(named name: BorrowedLuaValue, guess: inout Int, with value: @autoclosure () -> LuaValue)
    -> Bool
  {
    guard isPlain, find(name, guess: &guess), !entries[guess].value.isNil else { return false }
    entries[guess].value = value()
    return true
  }

  private var isPlain: Bool { !isReadOnly && rehashedBytes == 0 }

  // MARK: - All pairs

  /// Finds the pair after `key`, or the first pair if `key` is nil.
  ///
  /// - Parameter guess: A position among the other pairs that may hold `key`. It becomes that of the result.
  /// - Returns: The position of the pair, which is ``placeCount`` after the last one, and the number of positions passed to
  ///   find it. Nil if the key does not exist.
  @inline(__always) func next(after key: BorrowedLuaValue, guess: inout Int) -> (place: Int, passed: Int)? {
    let start: Int
    if key.isNil {
      start = 0
    } else if case .number(let number) = key, let place = arrayPlace(number) {
      start = place + 1
    } else if let place = holds(key, at: guess) ? guess : place(of: key) {
      start = array.count + place + 1
    } else if case .number(let number) = key, number > Double(array.count) {
      // A loop has removed the last value of the array while it was at that value.
      start = array.count
    } else {
      return nil
    }
    var place = start
    while place < placeCount, !hasPair(at: place) { place += 1 }
    if place >= array.count { guess = place - array.count }
    return (place, place - start)
  }

  /// Whether a position below ``placeCount`` has a pair. Those of the array come first.
  @inline(__always) func hasPair(at place: Int) -> Bool {
    place < array.count ? !array[place].isNil : !entries[place &- array.count].value.isNil
  }

  @inline(__always) func key(at place: Int) -> LuaValue {
    place < array.count ? .number(Double(place &+ 1)) : entries[place &- array.count].key
  }

  @inline(__always) func value(at place: Int) -> LuaValue {
    place < array.count ? array[place] : entries[place &- array.count].value
  }

  @inline(__always) func borrowKey(at place: Int) -> BorrowedLuaValue {
    place < array.count ? .number(Double(place &+ 1)) : entries[place &- array.count].key.borrowed
  }

  @inline(__always) func borrowValue(at place: Int) -> BorrowedLuaValue {
    place < array.count ? array[place].borrowed : entries[place &- array.count].value.borrowed
  }

  /// The number of pairs.
  var pairCount: Int { array.indices.count { !array[$0].isNil } + entries.count - removedCount }

  /// All pairs, in order.
  package var pairs: [(key: LuaValue, value: LuaValue)] {
    (0..<placeCount).compactMap { hasPair(at: $0) ? (key(at: $0), value(at: $0)) : nil }
  }

  /// The maximum number of pairs.
  package var placeCount: Int { array.count + entries.count }

  /// Releases everything in the table, which then behaves like a new one.
  func removeAll() {
    array.recycle()
    entries.recycle()
    if !places.isEmpty { places = LuaKeyIndex() }
    (removedCount, rehashedBytes, metatable) = (0, 0, nil)
  }

  /// Makes the table and all tables in it read-only for scripts.
  package func protect() {
    guard !isReadOnly else { return }
    isReadOnly = true
    for (_, value) in pairs { if case .table(let table) = value { table.protect() } }
  }
}
