import RaftCore

struct KeyedByteDecoder<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let parent: CodableByteDecoder

  var codingPath: [any CodingKey] { parent.codingPath }
  var allKeys: [Key] {
    // Each call of a generic method looks up types. So for the one key of an enum, a literal takes far less time than
    // appending, and that takes far less than `compactMap`.
    if let name = parent.onlyField()?.name, let key = Key(stringValue: name) { return [key] }
    var keys: [Key] = []
    for name in parent.names {
      if let key = Key(stringValue: name) { keys.append(key) }
    }
    return keys
  }

  private func reader(for key: any CodingKey, of type: Any.Type = Never.self) throws -> CodableByteDecoder {
    try reader(of: parent.field(key.stringValue), for: key, of: type)
  }

  private func reader(of field: CodedValue?, for key: any CodingKey, of type: Any.Type) throws
    -> CodableByteDecoder
  {
    var defaults: CodableValueTree?
    if case .fields(let known) = parent.defaults {
      defaults = known.first { $0.name == key.stringValue }?.value
    }
    guard let field else { return try reader(forMissing: key, of: type, defaults: defaults) }
    let child = parent.child(field, at: key)
    child.defaults = defaults
    return child
  }

  @inline(never)
  private func reader(forMissing key: any CodingKey, of type: Any.Type, defaults: CodableValueTree?) throws
    -> CodableByteDecoder
  {
    let name = key.stringValue
    let gap = AddedField(key)
    guard let attempt = parent.attempt, attempt.gaps.contains(gap) else {
      throw DecodingError.keyNotFound(key, parent.context("'\(name)' is missing"))
    }
    // Counter-example to filling every gap: `jobs` is renamed to `tasks`. The node starts without any, and its next
    // snapshot loses them for good.
    if let unknown = parent.names.first(where: { Key(stringValue: $0) == nil }) {
      throw DecodingError.keyNotFound(
        key,
        parent.context(
          "'\(name)' is missing, and '\(unknown)' is unknown. If the field was renamed, keep its old name in "
            + "CodingKeys; if it is new, make it optional"))
    }
    let defaults = try (defaults ?? attempt.defaults(of: type)).map { try CodedBytes($0.bytes) }
    // The fields of a missing field need no warning of their own, and neither does an optional.
    if defaults == nil, parent.value != nil, !attempt.emptied.contains(where: { $0.gap == gap }),
      !(type is any ExpressibleByNilLiteral.Type)
    {
      attempt.emptied.append((gap, "\(parent.owner).\(name)"))
    }
    return parent.child(defaults?.root, in: defaults?.bytes, at: key)
  }

  func contains(_ key: Key) -> Bool { parent.field(key.stringValue) != nil }

  // A field that has the expected form needs no reader of its own. The reader handles conversions, gaps and errors.

  func decodeNil(forKey key: Key) throws -> Bool {
    if let field = parent.field(key.stringValue) {
      field.tag == .null
    } else {
      try reader(for: key).decodeNil()
    }
  }

  func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
    let field = parent.field(key.stringValue)
    if let field, field.tag == .bytes, parent.attempt == nil, CodableByteDecoder.isRunOfBytes(type) {
      return CodableByteDecoder.run(parent.bytes[field.start..<field.end], as: type)
    }
    return try reader(of: field, for: key, of: type).decode(type)
  }

  func decode(_ type: String.Type, forKey key: Key) throws -> String {
    guard let field = parent.field(key.stringValue), field.tag == .string else { return try convert(key) }
    return parent.text(of: field)
  }

  func decode(_ type: Bool.Type, forKey key: Key) throws -> Bool {
    let tag = parent.field(key.stringValue)?.tag
    return tag == .yes || tag == .no ? tag == .yes : try convert(key)
  }

  func decode(_ type: Double.Type, forKey key: Key) throws -> Double {
    guard let field = parent.field(key.stringValue), field.tag == .double else { return try convert(key) }
    return Double(bitPattern: field.number)
  }

  @inline(__always)
  private func integer<Number: FixedWidthInteger & Decodable>(_ key: Key) throws -> Number {
    if let number: Number = parent.field(key.stringValue)?.integer() { number } else { try convert(key) }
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

struct UnkeyedByteDecoder: UnkeyedDecodingContainer {
  private let parent: CodableByteDecoder
  private let list: CodedValue
  private(set) var currentIndex = 0
  /// The offset of the next element.
  private var offset: Int
  /// The reader of the previous element. It serves the next one too, unless somebody has kept it.
  private var reader: CodableByteDecoder?

  init(parent: CodableByteDecoder, list: CodedValue) {
    (self.parent, self.list, offset) = (parent, list, list.start)
  }

  var codingPath: [any CodingKey] { parent.codingPath }
  var count: Int? { list.count }
  var isAtEnd: Bool { currentIndex >= list.count }

  /// Returns the reader of the next element, and the offset after that element.
  private mutating func next(_ type: Any.Type) throws -> (reader: CodableByteDecoder, end: Int) {
    guard !isAtEnd else {
      throw DecodingError.valueNotFound(type, parent.context("the list ends after \(list.count) elements"))
    }
    let element =
      list.tag == .bytes
      ? CodedValue(tag: .natural, number: UInt64(parent.bytes[offset]), start: offset + 1, end: offset + 1)
      : try CodedValueScanner.scan(parent.bytes, from: offset) { scanner throws(MalformedBytes) in
        try scanner.next()
      }
    if !isKnownUniquelyReferenced(&reader) { reader = nil }
    let next = reader ?? parent.child(nil, at: nil)
    reader = next
    next.move(to: element, at: currentIndex)
    return (next, element.end)
  }

  /// Reads the next element, and moves on only if that succeeds.
  @inline(__always)
  private mutating func read<Value>(_ read: (CodableByteDecoder) throws -> Value) throws -> Value {
    let (reader, end) = try next(Value.self)
    let value = try read(reader)
    (currentIndex, offset) = (currentIndex + 1, end)
    return value
  }

  mutating func decodeNil() throws -> Bool { try next(Bool.self).reader.decodeNil() && read { _ in true } }

  mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try read { try $0.decode(type) }
  }

  mutating func decode(_ type: Int128.Type) throws -> Int128 { try read { try $0.decode(type) } }
  mutating func decode(_ type: UInt128.Type) throws -> UInt128 { try read { try $0.decode(type) } }

  mutating func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) throws
    -> KeyedDecodingContainer<Nested>
  {
    try read { try $0.container(keyedBy: type) }
  }

  mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
    try read { try $0.unkeyedContainer() }
  }

  mutating func superDecoder() throws -> any Decoder { try read { $0 } }
}
