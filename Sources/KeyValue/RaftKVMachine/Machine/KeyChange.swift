import RaftCore

/// The conditions under which a change to a key is made. All of them must hold.
@usableFromInline package struct KeyCondition: ByteCodable, Hashable {
  /// The key is absent, or holds a JSON null.
  package var isAbsent = false
  /// The expected value, as a JSON text. Null also matches an absent key.
  package var value: Bytes?
  /// The expected revision of the key's last change; 0 for an absent key.
  package var version: UInt64?

  /// Creates a condition that always holds.
  @usableFromInline package init() {}

  /// Whether the condition always holds.
  @usableFromInline package var isNone: Bool { !isAbsent && value == nil && version == nil }

  @usableFromInline package func encode(into writer: inout ByteWriter) {
    writer.write((isAbsent ? 1 : 0) | (value == nil ? 0 : 2) | (version == nil ? 0 : 4) as UInt8)
    if let value { writer.write(value) }
    if let version { writer.write(version) }
  }

  @usableFromInline package init(from reader: inout ByteReader) throws(MalformedBytes) {
    let flags = try reader.readUInt8()
    guard flags < 8 else { throw MalformedBytes("condition \(flags)", offset: reader.offset - 1) }
    isAbsent = flags & 1 != 0
    if flags & 2 != 0 { value = try reader.readBytes() }
    if flags & 4 != 0 { version = try reader.readUInt64() }
  }

  func holds(for found: StoredValue?, rules: Rules) -> Bool {
    if isAbsent, !found.isNullOrAbsent { return false }
    if let version, version != found?.version ?? 0 { return false }
    guard let value else { return true }
    let wanted = StoredValue(json: value, rules: rules)
    if wanted.isNull { return found.isNullOrAbsent }
    return found?.kind == wanted.kind && found?.payload == wanted.payload
  }
}

/// A change to one key.
///
/// Layout: action (1 byte: 1 put, 2 put that expires, 3 delete, 4 add, 5 renewable put, 6 put at a path, 7 merge),
/// namespace, key, and condition. A put
/// adds the value and, if it expires, the time to live in milliseconds. An addition adds the number, and an edit
/// its path and its value. Byte
/// strings have a length prefix.
public struct KeyChange: ByteCodable, Hashable {
  /// The kind of change.
  @usableFromInline package enum Action: Hashable, Sendable {
    /// Sets the key to the value of a JSON text, with an optional time to live.
    case put(Bytes, milliseconds: UInt64?)
    /// Removes the key.
    case delete
    /// Adds a number to the value. An absent key counts as 0. The key keeps its expiry.
    case add(Int64)
    /// Sets the values at a path of the document to a JSON text, or applies that as a merge patch. The key keeps its
    /// expiry. This needs feature level 12.
    case edit(path: Bytes, Bytes, merges: Bool)
  }

  package var namespace: Bytes
  package var key: Bytes
  /// The kind of change.
  package var action: Action
  /// The condition for the change.
  package var condition: KeyCondition
  /// Whether it puts one of the ``OutageProtectedRenewableKeys``. This needs a time to live, and feature level 9.
  package var isRenewable = false

  /// Creates a change.
  @usableFromInline package init(
    namespace: Bytes, key: Bytes, action: Action, condition: KeyCondition = KeyCondition()
  ) {
    self.namespace = namespace
    self.key = key
    self.action = action
    self.condition = condition
  }

  /// The approximate length of its encoding.
  var bytes: Int {
    let payload =
      switch action {
      case .put(let value, _): value.count
      case .edit(let path, let value, _): path.count + value.count
      case .delete, .add: 0
      }
    return namespace.count + key.count + payload + (condition.value?.count ?? 0) + 48
  }

  var isEdit: Bool { if case .edit = action { true } else { false } }

  /// Writes the bytes before the value or the number.
  func encodeHead(into writer: inout ByteWriter) {
    switch action {
    case .put(_, nil): writer.write(1 as UInt8)
    case .put: writer.write(isRenewable ? 5 : 2 as UInt8)
    case .delete: writer.write(3 as UInt8)
    case .add: writer.write(4 as UInt8)
    case .edit(_, _, let merges): writer.write(merges ? 7 : 6 as UInt8)
    }
    writer.write(namespace)
    writer.write(key)
    condition.encode(into: &writer)
  }

  public func encode(into writer: inout ByteWriter) {
    encodeHead(into: &writer)
    switch action {
    case .put(let value, let milliseconds):
      writer.write(value)
      if let milliseconds { writer.write(milliseconds) }
    case .delete: break
    case .add(let number): writer.write(UInt64(bitPattern: number))
    case .edit(let path, let value, _):
      writer.write(path)
      writer.write(value)
    }
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    let action = try reader.readUInt8()
    namespace = try reader.readBytes(usually: NumberedDatabases.first)
    key = try reader.readBytes()
    condition = try KeyCondition(from: &reader)
    switch action {
    case 1: self.action = .put(try reader.readBytes(), milliseconds: nil)
    case 2, 5: self.action = .put(try reader.readBytes(), milliseconds: try reader.readUInt64())
    case 3: self.action = .delete
    case 4: self.action = .add(Int64(bitPattern: try reader.readUInt64()))
    case 6, 7: self.action = .edit(path: try reader.readBytes(), try reader.readBytes(), merges: action == 7)
    default: throw MalformedBytes("unknown change \(action)", offset: reader.offset)
    }
    isRenewable = action == 5
  }
}

/// The result of a change.
///
/// Layout: kind (1 byte: 1 put, 2 deleted, 3 number), followed by 8 bytes for a number.
public enum KeyChangeResult: ByteCodable, Hashable {
  /// The key holds the new value.
  case put
  /// The key is absent, whether or not it existed before.
  case deleted
  /// The sum.
  case number(Int64)

  public func encode(into writer: inout ByteWriter) {
    switch self {
    case .put: writer.write(1 as UInt8)
    case .deleted: writer.write(2 as UInt8)
    case .number(let number):
      writer.write(3 as UInt8)
      writer.write(UInt64(bitPattern: number))
    }
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    let kind = try reader.readUInt8()
    switch kind {
    case 1: self = .put
    case 2: self = .deleted
    case 3: self = .number(Int64(bitPattern: try reader.readUInt64()))
    default: throw MalformedBytes("unknown result \(kind)", offset: reader.offset - 1)
    }
  }
}

/// The reason why a batch of changes was rejected as a whole. Layout: position (4 bytes), reason (1), version
/// (8).
public struct KeyChangeRefusal: ByteCodable, Hashable {
  package enum Reason: UInt8, Hashable, Sendable {
    /// A condition doesn't hold.
    case condition = 1
    /// The old value for an addition isn't a 64-bit integer.
    case notANumber = 2
    /// The sum overflows a 64-bit integer.
    case overflow = 3
    /// The changes together take too much work.
    case tooMuchWork = 4
    /// The client has to log in first.
    case loginRequired = 5
    /// The user doesn't have the permission to make the change.
    case forbidden = 6
    /// The path of an edit selects nothing, and names no member that could be added.
    case noSuchPath = 16
    /// The value to edit is a collection, or a string that JSON can't hold.
    case notADocument = 17
    /// The document has, or would get, too many levels.
    case tooDeep = 18
    /// The value to edit is a string. This and the next one occur from feature level 13 on.
    case isString = 19
    /// A merge would replace a whole array or object.
    case replacesDocument = 20
  }

  /// The position of the first change that failed, counted from 0.
  package var position: Int
  package var reason: Reason
  /// The current version of its key; 0 if the key is absent.
  package var version: UInt64

  package init(position: Int, reason: Reason, version: UInt64) {
    self.position = position
    self.reason = reason
    self.version = version
  }

  public func encode(into writer: inout ByteWriter) {
    writer.write(UInt32(position))
    writer.write(reason.rawValue)
    writer.write(version)
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    position = Int(try reader.readUInt32())
    let code = try reader.readUInt8()
    guard let reason = Reason(rawValue: code) else {
      throw MalformedBytes("unknown reason \(code)", offset: reader.offset - 1)
    }
    self.reason = reason
    version = try reader.readUInt64()
  }
}

extension StoredValue {
  private static let null = Bytes("null".utf8)

  /// Whether the value is a JSON null, which reads like an absent key.
  var isNull: Bool { kind == .json && payload == Self.null }
}

extension StoredValue? {
  var isNullOrAbsent: Bool { self?.isNull ?? true }
}
