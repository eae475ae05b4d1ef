import RaftCore

extension CodableValueTree {
  /// Decodes a value whose fields must all be there.
  ///
  /// - Throws: `DecodingError`, or whatever the type's `init(from:)` throws.
  package func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try CodableTreeDecoder(self, in: SharedDecodingState()).decode(type)
  }

  /// Decodes a value that an earlier version of its type may have written. A missing field takes its value from
  /// `defaults` or from ``CodableDefaults``, or else is empty: zero, false, nil, or without elements.
  ///
  /// Only those fields are filled without which decoding fails. Counter-example to filling all: a type reads an
  /// optional with `try? decode`. The replica that applied the log holds nil, and one that restored a snapshot "".
  ///
  /// - Parameter attempt: The first attempt, and afterwards the one that has succeeded. If it is nil and no field is
  ///   missing, it stays nil, which saves each command an allocation.
  func decodeEarlier<Value: Decodable>(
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

/// The state that all readers of one tree share. Afterwards, it says how well the data has fitted.
final class SharedDecodingState {
  /// The fields that may be missing.
  fileprivate var gaps: [AddedField] = []
  fileprivate var emptied: [(gap: AddedField, name: String)] = []
  /// Whether the type has a key for any of the outermost fields.
  fileprivate(set) var knowsAnyField = false
  let substitution = CodingTypeSubstitution.current.get()
  private var declared: [ObjectIdentifier: CodableValueTree?] = [:]

  /// The fields that were missing and had no default, as `Type.field`.
  var emptiedNames: [String] { emptied.map(\.name) }

  /// Returns an attempt that also fills the field whose absence has caused an error. Throws any other error again.
  fileprivate static func following(_ failed: SharedDecodingState?, after error: any Error) throws
    -> SharedDecodingState
  {
    let gaps = failed?.gaps ?? []
    guard case DecodingError.keyNotFound(let key, _) = error, !gaps.contains(AddedField(key)),
      gaps.count < AddedField.countMax
    else { throw error }
    let next = SharedDecodingState()
    next.gaps = gaps + [AddedField(key)]
    return next
  }

  /// Returns the ``CodableDefaults`` of a type; nil if it has none.
  func defaults(of type: Any.Type) throws -> CodableValueTree? {
    if let known = declared[ObjectIdentifier(type)] { return known }
    var value: CodableValueTree?
    if let type = type as? any CodableDefaults.Type {
      value = try CodableValueTree(encoding: type.codableDefaults)
    }
    declared[ObjectIdentifier(type)] = .some(value)
    return value
  }
}

/// A field that a type has gained.
private struct AddedField: Equatable {
  /// Each gap costs another attempt, and a type may take the names of its keys from the data.
  static let countMax = 1_000

  let keys: ObjectIdentifier
  let name: String

  init(_ key: any CodingKey) { (keys, name) = (ObjectIdentifier(type(of: key)), key.stringValue) }
}

extension DecodingError {
  /// The place and the cause, in one sentence.
  package var explanation: String {
    switch self {
    case .typeMismatch(_, let context), .valueNotFound(_, let context), .keyNotFound(_, let context),
      .dataCorrupted(let context):
      let path = context.codingPath.map(\.stringValue).joined(separator: ".")
      return (path.isEmpty ? "" : "at '\(path)': ") + context.debugDescription
    @unknown default: return "\(self)"
    }
  }
}

/// A class, because `any Decoder` and each container would otherwise copy it into a box.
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
  /// Nil for few fields, which are faster to search. Only accessed by key, never iterated.
  private var positions: [String: Int]?

  init(_ value: CodableValueTree?, defaults: CodableValueTree? = nil, in attempt: SharedDecodingState?) {
    (self.value, self.defaults, self.attempt) = (value, defaults, attempt)
  }

  var codingPath: [any CodingKey] { (parent?.codingPath ?? []) + (key.map { [$0] } ?? []) }
  var userInfo: [CodingUserInfoKey: Any] { .init() }

  @inline(__always)
  func child(_ value: CodableValueTree?, defaults: CodableValueTree? = nil, at key: any CodingKey)
    -> CodableTreeDecoder
  {
    let child = CodableTreeDecoder(value, defaults: defaults, in: attempt)
    (child.parent, child.key, child.owner) = (self, key, owner)
    return child
  }

  /// Returns the value of the last field with a name.
  func field(_ name: String) -> CodableValueTree? {
    if let positions { return positions[name].map { fields[$0].value } }
    return fields.lastIndex { $0.name == name }.map { fields[$0].value }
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
    if fields.count > 16 { positions = Dictionary(zip(fields.lazy.map(\.name), 0...)) { $1 } }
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
    if let substitute = attempt?.substitution?.decode, let value,
      let own = try substitute(type, value, { codingPath })
    {
      return try own.decode(type)
    }
    if case .bytes(let bytes) = value { return try decode(type, from: bytes) }
    return try initialize(type)
  }

  // If this is inlined, every value pays for the look-up of its optional type.
  @inline(never)
  private func decode<Value: Decodable>(_ type: Value.Type, from bytes: Bytes) throws -> Value {
    try (type == Bytes.self ? bytes as? Value : Self.data(bytes, as: type)) ?? initialize(type)
  }

  private func initialize<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try attempt?.gaps.isEmpty == false ? decodeWithGaps(type) : Value(from: self)
  }

  @inline(never)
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

  /// Returns the bytes as Foundation's `Data`, whose own initializer decodes them one by one; nil for any other type.
  /// It goes by the name, because this module doesn't link Foundation.
  private static func data<Value>(_ bytes: Bytes, as type: Value.Type) -> Value? {
    func make<Run: RangeReplaceableCollection>(_: Run.Type) -> Value? {
      // Without `Any`, the compiler casts each byte by itself.
      ((bytes as Any) as? [Run.Element]).flatMap { Run($0) as? Value }
    }
    guard let collection = type as? any RangeReplaceableCollection.Type,
      ["Foundation.Data", "FoundationEssentials.Data"].contains(String(reflecting: type))
    else { return nil }
    return make(collection)
  }
}

private struct KeyedTreeDecoder<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let parent: CodableTreeDecoder

  var codingPath: [any CodingKey] { parent.codingPath }
  var allKeys: [Key] {
    // Each call of a generic method looks up types. So for the one key of an enum, a literal takes far less time than
    // appending, and that takes far less than `compactMap`.
    if parent.fields.count == 1, let key = Key(stringValue: parent.fields[0].name) { return [key] }
    var keys: [Key] = []
    for field in parent.fields {
      if let key = Key(stringValue: field.name) { keys.append(key) }
    }
    return keys
  }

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
    // Counter-example to filling every gap: `jobs` is renamed to `tasks`. The node starts without any, and its next
    // snapshot loses them for good.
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

  // A field that has the expected form needs no reader of its own. The reader handles conversions, gaps and errors.

  func decode(_ type: String.Type, forKey key: Key) throws -> String {
    if case .string(let text) = parent.field(key.stringValue) { text } else { try convert(key) }
  }

  func decode(_ type: Bool.Type, forKey key: Key) throws -> Bool {
    if case .bool(let flag) = parent.field(key.stringValue) { flag } else { try convert(key) }
  }

  func decode(_ type: Double.Type, forKey key: Key) throws -> Double {
    if case .double(let number) = parent.field(key.stringValue) { number } else { try convert(key) }
  }

  @inline(__always)
  private func integer<Number: FixedWidthInteger & Decodable>(_ key: Key) throws -> Number {
    switch parent.field(key.stringValue) {
    case .natural(let number): try Number(exactly: number) ?? convert(key)
    case .negative(let number): try Number(exactly: number) ?? convert(key)
    default: try convert(key)
    }
  }

  @inline(never)
  private func convert<Value: Decodable>(_ key: Key) throws -> Value { try decode(Value.self, forKey: key) }

  func decode(_ type: Int.Type, forKey key: Key) throws -> Int { try integer(key) }
  func decode(_ type: Int8.Type, forKey key: Key) throws -> Int8 { try integer(key) }
  func decode(_ type: Int16.Type, forKey key: Key) throws -> Int16 { try integer(key) }
  func decode(_ type: Int32.Type, forKey key: Key) throws -> Int32 { try integer(key) }
  func decode(_ type: Int64.Type, forKey key: Key) throws -> Int64 { try integer(key) }
  func decode(_ type: UInt.Type, forKey key: Key) throws -> UInt { try integer(key) }
  func decode(_ type: UInt8.Type, forKey key: Key) throws -> UInt8 { try integer(key) }
  func decode(_ type: UInt16.Type, forKey key: Key) throws -> UInt16 { try integer(key) }
  func decode(_ type: UInt32.Type, forKey key: Key) throws -> UInt32 { try integer(key) }
  func decode(_ type: UInt64.Type, forKey key: Key) throws -> UInt64 { try integer(key) }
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
