import RaftCore

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

extension CodedBytes {
  /// Decodes a value whose fields must all be there.
  ///
  /// - Throws: `DecodingError`, or whatever the type's `init(from:)` throws.
  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try CodableByteDecoder(root, in: bytes, attempt: SharedDecodingState()).decode(type)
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
        let decoder = CodableByteDecoder(root, in: bytes, attempt: attempt)
        (decoder.defaults, decoder.rootType) = (defaults, type)
        return try decoder.decode(type)
      } catch {
        attempt = try SharedDecodingState.following(attempt, after: error)
      }
    }
  }

  /// The names of the outermost fields.
  var names: [String] { root.tag == .fields ? CodableByteDecoder(root, in: bytes, attempt: nil).names : [] }

  /// Returns the value at a path of fields, or an empty list for one that has parts; nil if there is none.
  func leaf(at path: [String]) throws(MalformedBytes) -> CodableValueTree? {
    var value = root
    for name in path {
      guard value.tag == .fields, let field = CodableByteDecoder(value, in: bytes, attempt: nil).field(name)
      else { return nil }
      value = field
    }
    return value.isContainer ? .list([]) : try CodableValueTree(value, in: bytes)
  }
}

extension CodableValueTree {
  /// Decodes a value whose fields must all be there.
  ///
  /// - Throws: `DecodingError`, or whatever the type's `init(from:)` throws.
  package func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try CodedBytes(bytes).decode(type)
  }
}

/// Decodes one value from its bytes. It is a class, because `any Decoder` and each container would otherwise copy it into a box.
final class CodableByteDecoder: Decoder, SingleValueDecodingContainer {
  /// The limits up to which going through the fields is faster than making a table of them.
  private static var searched: (fields: Int, bytes: Int) { (16, 4 << 10) }

  private(set) var bytes: ArraySlice<UInt8>
  /// The value; nil for a missing field, which reads as empty.
  private(set) var value: CodedValue?
  var defaults: CodableValueTree?
  let attempt: SharedDecodingState?
  /// The reader of the enclosing value, and this value's key in it; nil at the root.
  private var parent: CodableByteDecoder?
  private var key: (any CodingKey)?
  /// The position in the enclosing list, or the name of the field that the root has entered. A key would need an allocation.
  private var position: Int?
  private var enteredName: String?
  /// The type that is reading, for warnings.
  private(set) var owner: Any.Type = Never.self
  /// The type for which this reader was made, if it is the root.
  fileprivate var rootType: Any.Type?
  /// The fields, if searching them isn't enough. Only accessed by key, never iterated.
  private var table: [String: CodedValue]?
  /// The container of a reader that ``ReusedCoders`` own; nil for any other.
  var kept: KeptContainer?
  /// The fields of the value of such a reader.
  var index = FieldIndex()

  init(_ value: CodedValue?, in bytes: ArraySlice<UInt8>, attempt: SharedDecodingState?) {
    (self.value, self.bytes, self.attempt) = (value, bytes, attempt)
  }

  var codingPath: [any CodingKey] {
    let own = key ?? position.map(IndexCodingKey.init(intValue:)) ?? enteredName.map(IndexCodingKey.init)
    return (parent?.codingPath ?? []) + (own.map { [$0] } ?? [])
  }
  var userInfo: [CodingUserInfoKey: Any] { .init() }

  func child(_ value: CodedValue?, in other: ArraySlice<UInt8>? = nil, at key: (any CodingKey)?)
    -> CodableByteDecoder
  {
    let child = CodableByteDecoder(value, in: other ?? bytes, attempt: attempt)
    (child.parent, child.key, child.owner) = (self, key, owner)
    return child
  }

  /// Decodes the next command with a reused reader. It takes all bytes of a range.
  ///
  /// - Parameter name: The field in which the command is stored; nil if there is none around it.
  @inline(__always)
  func decode<Value: Decodable>(
    _ type: Value.Type, from entry: Bytes, _ range: Range<Int>, named name: String?
  )
    throws -> Value
  {
    try begin(entry, range, named: name)
    defer { end() }
    return try decode(type)
  }

  private func begin(_ entry: Bytes, _ range: Range<Int>, named name: String?) throws(MalformedBytes) {
    let depth = CodableValueCodec.callDepthMax - (name == nil ? 0 : 1)
    value = try entry.withUnsafeBufferPointer { all throws(MalformedBytes) in
      var scanner = CodedValueScanner(
        bytes: UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(all)[..<range.upperBound]), origin: 0,
        offset: range.lowerBound)
      let root = try index.scan(&scanner, depth: depth)
      guard root.end == range.upperBound else {
        throw MalformedBytes("bytes follow the command", offset: root.end)
      }
      return root
    }
    bytes = entry[range]
    if enteredName == nil { enteredName = name }
  }

  private func end() {
    bytes = []
    if table != nil { table = nil }
  }

  /// Makes this the reader of an element of its parent's list.
  func move(to element: CodedValue, at position: Int) {
    (value, self.position, table) = (element, position, nil)
  }

  /// Returns the decoder if it was made for a whole value of the type, so that nobody else will use it.
  @inline(__always)
  static func root<Other: Decoder>(_ decoder: Other, of type: Any.Type) -> CodableByteDecoder? {
    guard Other.self == CodableByteDecoder.self else { return nil }
    let own = _identityCast(decoder, to: CodableByteDecoder.self)
    return own.rootType == type && own.attempt == nil && own.defaults == nil ? own : nil
  }

  /// Returns the name and the value of the only field; nil if the value is anything else.
  func onlyField() -> (name: String, value: CodedValue)? {
    guard let value, value.tag == .fields, value.count == 1 else { return nil }
    return try? CodedValueScanner.scan(bytes, from: value.start) { scanner throws(MalformedBytes) in
      let (name, head) = (try scanner.name(), try scanner.head(depth: .max))
      return (
        scanner.text(of: name),
        CodedValue(tag: head.tag, number: head.number, start: head.start, end: value.end)
      )
    }
  }

  /// Makes the root the reader of that field, which saves a container and a second reader.
  func enter(_ field: (name: String, value: CodedValue)) {
    (value, enteredName, rootType) = (field.value, field.name, nil)
  }

  // MARK: - Fields

  /// Passes each field to `visit`, in the stored order.
  @inline(__always)
  private func visitFields(_ visit: (_ name: CodedValue, _ value: CodedValue, CodedValueScanner) -> Void) {
    guard let value else { return }
    // The bytes have been checked.
    try? CodedValueScanner.scan(bytes, from: value.start) { scanner throws(MalformedBytes) in
      for _ in 0..<value.count {
        let (name, field) = (try scanner.name(), try scanner.next())
        visit(name, field, scanner)
      }
    }
  }

  /// The names of the fields, in the stored order.
  var names: [String] {
    var names: [String] = []
    visitFields { name, _, scanner in names.append(scanner.text(of: name)) }
    return names
  }

  /// Returns the value of the last field with a name.
  @inline(__always)
  func field(_ name: String) -> CodedValue? { index.field(name) ?? search(name) }

  private func search(_ name: String) -> CodedValue? {
    guard let value else { return nil }
    guard table == nil, value.count <= Self.searched.fields, value.end - value.start <= Self.searched.bytes
    else { return fieldInTable(name) }
    var (wanted, found, bits) = (name, CodedValue?.none, 0 as UInt8)
    wanted.withUTF8 { wanted in
      for byte in wanted { bits |= byte }
      visitFields { name, field, scanner in
        let stored = scanner.content(of: name)
        var isEqual = stored.count == wanted.count
        for position in 0..<stored.count {
          bits |= stored[position]
          isEqual = isEqual && stored[position] == wanted[position]
        }
        if isEqual { found = field }
      }
    }
    // Outside of ASCII, equal strings can have different bytes.
    return bits < 0x80 ? found : fieldInTable(name)
  }

  @inline(never)
  private func fieldInTable(_ name: String) -> CodedValue? {
    if let table { return table[name] }
    var all = [String: CodedValue](minimumCapacity: value?.count ?? 0)
    visitFields { name, field, scanner in all[scanner.text(of: name)] = field }
    table = all
    return all[name]
  }

  // MARK: - Containers

  func context(_ reason: String) -> DecodingError.Context {
    .init(codingPath: codingPath, debugDescription: reason)
  }

  @inline(never)
  private func mismatch(_ type: Any.Type, _ name: String? = nil) -> DecodingError {
    .typeMismatch(type, context("expected \(name ?? "\(type)"), but found \(value?.tag.kind ?? "nothing")"))
  }

  func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    guard value?.tag ?? .fields == .fields else { throw mismatch(type, "an object") }
    guard let known = kept?.place(for: type) else { return makeContainer() }
    return known.assumingMemoryBound(to: KeyedDecodingContainer<Key>.self).pointee
  }

  @inline(never)
  private func makeContainer<Key: CodingKey>() -> KeyedDecodingContainer<Key> {
    if let attempt, parent == nil, !attempt.knowsAnyField { attempt.knowsAnyField = hasField(of: Key.self) }
    let container = KeyedDecodingContainer(KeyedByteDecoder<Key>(parent: self))
    kept?.keep(container, for: Key.self)
    return container
  }

  @inline(never)
  private func hasField<Key: CodingKey>(of type: Key.Type) -> Bool {
    names.contains { Key(stringValue: $0) != nil || $0 == "super" }
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    let list = value ?? CodedValue(tag: .list, number: 0, start: 0, end: 0)
    guard list.tag == .list || list.tag == .bytes else { throw mismatch([Any].self, "a list") }
    return UnkeyedByteDecoder(parent: self, list: list)
  }

  func singleValueContainer() -> any SingleValueDecodingContainer { self }

  // MARK: - Single values

  func decodeNil() -> Bool { value?.tag ?? .null == .null }

  func decode(_ type: Bool.Type) throws -> Bool {
    guard let value else { return false }
    guard value.tag == .yes || value.tag == .no else { throw mismatch(type) }
    return value.tag == .yes
  }

  func text(of value: CodedValue) -> String {
    String(decoding: bytes[value.start..<value.end], as: UTF8.self)
  }

  func decode(_ type: String.Type) throws -> String {
    guard let value else { return "" }
    guard value.tag == .string else { throw mismatch(type) }
    return text(of: value)
  }

  func decode(_ type: Double.Type) throws -> Double {
    guard let value else { return 0 }
    switch value.tag {
    case .double: return Double(bitPattern: value.number)
    case .natural: return Double(value.number)
    case .negative: return Double(~Int64(value.number))
    default: throw mismatch(type)
    }
  }

  private func integer<Number: FixedWidthInteger>() throws -> Number {
    guard let value else { return 0 }
    let number: Number?
    switch value.tag {
    case .natural, .negative: number = value.integer()
    case .double:
      // From 2^53, a floating-point number may have been rounded.
      let stored = Double(bitPattern: value.number)
      number = stored.magnitude < 0x1p53 ? Number(exactly: stored) : nil
    case .string where Number.bitWidth > 64: number = Number(text(of: value))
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

  // Rare steps aren't inlined. Otherwise, every value would ask the runtime for the types that they use.

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    if let attempt {
      if attempt.substitution != nil, let own = try substitute(for: type) { return try own.decode(type) }
      if !attempt.gaps.isEmpty, !isRun(of: type) { return try decodeWithGaps(type) }
    }
    guard let value, isRun(of: type) else { return try Value(from: self) }
    return Self.run(bytes[value.start..<value.end], as: type)
  }

  @inline(never)
  private func substitute(for type: Any.Type) throws -> CodableValueTree? {
    guard let value, !value.isContainer else { return nil }
    return try attempt?.substitution?.decode?(type, CodableValueTree(value, in: bytes), { codingPath })
  }

  @inline(never)
  private func decodeWithGaps<Value: Decodable>(_ type: Value.Type) throws -> Value {
    let reader = CodableByteDecoder(value, in: bytes, attempt: attempt)
    reader.defaults = try defaults ?? attempt?.defaults(of: type)
    (reader.parent, reader.key, reader.position, reader.owner) = (parent, key, position, type)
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

  // MARK: - Runs of bytes

  private func isRun(of type: Any.Type) -> Bool { value?.tag == .bytes && Self.isRunOfBytes(type) }

  /// Returns whether a type is just its bytes. Its own initializer would decode them one by one.
  static func isRunOfBytes(_ type: Any.Type) -> Bool { type == Bytes.self || type == Data.self }

  /// Returns bytes as such a type.
  @inline(never)
  static func run<Value>(_ bytes: ArraySlice<UInt8>, as type: Value.Type) -> Value {
    if type == Data.self { return _identityCast(bytes.withUnsafeBytes { Data($0) }, to: type) }
    return _identityCast(bytes.withUnsafeBytes { Bytes($0) }, to: type)
  }
}

extension CodedValue {
  /// Returns the value if it is an integer that fits.
  @inline(__always)
  func integer<Number: FixedWidthInteger>() -> Number? {
    switch tag {
    case .natural: Number(exactly: number)
    case .negative: Number(exactly: ~Int64(number))
    default: nil
    }
  }
}
