import RaftCore

@testable import RaftReplica
@testable import RaftTyped

extension CodableValueTree {
  /// Decodes a value from a tree, as release 0.9 does. Entries that it has stored must decode to the same values today.
  func decodeAsReference<Value: Decodable>(
    _ type: Value.Type, defaults: CodableValueTree? = nil, in attempt: inout SharedDecodingState?
  ) throws -> Value {
    while true {
      do {
        return try CodableTreeDecoder(self, defaults: defaults, in: attempt).decode(type)
      } catch {
        attempt = try SharedDecodingState.following(attempt, after: error)
      }
    }
  }
}

private final class CodableTreeDecoder: Decoder, SingleValueDecodingContainer {
  /// The value; nil for a missing field, which reads as empty.
  let value: CodableValueTree?
  let defaults: CodableValueTree?
  let attempt: SharedDecodingState?
  /// The reader of the enclosing value, and this value's key in it; nil at the root.
  private var parent: CodableTreeDecoder?
  private var key: (any CodingKey)?
  /// The type that is reading, for warnings.
  private(set) var owner: Any.Type = Never.self
  /// The fields, once a keyed container is open.
  private(set) var fields: [CodableValueTree.Field] = []

  init(_ value: CodableValueTree?, defaults: CodableValueTree? = nil, in attempt: SharedDecodingState?) {
    (self.value, self.defaults, self.attempt) = (value, defaults, attempt)
  }

  var codingPath: [any CodingKey] { (parent?.codingPath ?? []) + (key.map { [$0] } ?? []) }
  var userInfo: [CodingUserInfoKey: Any] { .init() }

  func child(_ value: CodableValueTree?, defaults: CodableValueTree? = nil, at key: any CodingKey)
    -> CodableTreeDecoder
  {
    let child = CodableTreeDecoder(value, defaults: defaults, in: attempt)
    (child.parent, child.key, child.owner) = (self, key, owner)
    return child
  }

  /// Returns the value of the last field with a name.
  func field(_ name: String) -> CodableValueTree? {
    fields.last { $0.name == name }?.value
  }

  func context(_ reason: String) -> DecodingError.Context {
    .init(codingPath: codingPath, debugDescription: reason)
  }

  private func mismatch(_ type: Any.Type, _ name: String? = nil) -> DecodingError {
    .typeMismatch(type, context("expected \(name ?? "\(type)"), but found \(value?.kind ?? "nothing")"))
  }

  func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    guard case .fields(let fields) = value ?? .fields([]) else { throw mismatch(type, "an object") }
    self.fields = fields
    if let attempt, parent == nil, !attempt.knowsAnyField {
      attempt.knowsAnyField = fields.contains { Key(stringValue: $0.name) != nil || $0.name == "super" }
    }
    return KeyedDecodingContainer(KeyedTreeDecoder(parent: self))
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    switch value ?? .list([]) {
    case .list(let elements): UnkeyedTreeDecoder(parent: self, total: elements.count) { elements[$0] }
    case .bytes(let bytes):
      UnkeyedTreeDecoder(parent: self, total: bytes.count) { .natural(UInt64(bytes[$0])) }
    default: throw mismatch([Any].self, "a list")
    }
  }

  func singleValueContainer() -> any SingleValueDecodingContainer { self }

  func decodeNil() -> Bool { value ?? .null == .null }

  func decode(_ type: Bool.Type) throws -> Bool {
    guard case .bool(let flag) = value ?? .bool(false) else { throw mismatch(type) }
    return flag
  }

  func decode(_ type: String.Type) throws -> String {
    guard case .string(let text) = value ?? .string("") else { throw mismatch(type) }
    return text
  }

  func decode(_ type: Double.Type) throws -> Double {
    switch value ?? .double(0) {
    case .double(let number): number
    case .natural(let number): Double(number)
    case .negative(let number): Double(number)
    default: throw mismatch(type)
    }
  }

  private func integer<Number: FixedWidthInteger>() throws -> Number {
    let number: Number? =
      switch value ?? .natural(0) {
      case .natural(let number): Number(exactly: number)
      case .negative(let number): Number(exactly: number)
      // From 2^53, a floating-point number may have been rounded.
      case .double(let number): number.magnitude < 0x1p53 ? Number(exactly: number) : nil
      case .string(let digits) where Number.bitWidth > 64: Number(digits)
      default: throw mismatch(Number.self)
      }
    guard let number else {
      throw DecodingError.dataCorrupted(context("the number doesn't fit \(Number.self)"))
    }
    return number
  }

  func decode(_ type: Float.Type) throws -> Float { Float(try decode(Double.self)) }
  func decode(_ type: Int.Type) throws -> Int { try integer() }
  func decode(_ type: Int8.Type) throws -> Int8 { try integer() }
  func decode(_ type: Int16.Type) throws -> Int16 { try integer() }
  func decode(_ type: Int32.Type) throws -> Int32 { try integer() }
  func decode(_ type: Int64.Type) throws -> Int64 { try integer() }
  func decode(_ type: Int128.Type) throws -> Int128 { try integer() }
  func decode(_ type: UInt.Type) throws -> UInt { try integer() }
  func decode(_ type: UInt8.Type) throws -> UInt8 { try integer() }
  func decode(_ type: UInt16.Type) throws -> UInt16 { try integer() }
  func decode(_ type: UInt32.Type) throws -> UInt32 { try integer() }
  func decode(_ type: UInt64.Type) throws -> UInt64 { try integer() }
  func decode(_ type: UInt128.Type) throws -> UInt128 { try integer() }

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    if case .bytes(let bytes) = value, type == Bytes.self, let same = bytes as? Value { return same }
    return try attempt?.gaps.isEmpty == false ? decodeWithGaps(type) : Value(from: self)
  }

  private func decodeWithGaps<Value: Decodable>(_ type: Value.Type) throws -> Value {
    let reader = CodableTreeDecoder(value, defaults: try defaults ?? attempt?.defaults(of: type), in: attempt)
    (reader.parent, reader.key, reader.owner) = (parent, key, type)
    do {
      return try Value(from: reader)
    } catch  where value == nil {
      if case DecodingError.keyNotFound = error { throw error }
      throw DecodingError.dataCorrupted(
        context(
          "old data lacks this field, and \(type) has no empty value. Make the field optional, or conform \(owner) to CodableDefaults"
        ))
    }
  }
}

private struct KeyedTreeDecoder<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let parent: CodableTreeDecoder

  var codingPath: [any CodingKey] { parent.codingPath }
  var allKeys: [Key] { parent.fields.compactMap { Key(stringValue: $0.name) } }

  private func reader(for key: any CodingKey, of type: Any.Type = Never.self) throws -> CodableTreeDecoder {
    let name = key.stringValue
    var defaults: CodableValueTree?
    if case .fields(let known) = parent.defaults { defaults = known.first { $0.name == name }?.value }
    if let value = parent.field(name) { return parent.child(value, defaults: defaults, at: key) }
    return try reader(forMissing: key, of: type, defaults: defaults)
  }

  private func reader(forMissing key: any CodingKey, of type: Any.Type, defaults: CodableValueTree?) throws
    -> CodableTreeDecoder
  {
    let name = key.stringValue
    let gap = AddedField(key)
    guard let attempt = parent.attempt, attempt.gaps.contains(gap) else {
      throw DecodingError.keyNotFound(key, parent.context("'\(name)' is missing"))
    }
    if let unknown = parent.fields.first(where: { Key(stringValue: $0.name) == nil }) {
      throw DecodingError.keyNotFound(
        key,
        parent.context(
          "'\(name)' is missing, and '\(unknown.name)' is unknown. If the field was renamed, keep its old name in "
            + "CodingKeys; if it is new, make it optional"))
    }
    let defaults = try defaults ?? attempt.defaults(of: type)
    // The fields of a missing field need no warning of their own, and neither does an optional.
    if defaults == nil, parent.value != nil, !attempt.emptied.contains(where: { $0.gap == gap }),
      !(type is any ExpressibleByNilLiteral.Type)
    {
      attempt.emptied.append((gap, "\(parent.owner).\(name)"))
    }
    return parent.child(defaults, at: key)
  }

  func contains(_ key: Key) -> Bool { parent.field(key.stringValue) != nil }
  func decodeNil(forKey key: Key) throws -> Bool { try reader(for: key).decodeNil() }

  func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
    try reader(for: key, of: type).decode(type)
  }

  func decode(_ type: Int128.Type, forKey key: Key) throws -> Int128 { try reader(for: key).decode(type) }
  func decode(_ type: UInt128.Type, forKey key: Key) throws -> UInt128 { try reader(for: key).decode(type) }

  func nestedContainer<Nested: CodingKey>(
    keyedBy type: Nested.Type, forKey key: Key
  ) throws -> KeyedDecodingContainer<Nested> {
    try reader(for: key).container(keyedBy: type)
  }

  func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
    try reader(for: key).unkeyedContainer()
  }

  func superDecoder() throws -> any Decoder { try reader(for: IndexCodingKey.superclass) }
  func superDecoder(forKey key: Key) throws -> any Decoder { try reader(for: key) }
}

private struct UnkeyedTreeDecoder: UnkeyedDecodingContainer {
  let parent: CodableTreeDecoder
  let total: Int
  var currentIndex = 0
  let element: (Int) -> CodableValueTree

  var codingPath: [any CodingKey] { parent.codingPath }
  var count: Int? { total }
  var isAtEnd: Bool { currentIndex >= total }

  /// Reads the next element, and moves on only if that succeeds.
  private mutating func next<Value>(_ read: (CodableTreeDecoder) throws -> Value) throws -> Value {
    guard !isAtEnd else {
      throw DecodingError.valueNotFound(Value.self, parent.context("the list ends after \(total) elements"))
    }
    let value = try read(parent.child(element(currentIndex), at: IndexCodingKey(intValue: currentIndex)))
    currentIndex += 1
    return value
  }

  mutating func decodeNil() throws -> Bool {
    guard isAtEnd || element(currentIndex) == .null else { return false }
    return try next { _ in true }
  }

  mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try next { try $0.decode(type) }
  }

  mutating func decode(_ type: Int128.Type) throws -> Int128 { try next { try $0.decode(type) } }
  mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try next { try $0.decode(type) } }

  mutating func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) throws
    -> KeyedDecodingContainer<Nested>
  {
    try next { try $0.container(keyedBy: type) }
  }

  mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
    try next { try $0.unkeyedContainer() }
  }

  mutating func superDecoder() throws -> any Decoder { try next { $0 } }
}
