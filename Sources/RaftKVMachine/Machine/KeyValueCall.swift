import RaftCore

import struct RaftSystem.ByteFiller

/// A call to ``CommandInterpreter``, and the namespace of its keys.
public struct KeyValueCall: ByteCodable, Hashable {
  public var namespace: Bytes
  /// The command's name and arguments.
  public var arguments: Words {
    didSet { info = CommandTable.command(of: arguments) }
  }
  /// Its command; nil if the name is unknown, as that of a ``ReservedCall`` or a ``CallBundle`` is.
  @usableFromInline package private(set) var info: CommandInfo?
  /// Whether a query may answer it with a ``FlatReply``. This isn't part of its value.
  let takesFlatReply: Bool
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
    return Self(namespace: namespace, arguments: request, info: info, takesFlatReply: true)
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

  /// Whether it has the form of a ``ReservedCall``.
  @inlinable package var isReserved: Bool {
    if case .some = info { false } else { namespace.isEmpty && kind != nil }
  }

  /// Whether it starts like a ``CallBundle``.
  package var isBundle: Bool { kind == CallBundle.kind }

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
  func write(to encoding: inout ByteFiller) {
    writeHead(to: &encoding)
    encoding.append(arguments.bytes)
  }

  /// Writes the bytes before the words.
  @inline(__always)
  func writeHead(to encoding: inout ByteFiller) {
    encoding.append(littleEndian: UInt32(namespace.count))
    encoding.append(namespace)
    encoding.append(littleEndian: UInt32(arguments.count))
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) { self = try Self.read(from: &reader) }

  @inline(__always)
  static func read(from reader: inout ByteReader) throws(MalformedBytes) -> Self {
    let namespace = try reader.readBytes(usually: Databases.first)
    let count = try reader.readCount(elementBytes: 4)
    let words = Words(try reader.readParts(count), count: count)
    let info = CommandTable.command(of: words)
    return Self(namespace: namespace, arguments: words, info: info, takesFlatReply: false)
  }
}

extension [KeyValueCall] {
  /// The length of their encodings.
  package var bytes: Int { indices.reduce(0) { $0 + self[$1].bytes } }

  /// The calls that get a reply, which are all but the ``RunMarks``.
  package var answered: ArraySlice<KeyValueCall> {
    if case .commands(let first, _) = RunForm(self) { self[first...] } else { self[...] }
  }
}
