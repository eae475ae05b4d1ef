import RaftCore

/// Writes the bytes of a ``CodableValueTree`` into a snapshot, without building the whole tree. Arrays, dictionaries and sets
/// are encoded one element at a time.
///
/// A snapshot has the number of chunks, and then the chunks, because one array of bytes can't exceed 4 GiB. Several chunks
/// have a mark instead of their number, and end with an empty one. Below ``FeatureLevel/ofUncountedChunks``, such a state is
/// encoded twice, first to count them. Otherwise, older versions couldn't read it, and would compute another digest.
struct CodableSnapshotEncoder {
  private static let chunkBytes = 1 << 20
  /// Stands for the number of chunks if they end with an empty one. A Boolean follows that, and says whether they are
  /// complete. If not, the chunks begin again.
  private static let uncounted = UInt64.max

  fileprivate var buffer = ByteWriter()
  /// The destination; nil while the chunks are counted.
  private var snapshot: SnapshotWriter?
  /// Whether the first full chunk must be preceded by ``uncounted``.
  private var needsMark = false
  private var chunksDone = 0
  private var chunksMax = Int.max

  /// Writes a state.
  ///
  /// - Throws: Whatever its `encode(to:)` throws.
  static func write(_ state: some Encodable, into writer: inout SnapshotWriter) throws {
    guard !writer.countsChunks else { return try writeCounted(state, into: &writer) }
    var stream = CodableSnapshotEncoder()
    (stream.snapshot, stream.needsMark) = (exchange(&writer, with: SnapshotWriter()), true)
    defer { writer = stream.snapshot.take() ?? writer }
    _ = try stream.writeRoot(of: state)
    if stream.needsMark { stream.snapshot?.write(1) }
    stream.snapshot?.write(stream.buffer.bytes)
    if !stream.needsMark { stream.endChunks(isComplete: true) }
  }

  private static func writeCounted(_ state: some Encodable, into writer: inout SnapshotWriter) throws {
    var stream = CodableSnapshotEncoder()
    let root = try stream.writeRoot(of: state)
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

  /// Writes a state, and returns the form in which that has worked.
  private mutating func writeRoot(of state: some Encodable) throws -> CodableTreeEncoder.ChildValue {
    var root = try CodableTreeEncoder.part(state, at: .root, isDeferring: true)
    do {
      try write(root)
    } catch {
      if snapshot?.isAbandoned == true { throw error }
      // A type may catch the error of a collection, but only if the collection is encoded during its call.
      root = .done(try CodableValueTree(encoding: state))
      if chunksDone > 0 { endChunks(isComplete: false) }
      (buffer, chunksDone) = (ByteWriter(), 0)
      try write(root)
    }
    return root
  }

  private mutating func endChunks(isComplete: Bool) {
    snapshot?.write(Bytes())
    snapshot?.write(raw: isComplete ? 1 : 0)
  }

  /// Reads what ``write(_:into:)`` has written after its first number.
  static func read(from reader: inout SnapshotReader, chunks: UInt64, depth: Int) throws(MalformedBytes)
    -> CodedBytes
  {
    var bytes: Bytes = []
    for _ in 0..<chunks {
      let chunk = try reader.read(Bytes.self)
      bytes += chunk
      guard chunks == uncounted, chunk.isEmpty else { continue }
      guard try reader.readByte() == 0 else { break }
      bytes = []
    }
    return try CodedBytes(bytes, depth: depth)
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
    if exchange(&needsMark, with: false) { snapshot?.write(Self.uncounted) }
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
