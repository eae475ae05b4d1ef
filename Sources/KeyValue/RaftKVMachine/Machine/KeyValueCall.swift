import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// A call to ``CommandInterpreter``, and the namespace of its keys.
public struct KeyValueCall: ByteCodable, Hashable {
  public var namespace: Bytes
  /// The command's name and arguments.
  public var arguments: Words {
    didSet { info = CommandTable.command(of: arguments) }
  }
  /// Its command; nil if the name is unknown, as that of an ``InternalOperationCall`` or a ``PackedCallBatch`` is.
  @usableFromInline package private(set) var info: CommandInfo?
  /// Whether a query may answer it with a ``PackedStringListReply``. This isn't part of its value.
  let takesFlatReply: Bool
  /// Whether a command of only this call counts as ``CallListFlags/resumable``. A mark would add a twentieth to the cost of a
  /// script. It needs feature level 9.
  package var isResumableAlone = false
}

// Only the memberwise initializer builds a value of this size without copying it, and counting all its references.
extension KeyValueCall {
  /// Creates a call.
  public init(namespace: Bytes, arguments: Words) {
    self.init(
      namespace: namespace, arguments: arguments, info: CommandTable.command(of: arguments),
      takesFlatReply: false)
  }

  /// Returns a call whose reply goes to a Redis connection.
  package static func ofConnection(_ request: consuming Words, in namespace: consuming Bytes) -> Self {
    let info = CommandTable.command(of: request)
    return ofConnection(request, info, in: namespace)
  }

  /// Does the same for a request whose command has already been looked up.
  package static func ofConnection(
    _ request: consuming Words, _ info: consuming CommandInfo?, in namespace: consuming Bytes
  ) -> Self {
    Self(namespace: namespace, arguments: request, info: info, takesFlatReply: true)
  }

  /// Creates a call from separate words.
  public init(namespace: Bytes, arguments: some Sequence<Bytes>) {
    self.init(namespace: namespace, arguments: Words(arguments))
  }

  /// Whether the namespaces and the words are the same.
  public static func == (one: KeyValueCall, other: KeyValueCall) -> Bool {
    one.namespace == other.namespace && one.arguments == other.arguments
  }

  /// Hashes the namespace and the words.
  public func hash(into hasher: inout Hasher) {
    hasher.combine(namespace)
    hasher.combine(arguments)
  }

  /// Whether the command is known, and changes nothing.
  @inlinable package var isRead: Bool { info?.isWrite == false }

  /// Whether it has the form of an ``InternalOperationCall``.
  @inlinable package var isReserved: Bool {
    if case .some = info { false } else { namespace.isEmpty && kind != nil }
  }

  /// Whether it starts like a ``PackedCallBatch``.
  package var isBundle: Bool { kind == PackedCallBatch.kind }

  /// The byte after the 0 with which the only word starts, or 0 if there is none; nil for an ordinary call.
  @usableFromInline var kind: UInt8? {
    guard arguments.count == 1 else { return nil }
    return arguments.withWord(0) { $0.first != 0 ? nil : $0.count > 1 ? $0[1] : 0 }
  }

  /// The length of its encoding.
  @inlinable package var bytes: Int { namespace.count + 8 + arguments.bytes.count }

  public func encode(into writer: inout ByteWriter) {
    writer.bytes.append(upTo: bytes) { write(to: &$0) }
  }

  @inline(__always)
  func write(to encoding: inout ByteArrayBuilder) {
    writeHead(to: &encoding)
    encoding.append(arguments.bytes)
  }

  /// Writes the bytes before the words.
  @inline(__always)
  func writeHead(to encoding: inout ByteArrayBuilder) {
    encoding.append(littleEndian: UInt32(namespace.count))
    encoding.append(namespace)
    encoding.append(littleEndian: UInt32(arguments.count))
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    self = try Self.read(1, from: &reader)[0]
  }

  /// Reads calls, whose words stay in the reader's buffer.
  static func read(_ count: Int, from reader: inout ByteReader) throws(MalformedBytes) -> [Self] {
    var calls: [Self] = []
    calls.reserveCapacity(min(count, 1 << 20))
    reader.scan { buffer in
      buffer.lend { bytes in
        var (start, namespace) = (0, NumberedDatabases.first)
        while calls.count < count, let layout = Layout(in: bytes, at: start) {
          if !namespace.lend({ $0.equals(layout.namespace) }) { namespace = layout.namespace.array }
          var words = bytes.part(from: layout.wordsStart)
          let info = layout.wordCount > 0 ? CommandTable.find(borrowed: words.takeWord()) : nil
          let range = buffer.startIndex &+ layout.wordsStart..<buffer.startIndex &+ layout.end
          calls.append(
            Self(
              namespace: namespace, arguments: Words(buffer[range], count: layout.wordCount), info: info,
              takesFlatReply: false))
          start = layout.end
        }
        return start
      }
    }
    guard calls.count == count else { throw MalformedBytes("a call is cut off", offset: reader.offset) }
    return calls
  }

  /// The parts of an encoded call.
  private struct Layout {
    let namespace: BorrowedBytes
    let wordCount: Int
    let wordsStart: Int
    let end: Int

    /// Returns nil if the bytes end inside the call.
    @inline(__always)
    init?(in bytes: BorrowedBytes, at start: Int) {
      guard let nameBytes = bytes.length(at: start), let count = bytes.length(at: start &+ 4 &+ nameBytes)
      else {
        return nil
      }
      var place = start &+ 8 &+ nameBytes
      (namespace, wordCount, wordsStart) = (bytes.part(from: start &+ 4, upTo: nameBytes), count, place)
      for _ in 0..<count {
        guard let length = bytes.length(at: place) else { return nil }
        place &+= 4 &+ length
      }
      guard place <= bytes.count else { return nil }
      end = place
    }
  }
}

extension [KeyValueCall] {
  /// The length of their encodings.
  package var bytes: Int { indices.reduce(0) { $0 + self[$1].bytes } }

  /// Whether it is one call that ``KeyValueCall/isResumableAlone``.
  var isResumableCall: Bool { count == 1 && self[0].isResumableAlone }

  /// The calls that get a reply, which are all but the ``CallListFlags``.
  package var answered: ArraySlice<KeyValueCall> {
    if case .commands(let first, _) = CommandsOrInternalCall(self) { self[first...] } else { self[...] }
  }
}
