import RaftCore

// The elements of lists. They have consecutive positions, so each of them is found directly, and both ends
// grow and shrink at the same cost. If an element is inserted or removed in the middle, the elements on the
// shorter side move.

extension Keyspace {
  enum ListEnd {
    case left, right
  }

  mutating func element(_ index: Int, of list: StoredCollection) throws(CommandError) -> Bytes {
    try member(list.stored(position: list.first &+ Int64(index))) ?? []
  }

  mutating func set(_ element: Bytes, at index: Int, of list: StoredCollection) throws(CommandError) {
    try setMember(list.stored(position: list.first &+ Int64(index)), to: element)
  }

  mutating func push(_ element: Bytes, _ end: ListEnd, of list: inout StoredCollection) throws(CommandError) {
    if end == .left { list.first -= 1 }
    list.count += 1
    let position = list.first &+ Int64(end == .left ? 0 : list.count - 1)
    try addMember(list.stored(position: position), element, units: WorkMeter.memberUnits)
  }

  /// Removes elements from an end, outermost first.
  mutating func pop(
    _ count: Int, _ end: ListEnd, of list: inout StoredCollection
  ) throws(CommandError) -> [Bytes] {
    var (found, bytes) = ([Bytes](), 0)
    for _ in 0..<min(count, list.count) {
      let index = end == .left ? 0 : list.count - 1
      let element = try removeMember(list.stored(position: list.first &+ Int64(index))) ?? []
      bytes += element.count
      guard bytes <= AnswerLimit.replyBytes else { throw AnswerLimit.tooLong }
      found.append(element)
      if end == .left { list.first += 1 }
      list.count -= 1
    }
    return found
  }

  /// Visits the elements from an index on, until `visit` returns false.
  mutating func visitElements(
    of list: StoredCollection, from index: Int, _ visit: (Int, Bytes) throws(CommandError) -> Bool
  ) throws(CommandError) {
    guard index < list.count else { return }
    let lower = Bytes(list.stored(position: list.first &+ Int64(index)).dropFirst(list.restOffset))
    var index = index
    try self.visit(.members, of: list, from: lower) { _, element throws(CommandError) in
      defer { index += 1 }
      guard index < list.count else { return false }
      return try visit(index, element)
    }
  }

  /// Returns the elements in a range of indices.
  mutating func elements(_ range: Range<Int>, of list: StoredCollection) throws(CommandError) -> [Bytes] {
    var (found, bytes) = ([Bytes](), 0)
    guard !range.isEmpty else { return found }
    try visitElements(of: list, from: range.lowerBound) { index, element throws(CommandError) in
      bytes += element.count + Reply.overheadBytes
      guard bytes <= AnswerLimit.replyBytes else { throw AnswerLimit.tooLong }
      found.append(element)
      return index + 1 < range.upperBound
    }
    return found
  }

  /// Inserts an element before the one at `index`.
  mutating func insert(_ element: Bytes, at index: Int, of list: inout StoredCollection) throws(CommandError)
  {
    if index < list.count / 2 {
      let moved = try elements(0..<index, of: list)
      list.first -= 1
      list.count += 1
      for (place, element) in moved.enumerated() { try set(element, at: place, of: list) }
    } else {
      let moved = try elements(index..<list.count, of: list)
      list.count += 1
      for (place, element) in moved.enumerated() { try set(element, at: index + 1 + place, of: list) }
    }
    try set(element, at: index, of: list)
  }

  /// Removes the elements at the given indices, which must be in ascending order.
  mutating func remove(_ indices: [Int], of list: inout StoredCollection) throws(CommandError) {
    guard let first = indices.first, let last = indices.last else { return }
    let removed = Set(indices)
    if last < list.count - first {
      // The remaining elements before the last removed one move towards it.
      let kept = try elements(0..<last + 1, of: list).enumerated().filter { !removed.contains($0.offset) }
      _ = try pop(last + 1, .left, of: &list)
      for (_, element) in kept.reversed() { try push(element, .left, of: &list) }
    } else {
      let kept = try elements(first..<list.count, of: list).enumerated().filter {
        !removed.contains(first + $0.offset)
      }
      _ = try pop(list.count - first, .right, of: &list)
      for (_, element) in kept { try push(element, .right, of: &list) }
    }
  }

  /// Removes all elements outside of a range. It either removes the others or copies the remaining ones,
  /// whichever is less work.
  mutating func trim(_ list: StoredCollection, to range: Range<Int>) throws(CommandError) {
    guard !range.isEmpty else {
      try remove(namespace: list.namespace, key: list.key)
      return
    }
    guard range.count < list.count else { return }
    var trimmed = list
    if list.count - range.count <= 2 * range.count {
      for _ in range.upperBound..<list.count { try dropElement(.right, of: &trimmed) }
      for _ in 0..<range.lowerBound { try dropElement(.left, of: &trimmed) }
    } else {
      trimmed = try newCollection(.list, list.key, in: list.namespace)
      trimmed.expiry = list.expiry
      for element in try elements(range, of: list) { try push(element, .right, of: &trimmed) }
    }
    try save(trimmed)
  }

  private mutating func dropElement(_ end: ListEnd, of list: inout StoredCollection) throws(CommandError) {
    try removeMember(list.stored(position: list.first &+ Int64(end == .left ? 0 : list.count - 1)))
    if end == .left { list.first += 1 }
    list.count -= 1
  }
}
