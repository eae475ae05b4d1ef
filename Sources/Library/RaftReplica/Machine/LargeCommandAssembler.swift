import RaftCore
import RaftStore

/// The parts of large commands whose last part hasn't been applied yet. The table is replicated state, the same
/// on every node.
///
/// A node sends one chain at a time, so it has one buffer, and its next chain replaces an abandoned one.
package struct LargeCommandAssembler: Sendable {
  /// The log time after its latest part at which a buffer expires, in milliseconds. Counter-example to keeping
  /// it: a node dies in the middle of a chain, and its parts stay in every snapshot.
  static let lifeMilliseconds: UInt64 = 60_000
  /// The first byte of the table's keys in a stored state.
  private static let mark: UInt8 = 3

  private struct BufferMetadata: ByteCodable {
    let node: UInt64
    let chain: UInt64
    /// The log time of the latest part.
    var time: UInt64

    init(node: UInt64, chain: UInt64, time: UInt64) {
      (self.node, self.chain, self.time) = (node, chain, time)
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
      (node, chain, time) = (try reader.readUInt64(), try reader.readUInt64(), try reader.readUInt64())
    }

    func encode(into writer: inout ByteWriter) {
      for number in [node, chain, time] { writer.write(number) }
    }

    /// Returns the stored key of the head, which is number 0, or of a part.
    func key(_ number: Int) -> Bytes {
      [LargeCommandAssembler.mark] + node.encoded().reversed() + UInt64(number).encoded().reversed()
    }
  }

  private struct Buffer: Sendable {
    var head: BufferMetadata
    var parts: [Bytes] = []
    var bytes = 0

    mutating func append(_ part: Bytes) {
      parts.append(part)
      bytes += part.count
    }
  }

  /// The buffers, in ascending order of their nodes.
  private var buffers: [Buffer] = []

  package init() {}

  var isEmpty: Bool { buffers.isEmpty }
  /// The size of all parts.
  var bytes: Int { buffers.reduce(0) { $0 + $1.bytes } }

  /// Compares a node's chain with those of the others. A chain that has stood still for two seconds is no rival.
  func sizes(for node: NodeID, at time: UInt64) -> PartialLargeCommandSizes {
    let own = buffers.first { $0.head.node == node.rawValue }?.bytes ?? 0
    let rivals = buffers.filter { $0.head.node != node.rawValue && time - min(time, $0.head.time) < 2_000 }
    let ahead = rivals.filter { ($0.bytes, $0.head.node) > (own, node.rawValue) }
    return PartialLargeCommandSizes(bytes: bytes, bytesAhead: ahead.reduce(0) { $0 + $1.bytes })
  }

  /// Applies a part. One that doesn't continue its node's buffer changes nothing.
  ///
  /// - Parameter state: The stored state, which gets the same changes.
  /// - Returns: The parts of the command, if this one has completed it.
  package mutating func add(
    _ part: LargeCommandPart, from node: NodeID, at time: UInt64, in state: MachineState?
  ) throws(MalformedBytes) -> [Bytes]? {
    let place = buffers.firstIndex { $0.head.node >= node.rawValue } ?? buffers.count
    let hasBuffer = place < buffers.count && buffers[place].head.node == node.rawValue
    if part.offset == 0 {
      if hasBuffer { _ = remove(at: place, in: state) }
      buffers.insert(
        Buffer(head: BufferMetadata(node: node.rawValue, chain: part.chain, time: time)), at: place)
    } else if !hasBuffer || buffers[place].head.chain != part.chain || buffers[place].bytes != part.offset {
      return nil
    }
    var content = part.content
    let bytes = try content.readRaw(content.remaining)
    guard part.isLast else {
      buffers[place].head.time = time
      buffers[place].append(bytes)
      store(buffers[place], from: buffers[place].parts.count - 1, in: state)
      return nil
    }
    return remove(at: place, in: state) + [bytes]
  }

  /// Returns the bytes of a command. Each part is released as soon as it is copied, so that the command isn't in
  /// memory twice.
  static func join(_ parts: inout [Bytes]) -> Bytes {
    let size = parts.reduce(0) { $0 + $1.count }
    if size >= 1 << 20 { StateMachineMemoryBudget.draw(forCommand: size, valueBytes: size / 2) }
    var whole: Bytes = []
    whole.reserveCapacity(size)
    parts.reverse()
    while let next = parts.popLast() { whole += next }
    return whole
  }

  /// Removes the buffers that have expired.
  mutating func expire(at time: UInt64, in state: MachineState?) {
    for place in buffers.indices.reversed()
    where time - min(time, buffers[place].head.time) >= Self.lifeMilliseconds {
      _ = remove(at: place, in: state)
    }
  }

  private mutating func remove(at place: Int, in state: MachineState?) -> [Bytes] {
    let buffer = buffers.remove(at: place)
    for number in 0...buffer.parts.count { state?.setOwn(nil, for: buffer.head.key(number)) }
    return buffer.parts
  }

  private func store(_ buffer: Buffer, from first: Int, in state: MachineState?) {
    guard let state else { return }
    state.setOwn(buffer.head.encoded(), for: buffer.head.key(0))
    for place in first..<buffer.parts.count {
      state.setOwn(buffer.parts[place], for: buffer.head.key(place + 1))
    }
  }

  // MARK: - Snapshots and stored states

  func encode(into writer: inout SnapshotWriter) {
    writer.write(UInt64(buffers.count))
    for buffer in buffers {
      writer.write(buffer.head)
      writer.write(UInt64(buffer.parts.count))
      for part in buffer.parts { writer.write(sharing: part) }
    }
  }

  /// Restores an empty table from a snapshot, and stores it in `state`.
  mutating func restore(from reader: inout SnapshotReader, in state: MachineState?) throws(MalformedBytes) {
    for _ in 0..<(try reader.read(UInt64.self)) {
      var buffer = Buffer(head: try reader.read())
      guard buffers.last.map({ $0.head.node < buffer.head.node }) ?? true else {
        throw MalformedBytes("the parts of large commands are out of order", offset: 0)
      }
      for part in try reader.readArray(of: Bytes.self) { buffer.append(part) }
      store(buffer, from: 0, in: state)
      buffers.append(buffer)
    }
  }

  /// Fills an empty table from a stored state.
  mutating func load(from state: MachineState) throws(MalformedBytes) {
    var records: [(key: Bytes, value: Bytes)] = []
    state.scanOwn(from: [Self.mark], to: [Self.mark + 1]) { key, value in
      records.append((key, value))
      return true
    }
    for (key, value) in records {
      if let last = buffers.last, key == last.head.key(last.parts.count + 1) {
        buffers[buffers.count - 1].append(value)
      } else if let head = try? BufferMetadata(decoding: value), key == head.key(0) {
        buffers.append(Buffer(head: head))
      } else {
        throw MalformedBytes("a part of a large command is missing", offset: 0)
      }
    }
  }
}
