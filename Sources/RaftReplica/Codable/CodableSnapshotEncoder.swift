import RaftCore

/// Writes the bytes of a ``CodableValueTree`` into a snapshot, without building the whole tree. Arrays, dictionaries and sets
/// are encoded one element at a time.
///
/// A snapshot has the number of chunks, and then the chunks, because one array of bytes can't exceed 4 GiB. A state
/// of several chunks is therefore encoded twice, first to count them. Counter-example to a format without that number:
/// version 0.4 couldn't read it, and would compute another digest for an equal state.
struct CodableSnapshotEncoder {
  private static let chunkBytes = 1 << 20

  fileprivate var buffer = ByteWriter()
  /// The destination; nil while the chunks are counted.
  private var snapshot: SnapshotWriter?
  private var chunksDone = 0
  private var chunksMax = Int.max

  /// Writes a state.
  ///
  /// - Throws: Whatever its `encode(to:)` throws.
  static func write(_ state: some Encodable, into writer: inout SnapshotWriter) throws {
    var root = try CodableTreeEncoder.part(state, at: .root, isDeferring: true)
    var stream = CodableSnapshotEncoder()
    do {
      try stream.write(root)
    } catch {
      // A type may catch the error of a collection, but only if the collection is encoded during its call.
      (root, stream) = (.done(try CodableValueTree(encoding: state)), CodableSnapshotEncoder())
      try stream.write(root)
    }
    let count = stream.chunksDone + 1
    writer.write(count)
    if count > 1 {
      stream = CodableSnapshotEncoder()
      (stream.snapshot, stream.chunksMax) = (exchange(&writer, with: SnapshotWriter()), count)
      defer { writer = stream.snapshot.take() ?? writer }
      try stream.write(root)
    }
    writer.write(stream.buffer.bytes)
    // A type that writes the time, for example, may be shorter at the second attempt.
    for _ in stream.chunksDone + 1..<count { writer.write(Bytes()) }
  }

  /// Reads what ``write(_:into:)`` has written.
  static func read(from reader: inout SnapshotReader, depth: Int = .max) throws(MalformedBytes)
    -> CodableValueTree
  {
    var bytes: Bytes = []
    for _ in 0..<(try reader.read(UInt64.self)) { bytes += try reader.read(Bytes.self) }
    var whole = ByteReader(bytes)
    let value = try CodableValueTree(from: &whole, depth: depth)
    try whole.expectEnd()
    return value
  }

  fileprivate mutating func write(_ value: some Encodable, at place: @autoclosure () -> LinkedCodingPath)
    throws
  {
    try write(CodableTreeEncoder.part(value, at: place(), isDeferring: true))
  }

  private mutating func write(_ part: CodableTreeEncoder.ChildValue) throws {
    switch part {
    case .done(let value): value.write(into: &buffer)
    case .deferred(let collection, let place): try collection.write(to: &self, at: place)
    case .open(let draft):
      if let whole = draft.whole { return try write(whole) }
      if let elements = draft.elements {
        begin(.list, count: elements.count)
        for element in elements { try write(element) }
      } else {
        let fields = draft.sortedFields
        begin(.fields, count: fields.count)
        for field in fields {
          CodableValueTree.string(field.name).write(into: &buffer)
          try write(field.part)
        }
      }
    }
    try spill()
  }

  fileprivate mutating func begin(_ tag: CodableValueTree.Tag, count: Int) {
    CodableValueTree.write(tag, UInt64(count), into: &buffer)
  }

  /// Passes on the full chunks, except for the one that may be the last.
  fileprivate mutating func spill() throws {
    guard buffer.count > Self.chunkBytes else { return }
    var start = 0
    while buffer.count - start > Self.chunkBytes, chunksDone + 1 < chunksMax {
      snapshot?.write(Bytes(buffer.bytes[start..<start + Self.chunkBytes]))
      (start, chunksDone) = (start + Self.chunkBytes, chunksDone + 1)
    }
    buffer.bytes.removeFirst(start)
    if snapshot?.isAbandoned == true { throw CancellationError() }
  }
}

/// A collection that writes the same bytes as its `encode(to:)` leads to, one element at a time.
protocol StreamedCollection {
  func write(to stream: inout CodableSnapshotEncoder, at place: LinkedCodingPath) throws
}

extension Array: StreamedCollection where Element: Encodable {
  func write(to stream: inout CodableSnapshotEncoder, at place: LinkedCodingPath) throws {
    stream.begin(.list, count: count)
    for position in indices {
      try stream.write(self[position], at: .below(place, IndexCodingKey(intValue: position)))
    }
  }
}

extension Set: StreamedCollection where Element: Encodable {
  func write(to stream: inout CodableSnapshotEncoder, at place: LinkedCodingPath) throws {
    let members = try EncodedSortKeys(self) { member, position, writer in
      try CodableTreeEncoder.encode(member, at: .below(place, IndexCodingKey(intValue: position))).write(
        into: &writer)
    }
    stream.begin(.list, count: count)
    for position in members.order {
      stream.buffer.writeRaw(members[position])
      try stream.spill()
    }
  }
}

extension Dictionary: StreamedCollection where Key: Encodable, Value: Encodable {
  func write(to stream: inout CodableSnapshotEncoder, at place: LinkedCodingPath) throws {
    if Key.self is any CodingKeyRepresentable.Type { return try writeFields(to: &stream, at: place) }
    let packed = try EncodedSortKeys(keys) { key, position, writer in
      try CodableTreeEncoder.encode(key, at: .below(place, IndexCodingKey(intValue: 2 * position))).write(
        into: &writer)
    }
    let (order, slots) = (packed.order, [Index](indices))
    stream.begin(.list, count: 2 * count)
    for position in order {
      stream.buffer.writeRaw(packed[position])
      try stream.write(values[slots[position]], at: .below(place, IndexCodingKey(intValue: 2 * position + 1)))
    }
  }

  private func writeFields(to stream: inout CodableSnapshotEncoder, at place: LinkedCodingPath) throws {
    func name(_ key: Key) -> any CodingKey {
      (key as? any CodingKeyRepresentable)?.codingKey ?? IndexCodingKey(stringValue: "")
    }
    let names = EncodedSortKeys(keys) { key, _, writer in writer.writeRaw(name(key).stringValue.utf8) }
    let (order, slots) = (names.orderWithoutRepeats, [Index](indices))
    stream.begin(.fields, count: order.count)
    for position in order {
      let (key, value) = self[slots[position]]
      stream.begin(.string, count: names[position].count)
      stream.buffer.writeRaw(names[position])
      try stream.write(value, at: .below(place, name(key)))
    }
  }
}

/// The bytes by which the members of a collection are sorted. An array for each would take more memory than many
/// members do.
private struct EncodedSortKeys {
  private var writer = ByteWriter()
  private var starts = [0]

  init<Members: Collection>(
    _ members: Members, _ write: (Members.Element, _ position: Int, inout ByteWriter) throws -> Void
  ) rethrows {
    starts.reserveCapacity(members.count + 1)
    for (position, member) in members.enumerated() {
      try write(member, position, &writer)
      starts.append(writer.count)
    }
  }

  subscript(position: Int) -> ArraySlice<UInt8> { writer.bytes[starts[position]..<starts[position + 1]] }

  /// The positions of the members, sorted by their bytes.
  var order: [Int] { (0..<starts.count - 1).sorted { self[$0].lexicographicallyPrecedes(self[$1]) } }

  /// The same, with only the last of several members that have equal bytes.
  var orderWithoutRepeats: [Int] {
    var (order, count) = (order, 0)
    for rank in order.indices {
      if count == 0 || self[order[count - 1]] != self[order[rank]] { count += 1 }
      order[count - 1] = order[rank]
    }
    order.removeLast(order.count - count)
    return order
  }
}
