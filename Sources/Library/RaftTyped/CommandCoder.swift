import RaftCore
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
    layout = hasPlainFields ? PlainLayout(of: type) : nil
  }

  /// Returns whether a command has the name of this type.
  @inline(__always)
  func isNamed(in command: UnsafeRawBufferPointer) -> Bool {
    var scanner = CodedValueScanner(bytes: command, origin: 0, offset: 0)
    return heading.withUnsafeBytes { scanner.skip($0) }
  }

  // MARK: - Encoding

  /// Appends a command of this type. Returns false, and appends nothing, unless its bytes can be decoded again.
  @inlinable @inline(__always)
  package func encode<Command>(_ command: Command, into writer: inout ByteWriter) -> Bool {
    withUnsafePointer(to: command) { encode(at: $0, into: &writer) }
  }

  @usableFromInline
  func encode(at value: UnsafeRawPointer, into writer: inout ByteWriter) -> Bool {
    guard layout != nil else { return encode(commandType, at: value, into: &writer) }
    if isChecked.load(ordering: .relaxed), !isPlain(commandType, at: value) { return false }
    layout?.write(value, after: heading, into: &writer)
    return true
  }

  private func encode<Command: Codable>(
    _ type: Command.Type, at value: UnsafeRawPointer, into writer: inout ByteWriter
  ) -> Bool {
    let (coders, start) = (proposing.take(), writer.count)
    do {
      try coders.encoder.write(value.assumingMemoryBound(to: type).pointee, named: name, into: &writer)
    } catch {
      return false
    }
    proposing.put(coders, afterBytes: writer.count - start)
    if canDecode(ByteReader(writer.bytes, in: start..<writer.count)) { return true }
    writer.bytes.removeLast(writer.count - start)
    return false
  }

  // MARK: - Decoding

  /// Returns a command that ``isNamed(in:)`` this type; nil if this coder can't read it.
  ///
  /// - Throws: `MalformedBytes` if a check finds that the type's fields aren't plain.
  @inlinable @inline(__always)
  func decode<Command>(_ command: ByteReader, as type: Command.Type) throws(MalformedBytes) -> Command? {
    var isWrong = false
    let value = withUnsafeTemporaryAllocation(of: Command.self, capacity: 1) { memory -> Command? in
      guard let place = memory.baseAddress, decode(command, into: place, isWrong: &isWrong) else {
        return nil
      }
      return place.move()
    }
    if isWrong { throw MalformedBytes(mismatch, offset: command.offset) }
    return value
  }

  @usableFromInline
  func decode(_ command: ByteReader, into place: UnsafeMutableRawPointer, isWrong: inout Bool) -> Bool {
    guard readPlain(command, into: place) else {
      return decode(commandType, from: command, applying, into: place)
    }
    guard isChecked.load(ordering: .relaxed), !isPlain(commandType, at: place) else { return true }
    layout?.release(of: place)
    isWrong = true
    return false
  }

  /// Returns whether this coder can read such a command.
  func canDecode(_ command: ByteReader) -> Bool { canDecode(commandType, from: command) }

  private func canDecode<Command: Decodable>(_ type: Command.Type, from command: ByteReader) -> Bool {
    withUnsafeTemporaryAllocation(of: type, capacity: 1) { memory in
      guard let place = memory.baseAddress,
        readPlain(command, into: place) || decode(type, from: command, proposing, into: place)
      else { return false }
      place.deinitialize(count: 1)
      return true
    }
  }

  @inline(__always)
  private func readPlain(_ command: ByteReader, into place: UnsafeMutableRawPointer) -> Bool {
    command.withRest { layout?.read(UnsafeRawBufferPointer(rebasing: $0[heading.count...]), into: place) }
      ?? false
  }

  private func decode<Command: Decodable>(
    _ type: Command.Type, from command: ByteReader, _ slot: borrowing ReusedCoderSlot,
    into place: UnsafeMutableRawPointer
  ) -> Bool {
    var reader = ByteReader(
      command.array, in: command.offset + heading.count..<command.offset + command.remaining)
    let depth = CodableValueCodec.callDepthMax - (name == nil ? 0 : 1)
    guard let fields = try? CodedBytes(from: &reader, depth: depth), reader.remaining == 0 else {
      return false
    }
    let coders = slot.take()
    defer { slot.put(coders, afterBytes: 0) }
    do {
      place.initializeMemory(as: type, to: try coders.decoder.decode(type, from: fields, named: name))
      return true
    } catch {
      return false
    }
  }

  // MARK: - Checking the layout

  /// The reason why the type must not be coded by its layout; nil if samples show none.
  var fault: String? { layout.flatMap { arePlain($0.samples, of: commandType, $0) ? nil : mismatch } }

  @usableFromInline
  var mismatch: String {
    "\(commandType) has hasPlainFields, but its Codable conformance isn't the one that the compiler makes: it has CodingKeys, a constant "
      + "with a value, or its own init(from:) or encode(to:). Remove hasPlainFields"
  }

  private func arePlain<Command: Codable>(_ samples: [Bytes], of type: Command.Type, _ layout: PlainLayout)
    -> Bool
  {
    let place = UnsafeMutablePointer<Command>.allocate(capacity: 1)
    defer { place.deallocate() }
    return samples.allSatisfy { sample in
      guard sample.withUnsafeBytes({ layout.read($0, into: place) }) else { return false }
      defer { place.deinitialize(count: 1) }
      return isPlain(type, at: place)
    }
  }

  /// Returns whether `Codable` writes a value as the layout does, and reads those bytes as the same value.
  @inline(never)
  private func isPlain<Command: Codable>(_ type: Command.Type, at value: UnsafeRawPointer) -> Bool {
    var (plain, coded, again) = (ByteWriter(), ByteWriter(), ByteWriter())
    layout?.write(value, after: [], into: &plain)
    do {
      try CodableByteEncoder.write(value.assumingMemoryBound(to: type).pointee, into: &coded)
      let decoded = try CodedBytes(plain.bytes).decode(type)
      withUnsafePointer(to: decoded) { layout?.write($0, after: [], into: &again) }
    } catch {
      return false
    }
    return coded.bytes == plain.bytes && again.bytes == plain.bytes
  }
}

extension ByteReader {
  /// Lends the remaining bytes.
  @inline(__always)
  func withRest<Value>(_ body: (UnsafeRawBufferPointer) -> Value) -> Value {
    array.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[offset..<offset &+ remaining])) }
  }
}
