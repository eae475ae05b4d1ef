import RaftCore
import RaftSystem
import Synchronization

/// Encodes and decodes one type of command, in the bytes of ``CodableMachine/Command``. It leaves a command of another build,
/// which lacks a field, to that type's own decoding.
@usableFromInline
package final class CommandCoder: Sendable {
  let commandType: any (Codable & Sendable).Type
  /// The name under which the command is stored; nil if the machine has only one type.
  private let name: String?
  /// The bytes of that name, with which each such command begins.
  private let heading: Bytes
  /// It is nil unless the type has plain fields.
  private let layout: PlainLayout?
  /// Whether each use of the layout is compared with the type's `Codable` conformance.
  #if DEBUG
  let isChecked = Atomic(true)
  #else
  let isChecked = Atomic(false)
  #endif
  // A replica applies commands while its callers encode the next ones.
  private let applying = ReusedCoderSlot()
  private let proposing = ReusedCoderSlot()

  @usableFromInline
  init(_ type: any (Codable & Sendable).Type, named name: String?, hasPlainFields: Bool) {
    var writer = ByteWriter()
    if let name { writer.enter(name) }
    (commandType, self.name, heading) = (type, name, writer.bytes)
    layout = hasPlainFields ? PlainLayout(of: type, after: writer.bytes) : nil
  }

  deinit { layout?.deallocate() }

  /// Returns whether the command at a place of an entry has the name of this type.
  @inline(__always)
  func isNamed(in entry: Bytes, _ range: Range<Int>) -> Bool {
    guard !heading.isEmpty else { return true }
    return range.count >= heading.count
      && entry.withUnsafeBytes { entry in
        entry.baseAddress.map { memcmp($0 + range.lowerBound, heading, heading.count) == 0 } ?? false
      }
  }

  // MARK: - Encoding

  /// Returns the bytes of a command of this type; nil unless they can be decoded again.
  @inlinable @inline(__always)
  package func encoded<Command>(_ command: Command) -> Bytes? {
    withUnsafePointer(to: command) { encoded(at: $0) }
  }

  @usableFromInline
  func encoded(at value: UnsafeRawPointer) -> Bytes? {
    guard let layout else {
      var writer = ByteWriter(capacity: 64)
      return encode(commandType, at: value, into: &writer) ? writer.bytes : nil
    }
    return isTrusted(at: value) ? layout.bytes(of: value) : nil
  }

  /// Appends those bytes. Returns false, and appends nothing, if there are none.
  @inlinable @inline(__always)
  package func encode<Command>(_ command: Command, into writer: inout ByteWriter) -> Bool {
    withUnsafePointer(to: command) { encode(at: $0, into: &writer) }
  }

  @usableFromInline
  func encode(at value: UnsafeRawPointer, into writer: inout ByteWriter) -> Bool {
    guard let layout else { return encode(commandType, at: value, into: &writer) }
    guard isTrusted(at: value) else { return false }
    layout.write(value, into: &writer)
    return true
  }

  @inline(never)
  private func encode<Command: Codable>(
    _ type: Command.Type, at value: UnsafeRawPointer, into writer: inout ByteWriter
  ) -> Bool {
    let (coders, start) = (proposing.take(), writer.count)
    writer.writeRaw(heading)
    let isWritten =
      (try? coders.encoder.write(value.assumingMemoryBound(to: type).pointee, named: name, into: &writer))
      != nil
    let isReadable =
      isWritten
      && (canDecode(type, from: writer.bytes, start..<writer.count, with: coders)
        || canFill(type, from: writer.bytes, start..<writer.count))
    if isWritten { proposing.put(coders, afterBytes: writer.count - start) }
    if !isReadable { writer.bytes.removeLast(writer.count - start) }
    return isReadable
  }

  /// Returns whether the general decoder reads a command, whose `encode(to:)` may have left out a field.
  @inline(never)
  private func canFill<Command: Decodable>(_ type: Command.Type, from entry: Bytes, _ range: Range<Int>)
    -> Bool
  {
    var reader = ByteReader(entry, in: range.lowerBound + heading.count..<range.upperBound)
    var attempt: SharedDecodingState?
    let depth = CodableValueCodec.callDepthMax - (name == nil ? 0 : 1)
    do {
      _ = try CodableValueCodec.read(type, from: &reader, depth: depth, in: &attempt)
      return true
    } catch {
      return false
    }
  }

  // MARK: - Decoding

  /// Returns the command at a place of an entry; nil if it has another type, or this coder can't read it.
  @inlinable @inline(__always)
  func decode<Command>(_ entry: Bytes, _ range: Range<Int>, as type: Command.Type) -> Command? {
    withUnsafeTemporaryAllocation(of: Command.self, capacity: 1) { memory in
      guard let place = memory.baseAddress, decode(entry, range, into: place) else { return nil }
      return place.move()
    }
  }

  /// Does the same, but throws if a check finds that the type's fields aren't plain.
  @inlinable
  func decodeChecked<Command>(_ command: ByteReader, as type: Command.Type) throws(MalformedBytes) -> Command?
  {
    if let value = decode(command.array, command.range, as: type) { return value }
    try expectNoLayout(for: command)
    return nil
  }

  @usableFromInline
  func decode(_ entry: Bytes, _ range: Range<Int>, into place: UnsafeMutableRawPointer) -> Bool {
    guard let layout, layout.read(entry, range, into: place) else {
      return decodeCoded(entry, range, into: place)
    }
    guard !isTrusted(at: place) else { return true }
    layout.release(of: place)
    return false
  }

  @inline(never)
  private func decodeCoded(_ entry: Bytes, _ range: Range<Int>, into place: UnsafeMutableRawPointer) -> Bool {
    guard isNamed(in: entry, range) else { return false }
    let coders = applying.take()
    defer { applying.put(coders, afterBytes: 0) }
    return decode(commandType, from: entry, range, with: coders, into: place)
  }

  /// Throws if the layout reads a command that this coder has refused.
  @usableFromInline
  func expectNoLayout(for command: ByteReader) throws(MalformedBytes) {
    guard let layout, layout.withValue(in: command.array, command.range, { _ in true }) else { return }
    throw MalformedBytes(mismatch, offset: command.offset)
  }

  /// Returns whether this coder can read a command that has its name.
  func canDecode(_ command: ByteReader) -> Bool {
    if layout?.withValue(in: command.array, command.range, { _ in true }) == true { return true }
    let coders = proposing.take()
    defer { proposing.put(coders, afterBytes: 0) }
    return canDecode(commandType, from: command.array, command.range, with: coders)
  }

  private func canDecode<Command: Decodable>(
    _ type: Command.Type, from entry: Bytes, _ range: Range<Int>, with coders: ReusedCoders
  ) -> Bool {
    do {
      _ = try coders.decoder.decode(
        type, from: entry, range.lowerBound + heading.count..<range.upperBound, named: name)
      return true
    } catch {
      return false
    }
  }

  @inline(__always)
  private func decode<Command: Decodable>(
    _ type: Command.Type, from entry: Bytes, _ range: Range<Int>, with coders: ReusedCoders,
    into place: UnsafeMutableRawPointer
  ) -> Bool {
    do {
      let fields = range.lowerBound &+ heading.count..<range.upperBound
      place.initializeMemory(as: type, to: try coders.decoder.decode(type, from: entry, fields, named: name))
      return true
    } catch {
      return false
    }
  }

  // MARK: - Checking the layout

  /// The reason why the type must not be coded by its layout; nil if samples show none.
  var fault: String? {
    guard let layout else { return nil }
    let arePlain = layout.samples.allSatisfy { sample in
      layout.withValue(in: sample, 0..<sample.count) { isPlain(commandType, at: $0) }
    }
    return arePlain ? nil : mismatch
  }

  private var mismatch: String {
    "\(commandType) has hasPlainFields, but its Codable conformance isn't the one that the compiler makes: it has CodingKeys, a constant "
      + "with a value, or its own init(from:) or encode(to:). Remove hasPlainFields"
  }

  /// Returns whether the layout may code a value.
  @inline(__always)
  private func isTrusted(at value: UnsafeRawPointer) -> Bool {
    !isChecked.load(ordering: .relaxed) || isPlain(commandType, at: value)
  }

  /// Returns whether `Codable` writes a value as the layout does, and reads those bytes as the same value.
  @inline(never)
  private func isPlain<Command: Codable>(_ type: Command.Type, at value: UnsafeRawPointer) -> Bool {
    guard let plain = layout?.bytes(of: value) else { return false }
    var coded = ByteWriter()
    do {
      try CodableByteEncoder.write(value.assumingMemoryBound(to: type).pointee, into: &coded)
      let decoded = try CodedBytes(Bytes(plain[heading.count...])).decode(type)
      return heading + coded.bytes == plain
        && withUnsafePointer(to: decoded) { layout?.bytes(of: $0) } == plain
    } catch {
      return false
    }
  }
}

extension ByteReader {
  /// The place of the remaining bytes.
  @inlinable var range: Range<Int> { offset..<offset + remaining }
}
