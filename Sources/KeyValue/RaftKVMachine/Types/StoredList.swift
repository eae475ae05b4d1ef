import RaftCore

/// Elements in order. A short list is packed, and a longer one is in a tree. Elements that haven't been converted follow
/// those of the tree, in a ``LegacyList``.
struct StoredList: PackableCollectionType {
  static var kind: StoredValue.Kind { .list }
  private(set) var record: StoredCollection

  init(_ record: StoredCollection) { self.record = record }

  enum End {
    case left, right
  }

  private var positions: LegacyList {
    get { LegacyList(record: record.recordPart) }
    set { record.recordPart = newValue.record }
  }

  /// Whether the tree takes a new element at an index.
  private func isInTree(new index: Int) -> Bool { record.hasTree && index <= record.tree.count }

  mutating func take(_ member: Bytes, _ value: Bytes, _ store: inout Keyspace) throws(CommandError) {
    try push(value, .right, &store)
  }

  /// Inserts an element into a packed list. If it doesn't fit, unpacks the list instead, and returns false.
  private mutating func pack(_ element: some ByteString, at index: Int, _ store: inout Keyspace)
    throws(CommandError) -> Bool
  {
    guard record.isPacked else { return false }
    let size = record.packed.bytes.count
    // Redis has one more byte for each element.
    guard size + count + element.count + 2 <= PackedSmallCollection.listBytesMax else {
      try unpack(&store)
      return false
    }
    try store.meter.charge(
      index == 0 || index == count ? WorkMeter.wordUnits + element.count + size / 16 : record.packed.passUnits
    )
    element.lend { record.packed.insertRow(PackedItem($0), at: record.packed.offset(ofRow: index)) }
    return true
  }

  func element(_ index: Int, _ store: inout Keyspace) throws(CommandError) -> Bytes {
    if record.isPacked || index < record.tree.count {
      return try elements(index..<index + 1, &store).first ?? []
    }
    return try positions.element(index - record.tree.count, &store)
  }

  mutating func set(
    _ element: Bytes, at index: Int, _ store: inout Keyspace
  ) throws(CommandError) {
    if record.isPacked {
      record.packed.removeRows(index..<index + 1)
      return try insert(element, at: index, &store)
    }
    let beyond = index - record.tree.count
    guard beyond < 0 else { return try positions.set(element, at: beyond, &store) }
    var cursor = try TreeReader.seek(.rank(index), in: record, &store)
    try element.borrow { value throws(CommandError) in
      try TreeEditor.put(.empty, value, at: &cursor, replaces: true, in: &record, &store)
    }
  }

  mutating func push(
    _ element: some ByteString, _ end: End, _ store: inout Keyspace
  ) throws(CommandError) {
    let index = end == .left ? 0 : count
    if try pack(element, at: index, &store) { return }
    guard isInTree(new: index) else { return try positions.push(element, end, &store) }
    try element.borrow { value throws(CommandError) in
      try TreeEditor.insert(.empty, value, at: index, in: &record, &store)
    }
  }

  /// Adds elements at the right end. Many go into a tree leaf by leaf.
  mutating func append(count: Int, _ store: inout Keyspace, _ element: (Int) -> some ByteString)
    throws(CommandError)
  {
    var (rest, appender) = (0..<count, TreeAppender())
    while let index = rest.first, rest.count < 8 || !record.changesByPages(by: store.rules) {
      try push(element(index), .right, &store)
      rest = rest.dropFirst()
    }
    for index in rest {
      try element(index).borrow { value throws(CommandError) in
        try appender.add(.empty, value, to: &record, &store)
      }
    }
    try appender.finish(&record, &store)
  }

  /// Removes elements from an end, outermost first.
  mutating func pop(_ count: Int, _ end: End, _ store: inout Keyspace) throws(CommandError) -> [Bytes] {
    guard record.isPacked || record.hasTree else { return try positions.pop(count, end, &store) }
    let range = end == .left ? 0..<min(count, record.count) : max(record.count - count, 0)..<record.count
    var found: [Bytes] = []
    if record.hasTree, record.recordCount == 0, !range.isEmpty {
      try store.meter.gather(items: range.count)
      var (cursor, bytes) = (try TreeReader.seek(.rank(range.lowerBound), in: record, &store), 0)
      let limit = store.meter.replyLimit
      try TreeReader.visit(from: cursor, before: range.upperBound, in: record, &store) {
        _, element throws(CommandError) in
        bytes += element.count
        try limit.check(bytes)
        found.append(element.array)
        return true
      }
      try TreeEditor.remove(range.count, at: &cursor, from: &record, &store)
    } else {
      try read(range, into: &found, &store)
      try drop(range, at: end, &store)
    }
    if end == .right { found.reverse() }
    return found
  }

  /// Removes a range of indices at an end.
  private mutating func drop(_ range: Range<Int>, at end: End, _ store: inout Keyspace) throws(CommandError) {
    guard !record.isPacked else { return record.packed.removeRows(range) }
    for _ in record.recordRanks(in: range) ?? 0..<0 { try positions.dropElement(end, &store) }
    try TreeEditor.remove(range, from: &record, &store)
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
    if record.isPacked {
      try store.meter.charge(record.packed.units(copying: range.count))
      return record.packed.visit(range) { $0.next().lend { found.add($0) } }
    }
    try store.meter.gather(items: range.count)
    var bytes = 0
    let limit = store.meter.replyLimit
    try TreeReader.visit(range, in: record, &store) { _, element throws(CommandError) in
      bytes += element.count + Reply.overheadBytes
      try limit.check(bytes)
      found.add(element)
      return true
    }
    if let rest = record.recordRanks(in: range) { try positions.read(rest, into: &found, &store) }
  }

  /// Returns the indices of elements that equal a value, in the order of the search.
  ///
  /// - Parameters:
  ///   - isReversed: Whether the search starts at the end.
  ///   - limit: The maximum number of indices.
  ///   - visitedMax: The maximum number of elements to compare.
  func indices(
    of element: ArraySlice<UInt8>, isReversed: Bool = false, limit: Int,
    visitedMax: Int = .max, _ store: inout Keyspace
  ) throws(CommandError) -> [Int] {
    if record.isPacked {
      let visited = isReversed ? max(count - visitedMax, 0)..<count : 0..<min(visitedMax, count)
      try store.meter.charge(2 * record.packed.passUnits)
      let matches: [Bool] = element.lend { bytes in
        let sought = PackedItem(bytes)
        return record.packed.rows(visited) { $0.next().equals(sought) }
      }
      let all = visited.filter { matches[$0 - visited.lowerBound] }
      try store.meter.charge(min(all.count, limit) * WorkMeter.visitUnits)
      return isReversed ? all.suffix(limit).reversed() : Array(all.prefix(limit))
    }
    guard record.hasTree else {
      return try positions.indices(
        of: element, isReversed: isReversed, limit: limit, visitedMax: visitedMax, &store)
    }
    guard isReversed else {
      return try search(0..<min(visitedMax, count), for: element, limit: limit, &store)
    }
    // Leaves are only read forwards, so the search moves back in growing portions.
    var (found, rest, portion) = ([Int](), max(count - visitedMax, 0)..<count, 4)
    while !rest.isEmpty, found.count < limit {
      found += try search(rest.suffix(portion), for: element, limit: .max, &store).reversed()
      (rest, portion) = (rest.dropLast(portion), min(2 * portion, 1_024))
    }
    return Array(found.prefix(limit))
  }

  private func search(
    _ range: Range<Int>, for element: ArraySlice<UInt8>, limit: Int, _ store: inout Keyspace
  )
    throws(CommandError) -> [Int]
  {
    var (found, index) = ([Int](), range.lowerBound)
    let goesOn = try element.borrow { sought throws(CommandError) in
      try TreeReader.visit(range, in: record, units: WorkMeter.wordUnits, isKept: false, &store) { _, other in
        if other.equals(sought) { found.append(index) }
        index += 1
        return found.count < limit
      }
    }
    if goesOn, let rest = record.recordRanks(in: range) {
      try positions.visitElements(from: rest.lowerBound, &store) { position, other in
        if other[...] == element { found.append(record.tree.count + position) }
        return found.count < limit && position + 1 < rest.upperBound
      }
    }
    try store.meter.charge(found.count * WorkMeter.commandUnits)
    return found
  }

  /// Inserts an element before the one at `index`.
  mutating func insert(
    _ element: Bytes, at index: Int, _ store: inout Keyspace
  ) throws(CommandError) {
    if try pack(element, at: index, &store) { return }
    let beyond = index - record.tree.count
    guard isInTree(new: index) else { return try positions.insert(element, at: beyond, &store) }
    try element.borrow { value throws(CommandError) in
      try TreeEditor.insert(.empty, value, at: index, in: &record, &store)
    }
  }

  /// Removes the elements at the given indices, which must be in ascending order.
  mutating func remove(_ indices: [Int], _ store: inout Keyspace) throws(CommandError) {
    guard let first = indices.first, let last = indices.last else { return }
    if record.isPacked {
      let offsets: [Int] = record.packed.rows(first..<last + 1) { $0.offset }
      for index in indices.reversed() { record.packed.removeRows(at: offsets[index - first]) }
      return
    }
    let treeCount = record.tree.count
    var rest = indices.prefix { $0 < treeCount }
    if last >= treeCount {
      try positions.remove(indices.dropFirst(rest.count).map { $0 - treeCount }, &store)
    }
    while let end = rest.popLast() {
      var start = end
      while rest.last == start - 1 { start = rest.removeLast() }
      try TreeEditor.remove(start..<end + 1, from: &record, &store)
    }
  }

  /// Removes all elements outside of a range. It either removes the others or copies the remaining ones,
  /// whichever is less work.
  func trim(to range: Range<Int>, _ store: inout Keyspace) throws(CommandError) {
    guard !range.isEmpty else {
      try store.remove(namespace: record.namespace, key: record.key)
      return
    }
    guard range.count < record.count else { return }
    var trimmed = self
    if record.isPacked { try store.meter.charge(record.packed.passUnits) }
    // A copy pays only if it may be packed.
    let isPruned =
      record.changesByPages(by: store.rules) && range.count > PackedSmallCollection.listBytesMax / 2
    if record.isPacked || isPruned || record.count - range.count <= 2 * range.count {
      try trimmed.drop(range.upperBound..<count, at: .right, &store)
      try trimmed.drop(0..<range.lowerBound, at: .left, &store)
    } else {
      trimmed = try Self.create(record.key, in: record.namespace, &store)
      trimmed.record.expiry = record.expiry
      let kept = try elements(range, &store)
      try trimmed.append(count: kept.count, &store) { kept[$0] }
    }
    try trimmed.save(&store)
  }
}
