import RaftCore

/// The elements of a list from before feature level 9. Each has a record, and their positions are consecutive. If an element
/// is inserted or removed in the middle, the elements on the shorter side move.
struct LegacyList {
  typealias End = StoredList.End

  var record: StoredCollection

  private var count: Int { record.count }

  func element(_ index: Int, _ store: inout Keyspace) throws(CommandError) -> Bytes {
    try store.member(record.stored(position: record.first &+ Int64(index))) ?? []
  }

  mutating func set(
    _ element: Bytes, at index: Int, _ store: inout Keyspace
  ) throws(CommandError) {
    try store.setMember(record.stored(position: record.first &+ Int64(index)), to: element)
  }

  mutating func push(
    _ element: some ByteString, _ end: End, _ store: inout Keyspace
  ) throws(CommandError) {
    if end == .left { record.first -= 1 }
    record.count += 1
    let position = record.first &+ Int64(end == .left ? 0 : record.count - 1)
    try store.addMember(record.stored(position: position), element, units: WorkMeter.memberUnits)
  }

  /// Removes elements from an end, outermost first.
  mutating func pop(_ count: Int, _ end: End, _ store: inout Keyspace) throws(CommandError) -> [Bytes] {
    var (found, bytes) = ([Bytes](), 0)
    let limit = store.meter.replyLimit
    for _ in 0..<min(count, record.count) {
      let index = end == .left ? 0 : record.count - 1
      let element = try store.removeMember(record.stored(position: record.first &+ Int64(index))) ?? []
      bytes += element.count
      try limit.check(bytes)
      found.append(element)
      if end == .left { record.first += 1 }
      record.count -= 1
    }
    return found
  }

  /// Visits the records of the elements from an index on, until `visit` returns false.
  func visitElements(
    from index: Int, _ store: inout Keyspace, _ visit: (Int, Bytes) throws(CommandError) -> Bool
  ) throws(CommandError) {
    guard index < record.count else { return }
    let lower = Bytes(
      record.stored(position: record.first &+ Int64(index)).array.dropFirst(record.restOffset))
    var index = index
    try store.visitStored(.members, of: record, from: lower) { _, element throws(CommandError) in
      defer { index += 1 }
      guard index < record.count else { return false }
      return try visit(index, element)
    }
  }

  /// Returns the elements in a range of indices.
  func elements(_ range: Range<Int>, _ store: inout Keyspace) throws(CommandError) -> [Bytes] {
    var found: [Bytes] = []
    try read(range, into: &found, &store)
    return found
  }

  /// Adds the elements in a range of indices to a list.
  func read(_ range: Range<Int>, into found: inout some ByteStringCollector, _ store: inout Keyspace)
    throws(CommandError)
  {
    var bytes = 0
    let limit = store.meter.replyLimit
    guard !range.isEmpty else { return }
    try visitElements(from: range.lowerBound, &store) { index, element throws(CommandError) in
      bytes += element.count + Reply.overheadBytes
      try limit.check(bytes)
      found.add(element)
      return index + 1 < range.upperBound
    }
  }

  /// Returns the indices of elements that equal a value, in the order of the search.
  func indices(
    of element: ArraySlice<UInt8>, isReversed: Bool = false, limit: Int,
    visitedMax: Int = .max, _ store: inout Keyspace
  ) throws(CommandError) -> [Int] {
    var found: [Int] = []
    guard isReversed else {
      try visitElements(from: 0, &store) { index, other in
        if other[...] == element { found.append(index) }
        return found.count < limit && index + 1 < visitedMax
      }
      return found
    }
    // The stores only scan forwards, so the search moves back in portions.
    let first = max(count - visitedMax, 0)
    var end = count
    while end > first, found.count < limit {
      let (start, known) = (max(end - 1_024, first), found.count)
      try visitElements(from: start, &store) { index, other in
        if other[...] == element { found.append(index) }
        return index + 1 < end
      }
      found[known...].reverse()
      end = start
    }
    return Array(found.prefix(limit))
  }

  /// Inserts an element before the one at `index`.
  mutating func insert(
    _ element: Bytes, at index: Int, _ store: inout Keyspace
  ) throws(CommandError) {
    if index < record.count / 2 {
      let moved = try elements(0..<index, &store)
      record.first -= 1
      record.count += 1
      for (place, element) in moved.enumerated() { try set(element, at: place, &store) }
    } else {
      let moved = try elements(index..<record.count, &store)
      record.count += 1
      for (place, element) in moved.enumerated() { try set(element, at: index + 1 + place, &store) }
    }
    try set(element, at: index, &store)
  }

  /// Removes the elements at the given indices, which must be in ascending order.
  mutating func remove(_ indices: [Int], _ store: inout Keyspace) throws(CommandError) {
    guard let first = indices.first, let last = indices.last else { return }
    let removed = Set(indices)
    if last < record.count - first {
      // The remaining elements before the last removed one move towards it.
      let kept = try elements(0..<last + 1, &store).enumerated().filter { !removed.contains($0.offset) }
      _ = try pop(last + 1, .left, &store)
      for (_, element) in kept.reversed() { try push(element, .left, &store) }
    } else {
      let kept = try elements(first..<record.count, &store).enumerated().filter {
        !removed.contains(first + $0.offset)
      }
      _ = try pop(record.count - first, .right, &store)
      for (_, element) in kept { try push(element, .right, &store) }
    }
  }

  mutating func dropElement(_ end: End, _ store: inout Keyspace) throws(CommandError) {
    try store.removeMember(
      record.stored(position: record.first &+ Int64(end == .left ? 0 : record.count - 1)))
    if end == .left { record.first += 1 }
    record.count -= 1
  }
}
