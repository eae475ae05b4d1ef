import RaftCore
import RaftStore

/// Writes a state machine's state, value by value, in the encoding that ``SnapshotReader`` reads.
public struct SnapshotWriter: Sendable {
  /// The buffer size at which the data is passed to the outlet, in bytes.
  private static let chunkBytes = 1 << 20

  package private(set) var writer = ByteWriter()
  private let outlet: SnapshotSink?
  private var bytesGone = 0
  /// Whether a reader may be below ``FeatureLevel/ofUncountedChunks``.
  package var countsChunks = true
  /// The cluster's level, which every reader supports.
  package var level = FeatureLevel.highest
  /// Whether the initial rows of a table stay among the fields. The digest of a state depends on that, and must be the
  /// same in every version that applies an entry of this level.
  package var keepsInitialRowsInFields: Bool { level < FeatureLevel.ofSeparateRows }

  /// Creates a writer that writes to `outlet`, or to memory if that is nil.
  package init(to outlet: SnapshotSink? = nil) { self.outlet = outlet }

  /// The number of bytes written so far.
  public var count: Int { bytesGone + writer.count }

  /// Whether nothing that is written from now on will be used, so that a long snapshot may end early.
  package var isAbandoned: Bool { outlet?.failure != nil }

  /// Writes a value.
  public mutating func write<Value: ByteCodable>(_ value: Value) {
    value.encode(into: &writer)
    if outlet != nil, writer.count >= Self.chunkBytes { finish() }
  }

  /// Writes bytes like any other value. Long ones aren't copied, so a snapshot in memory shares them with the state.
  package mutating func write(sharing bytes: Bytes) {
    guard let outlet, bytes.count >= Self.chunkBytes / 4 else { return write(bytes) }
    writer.write(UInt32(bytes.count))
    finish()
    outlet.add(bytes)
    bytesGone += bytes.count
  }

  /// Writes the number of elements, followed by the elements.
  public mutating func write<Element: ByteCodable>(contentsOf elements: some Collection<Element>) {
    write(UInt64(elements.count))
    for element in elements { write(element) }
  }

  package mutating func write(raw byte: UInt8) { writer.write(byte) }

  /// Makes the snapshot fail. If the protocol needs it, the node stops. Counter-example to writing what there is: the snapshot
  /// replaces the log, and the state is lost.
  package mutating func fail(_ reason: String) { outlet?.fail(.failed(reason)) }

  /// Passes the buffered data to the outlet.
  package mutating func finish() {
    guard let outlet else { return }
    outlet.add(writer.bytes)
    bytesGone += writer.count
    writer.bytes.removeAll(keepingCapacity: true)
  }
}

/// The destination of a snapshot. It stores errors instead of passing them to the state machine.
///
/// It is `@unchecked Sendable` because only one thread uses it.
package final class SnapshotSink: @unchecked Sendable {
  private let draft: SnapshotDraft
  package private(set) var failure: StoreError?

  package init(_ draft: SnapshotDraft) { self.draft = draft }

  package func fail(_ error: StoreError) {
    if failure == nil { (failure, draft.hasMachineFailed) = (error, true) }
  }

  package func add(_ bytes: Bytes) {
    guard failure == nil else { return }
    do throws(StoreError) { try draft.add(bytes) } catch { failure = error }
  }
}

/// Reads the values of a ``SnapshotWriter``, in the same order.
public struct SnapshotReader: Sendable {
  private var reader: ByteReader
  private let source: SnapshotChunkReader?

  /// Creates a reader for data in memory.
  package init(_ bytes: Bytes) {
    reader = ByteReader(bytes)
    source = nil
  }

  /// Creates a reader for `source`, which provides the data in chunks.
  package init(_ source: SnapshotChunkReader) {
    reader = ByteReader([])
    self.source = source
  }

  /// Reads a value.
  ///
  /// - Throws: `MalformedBytes` if the data doesn't contain such a value.
  public mutating func read<Value: ByteCodable>(_ type: Value.Type = Value.self) throws(MalformedBytes)
    -> Value
  {
    try read { reader throws(MalformedBytes) in try Value(from: &reader) }
  }

  /// Reads what ``SnapshotWriter/write(sharing:)`` has written. Long bytes are allocated once, whereas the buffer for any
  /// other value can take five times its size.
  package mutating func readShared() throws(MalformedBytes) -> Bytes {
    let count = Int(try read { reader throws(MalformedBytes) in try reader.readUInt32() })
    guard count > reader.remaining, let source, count - reader.remaining <= source.remaining else {
      return try reader.readRaw(count)
    }
    var bytes = try reader.readRaw(reader.remaining)
    // The size of the source may be false too, so only a plausible length is trusted.
    let capacity = min(count, 65 << 20)
    if source.mayAllocate(capacity) { bytes.reserveCapacity(capacity) }
    while bytes.count < count, let piece = source.next() {
      reader = ByteReader(piece)
      bytes += try reader.readRaw(min(count - bytes.count, piece.count))
    }
    guard bytes.count == count else {
      throw MalformedBytes("a value of \(count) bytes is truncated", offset: bytes.count)
    }
    return bytes
  }

  package mutating func readByte() throws(MalformedBytes) -> UInt8 {
    try read { reader throws(MalformedBytes) in try reader.readUInt8() }
  }

  private mutating func read<Value>(
    _ body: (inout ByteReader) throws(MalformedBytes) -> Value
  ) throws(MalformedBytes) -> Value {
    while true {
      var attempt = reader
      do throws(MalformedBytes) {
        let value = try body(&attempt)
        reader = attempt
        return value
      } catch {
        // The value may continue in the following chunks. Each attempt at least doubles the buffer, so that a
        // long value, or one that only claims to be long, isn't copied once per chunk.
        guard let piece = source?.next() else { throw error }
        var bytes = try reader.readRaw(reader.remaining)
        let wanted = 2 * bytes.count
        bytes += piece
        while bytes.count < wanted, let piece = source?.next() { bytes += piece }
        reader = ByteReader(bytes)
      }
    }
  }

  /// Reads elements that were written together with their number.
  ///
  /// - Throws: `MalformedBytes` if the data doesn't contain them.
  public mutating func readArray<Element: ByteCodable>(
    of type: Element.Type = Element.self
  ) throws(MalformedBytes) -> [Element] {
    let count = try read(UInt64.self)
    // Don't allocate memory for more elements than the remaining bytes could hold.
    var elements: [Element] = []
    elements.reserveCapacity(Int(min(count, UInt64(reader.remaining))))
    for _ in 0..<count { elements.append(try read(Element.self)) }
    return elements
  }

  package mutating func expectEnd() throws(MalformedBytes) {
    try reader.expectEnd()
    if let more = source?.next() { throw MalformedBytes("\(more.count) bytes too many", offset: 0) }
  }
}

/// The source of a snapshot's chunks. It stores any read error.
///
/// It is `@unchecked Sendable` because only one thread uses it.
package final class SnapshotChunkReader: @unchecked Sendable {
  private static let chunkBytes: UInt64 = 1 << 20

  private let read: (UInt64, Int) throws(StoreError) -> Bytes?
  private let bytes: UInt64
  private var offset: UInt64 = 0
  package private(set) var failure: StoreError?
  /// Gets the number of unread bytes, and the size of a block that is about to be allocated. If it throws, the source ends.
  package var expectRoom: (_ remaining: Int, _ blockBytes: Int) throws(StoreError) -> Void = { _, _ in }

  /// Creates a source for `snapshot`. The parameters of `read` are an offset and a number of bytes.
  package convenience init(_ snapshot: Snapshot, read: @escaping (UInt64, Int) throws(StoreError) -> Bytes?) {
    self.init(bytes: snapshot.bytes, read: read)
  }

  /// Creates a source for the given number of bytes.
  package init(bytes: UInt64, read: @escaping (UInt64, Int) throws(StoreError) -> Bytes?) {
    self.bytes = bytes
    self.read = read
  }

  package var remaining: UInt64 { bytes - offset }

  fileprivate func mayAllocate(_ blockBytes: Int) -> Bool {
    do throws(StoreError) { try expectRoom(Int(clamping: remaining), blockBytes) } catch { failure = error }
    return failure == nil
  }

  /// Returns the next chunk, or nil at the end or after an error.
  package func next() -> Bytes? {
    guard failure == nil, offset < bytes, mayAllocate(0) else { return nil }
    do throws(StoreError) {
      let count = Int(min(Self.chunkBytes, bytes - offset))
      guard let piece = try read(offset, count) else {
        throw .corrupt("the snapshot ends at byte \(offset) of \(bytes)")
      }
      offset += UInt64(count)
      return piece
    } catch {
      failure = error
      return nil
    }
  }
}

extension SnapshotReader {
  /// Copies all remaining bytes, in chunks.
  package mutating func copyRest(into output: inout SnapshotWriter) {
    output.write(raw: (try? reader.readRaw(reader.remaining)) ?? [])
    while !output.isAbandoned, let piece = source?.next() { output.write(raw: piece) }
    if let failure = source?.failure { output.fail("\(failure)") }
  }
}

extension SnapshotWriter {
  fileprivate mutating func write(raw bytes: Bytes) {
    writer.writeRaw(bytes)
    finish()
  }
}

extension StateMachine {
  /// Returns the whole state in the encoding of a snapshot.
  package func snapshotBytes() -> Bytes {
    var writer = SnapshotWriter()
    snapshot(into: &writer)
    return writer.writer.bytes
  }

  /// Replaces the state with the one that ``snapshotBytes()`` returned.
  ///
  /// - Throws: `MalformedBytes` if it can't be read.
  package mutating func restore(from bytes: Bytes) throws(MalformedBytes) {
    var reader = SnapshotReader(bytes)
    try restore(from: &reader)
    try reader.expectEnd()
  }
}
