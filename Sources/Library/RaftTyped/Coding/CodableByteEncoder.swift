import RaftCore

/// Encodes one value as the bytes of its ``CodableValueTree``, without building that tree.
///
/// The fields are sorted and counted at the end, because containers may write in any order, also after nested ones were handed out.
final class CodableByteEncoder: Encoder {
  /// A field or an element.
  fileprivate struct Part {
    var name = ""
    /// The first 8 bytes of the name, as a number that sorts like them.
    var rank: UInt64 = 0
    /// The bytes of a field's value. For an element, they are those of the elements before it that aren't parts.
    var bytes: Range<Int>
    /// The container that may still write to it.
    var open: CodableByteEncoder?
  }

  private let place: LinkedCodingPath
  /// The type for which this encoder was made, if it is the root.
  private var rootType: Any.Type?
  /// The name of the only field, if the root has entered it.
  private var enteredName: String?

  // If a type uses several kinds of containers, a single value comes before a list, and that before fields.
  private var single = ByteWriter()
  /// The number of elements of a list; nil for other values.
  fileprivate var elementCount: Int?
  fileprivate var elements = ByteWriter()
  fileprivate var openElements: [Part] = []
  /// Whether `elements` are plain bytes, because all are `UInt8`.
  fileprivate var isRun = false
  fileprivate var fields: [Part] = []
  fileprivate var values = ByteWriter()

  /// The container of an encoder that ``ReusedCoders`` own; nil for any other.
  var kept: KeptContainer?
  /// The bytes that the whole value may still take; nil if there is no limit.
  fileprivate let budget: EncodingBudget?

  init(at place: LinkedCodingPath, within budget: EncodingBudget? = nil) {
    (self.place, self.budget) = (place, budget)
  }

  /// Appends a value. It appends nothing if that throws.
  ///
  /// - Throws: Whatever the value's `encode(to:)` throws.
  static func write<Value: Encodable>(_ value: Value, into writer: inout ByteWriter) throws {
    var spare: CodableByteEncoder?
    try write(value, into: &writer, reusing: &spare)
  }

  /// Does the same for one of many values, which share the buffers of an encoder unless somebody keeps it.
  static func write<Value: Encodable>(
    _ value: Value, into writer: inout ByteWriter, reusing spare: inout CodableByteEncoder?
  ) throws {
    guard !isPlain(Value.self) else { return writePlain(value, into: &writer) }
    if isKnownUniquelyReferenced(&spare) { spare?.reset() } else { spare = CodableByteEncoder(at: .root) }
    guard let encoder = spare else { return }
    encoder.rootType = Value.self
    try encoder.take(value)
    encoder.write(into: &writer)
  }

  /// Does the same, but skips the rest of the value once it exceeds a budget.
  static func write(_ value: some Encodable, into writer: inout ByteWriter, within budget: EncodingBudget)
    throws
  {
    try CodableByteEncoder(at: .root, within: budget).encode(value, at: nil) { $0(&writer) }
  }

  /// Appends the next whole value with a reused encoder.
  ///
  /// - Parameter name: The field in which the caller stores the value, for errors.
  func write<Value: Encodable>(_ value: Value, named name: String?, into writer: inout ByteWriter) throws {
    guard !Self.isPlain(Value.self) else { return Self.writePlain(value, into: &writer) }
    reset()
    enteredName = name
    try take(value)
    enteredName = nil
    write(into: &writer)
  }

  private func reset() {
    (enteredName, elementCount, isRun) = (nil, nil, false)
    if single.count > 0 { single.bytes.removeAll(keepingCapacity: true) }
    if elements.count > 0 { elements.bytes.removeAll(keepingCapacity: true) }
    if !openElements.isEmpty { openElements = [] }
    fields.removeAll(keepingCapacity: true)
    values.bytes.removeAll(keepingCapacity: true)
  }

  /// Returns the encoder if it was made for a whole value of the type, so that nobody else will use it.
  @inline(__always)
  static func root<Other: Encoder>(_ encoder: Other, of type: Any.Type) -> CodableByteEncoder? {
    guard Other.self == CodableByteEncoder.self else { return nil }
    let own = _identityCast(encoder, to: CodableByteEncoder.self)
    return own.rootType == type ? own : nil
  }

  /// Makes a value the only field of the root, which saves a container and a second encoder.
  func encode(_ value: some Encodable, asOnlyField name: String) throws {
    (enteredName, rootType) = (name, nil)
    try take(value)
  }

  var codingPath: [any CodingKey] { place(at: nil).path }
  var userInfo: [CodingUserInfoKey: Any] { .init() }

  fileprivate func place(at key: (any CodingKey)?) -> LinkedCodingPath {
    let own = enteredName.map { .below(place, IndexCodingKey(stringValue: $0)) } ?? place
    return key.map { .below(own, $0) } ?? own
  }

  func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
    guard let known = kept?.place(for: type) else { return makeContainer() }
    return known.assumingMemoryBound(to: KeyedEncodingContainer<Key>.self).pointee
  }

  @inline(never)
  private func makeContainer<Key: CodingKey>() -> KeyedEncodingContainer<Key> {
    let container = KeyedEncodingContainer(KeyedByteEncoder<Key>(parent: self))
    kept?.keep(container, for: Key.self)
    return container
  }

  func unkeyedContainer() -> any UnkeyedEncodingContainer {
    if elementCount == nil { elementCount = 0 }
    return UnkeyedByteEncoder(parent: self)
  }

  func singleValueContainer() -> any SingleValueEncodingContainer { self }

  // MARK: - Values

  /// Returns whether values of a type need no encoder of their own.
  @inline(__always)
  private static func isPlain(_ type: Any.Type) -> Bool {
    type == Int.self || type == String.self || type == Bytes.self
  }

  @inline(never)
  private static func writePlain<Value>(_ value: Value, into writer: inout ByteWriter) {
    if Value.self == Int.self { return writer.writeCoded(_identityCast(value, to: Int.self)) }
    if Value.self == String.self {
      return CodableValueTree.write(_identityCast(value, to: String.self), into: &writer)
    }
    CodableValueTree.bytes(_identityCast(value, to: Bytes.self)).write(into: &writer)
  }

  /// Encodes a value, and then passes `add` a function that appends its bytes. If the value throws, nothing has changed.
  @inline(__always)
  fileprivate func encode<Value: Encodable>(
    _ value: Value, at key: @autoclosure () -> (any CodingKey)?, _ add: ((inout ByteWriter) -> Void) -> Void
  ) throws {
    guard budget?.admits(value) ?? true else { return }
    guard !Self.isPlain(Value.self) else { return add { Self.writePlain(value, into: &$0) } }
    let encoder = CodableByteEncoder(at: place(at: key()), within: budget)
    try encoder.take(value)
    add { encoder.write(into: &$0) }
  }

  private func take<Value: Encodable>(_ value: Value) throws {
    try value.encode(to: self)
    guard let elementCount, elementCount > 1, budget?.isExceeded != true,
      let width = Self.memberWidth(ofUnordered: Value.self)
    else {
      return
    }
    try sortElements(inGroupsOf: width)
  }

  /// Returns the number of list elements that one member of a collection takes; nil unless their order differs between processes.
  /// With keys other than `String` and `Int`, a dictionary is a list of keys and values in turns.
  static func memberWidth(ofUnordered type: Any.Type) -> Int? {
    let descriptor = UInt(bitPattern: ReflectedType.descriptor(of: type))
    return descriptor == unordered.set ? 1 : descriptor == unordered.dictionary ? 2 : nil
  }

  private static let unordered = (
    set: UInt(bitPattern: ReflectedType.descriptor(of: Set<Int>.self)),
    dictionary: UInt(bitPattern: ReflectedType.descriptor(of: [Int: Int].self))
  )

  /// Sorts groups of elements by the bytes of their first.
  private func sortElements(inGroupsOf width: Int) throws(MalformedBytes) {
    let bytes = exchange(&elements, with: ByteWriter(capacity: elements.count)).bytes
    var groups: [(start: Int, keyEnd: Int, end: Int)] = []
    try CodedValueScanner.scan(bytes[...], from: 0) { scanner throws(MalformedBytes) in
      while scanner.offset < bytes.count {
        let (start, keyEnd) = (scanner.offset, try scanner.next().end)
        groups.append((start, keyEnd, width == 1 ? keyEnd : try scanner.next().end))
      }
    }
    groups.sort { bytes[$0.start..<$0.keyEnd].lexicographicallyPrecedes(bytes[$1.start..<$1.keyEnd]) }
    for group in groups { elements.writeRaw(bytes[group.start..<group.end]) }
  }

  // MARK: - The result

  private func write(into writer: inout ByteWriter) {
    if let enteredName {
      CodableValueTree.write(.fields, 1, into: &writer)
      CodableValueTree.write(enteredName, into: &writer)
    }
    guard single.count == 0 else { return writer.writeRaw(single.bytes) }
    if let elementCount {
      CodableValueTree.write(isRun ? .bytes : .list, UInt64(elementCount), into: &writer)
      for part in openElements {
        writer.writeRaw(elements.bytes[part.bytes])
        part.open?.write(into: &writer)
      }
      return writer.writeRaw(elements.bytes[(openElements.last?.bytes.upperBound ?? 0)...])
    }
    sortFields()
    CodableValueTree.write(.fields, UInt64(fields.count), into: &writer)
    values.bytes.withUnsafeBufferPointer { values in
      for field in fields {
        CodableValueTree.write(field.name, into: &writer)
        writer.bytes.append(contentsOf: UnsafeBufferPointer(rebasing: values[field.bytes]))
        field.open?.write(into: &writer)
      }
    }
  }

  private func sortFields() {
    guard fields.count > 1, !sortFewFields() else { return }
    // By bytes, because the order of strings follows the Unicode version of the toolchain. The sort is stable, so of
    // two fields with one name, the later one stays.
    fields.sort { one, other in
      var (one, other) = (one.name, other.name)
      return one.withUTF8 { one in other.withUTF8 { one.lexicographicallyPrecedes($0) } }
    }
    var last = 0
    for position in 1..<fields.count {
      if fields[position].name != fields[last].name { last += 1 }
      if last < position { fields.swapAt(last, position) }
    }
    if last + 1 < fields.count { fields.removeLast(fields.count - last - 1) }
  }

  /// Sorts the fields of a usual struct by their ranks. Returns false unless those have decided, and no two names can be equal.
  private func sortFewFields() -> Bool {
    guard fields.count <= 16 else { return false }
    return fields.withUnsafeMutableBufferPointer { fields in
      for next in fields.indices {
        // Outside of ASCII, equal strings can have different bytes.
        guard fields[next].rank & 0x8080_8080_8080_8080 == 0 else { return false }
        var place = next
        while place > 0, fields[place - 1].rank >= fields[place].rank {
          guard fields[place - 1].rank != fields[place].rank else { return false }
          fields.swapAt(place - 1, place)
          place -= 1
        }
      }
      return true
    }
  }

  @inline(__always)
  fileprivate func addField(
    _ name: String, open: CodableByteEncoder? = nil, _ write: (inout ByteWriter) -> Void
  ) {
    guard budget?.take(name.utf8.count) ?? true else { return }
    if fields.capacity == 0 {
      fields.reserveCapacity(4)
      values.bytes.reserveCapacity(56)
    }
    let start = values.count
    write(&values)
    fields.append(Part(name: name, rank: Self.rank(of: name), bytes: start..<values.count, open: open))
  }

  private static func rank(of name: String) -> UInt64 {
    var name = name
    return name.withUTF8 { bytes in
      var rank: UInt64 = 0
      for place in 0..<min(bytes.count, 8) { rank |= UInt64(bytes[place]) &<< UInt64(56 &- 8 &* place) }
      return rank
    }
  }
}

extension ByteWriter {
  @inline(__always)
  fileprivate mutating func writeCoded(_ number: some BinaryInteger) {
    let isNegative = number < 0
    CodableValueTree.write(
      isNegative ? .negative : .natural, UInt64(isNegative ? ~number : number), into: &self)
  }
}

extension CodableByteEncoder: SingleValueEncodingContainer {
  @inline(__always)
  private func set(_ write: (inout ByteWriter) -> Void) {
    if single.count > 0 { single = ByteWriter() }
    write(&single)
  }

  func encodeNil() { set(CodableValueTree.null.write) }
  func encode(_ value: Bool) { set(CodableValueTree.bool(value).write) }
  func encode(_ value: String) {
    if budget?.take(value.utf8.count) ?? true { set { CodableValueTree.write(value, into: &$0) } }
  }
  func encode(_ value: Double) { set(CodableValueTree.double(value).write) }
  func encode(_ value: Float) { encode(Double(value)) }
  func encode(_ value: Int) { set { $0.writeCoded(value) } }
  func encode(_ value: Int8) { encode(Int64(value)) }
  func encode(_ value: Int16) { encode(Int64(value)) }
  func encode(_ value: Int32) { encode(Int64(value)) }
  func encode(_ value: Int64) { set { $0.writeCoded(value) } }
  func encode(_ value: UInt) { encode(UInt64(value)) }
  func encode(_ value: UInt8) { encode(UInt64(value)) }
  func encode(_ value: UInt16) { encode(UInt64(value)) }
  func encode(_ value: UInt32) { encode(UInt64(value)) }
  func encode(_ value: UInt64) { set { $0.writeCoded(value) } }
  func encode(_ value: Int128) { encode("\(value)") }
  func encode(_ value: UInt128) { encode("\(value)") }
  func encode<Value: Encodable>(_ value: Value) throws { try encode(value, at: nil, set) }
}

private struct KeyedByteEncoder<Key: CodingKey>: KeyedEncodingContainerProtocol {
  let parent: CodableByteEncoder

  var codingPath: [any CodingKey] { parent.codingPath }

  private func add(_ value: CodableValueTree, _ key: Key) { parent.addField(key.stringValue, value.write) }

  func encodeNil(forKey key: Key) { add(.null, key) }
  func encode(_ value: Bool, forKey key: Key) { add(.bool(value), key) }
  func encode(_ value: Double, forKey key: Key) { add(.double(value), key) }
  func encode(_ value: Float, forKey key: Key) { add(.double(Double(value)), key) }
  func encode(_ value: Int, forKey key: Key) { encode(Int64(value), forKey: key) }
  func encode(_ value: Int8, forKey key: Key) { encode(Int64(value), forKey: key) }
  func encode(_ value: Int16, forKey key: Key) { encode(Int64(value), forKey: key) }
  func encode(_ value: Int32, forKey key: Key) { encode(Int64(value), forKey: key) }
  func encode(_ value: Int64, forKey key: Key) { parent.addField(key.stringValue) { $0.writeCoded(value) } }
  func encode(_ value: UInt, forKey key: Key) { encode(UInt64(value), forKey: key) }
  func encode(_ value: UInt8, forKey key: Key) { encode(UInt64(value), forKey: key) }
  func encode(_ value: UInt16, forKey key: Key) { encode(UInt64(value), forKey: key) }
  func encode(_ value: UInt32, forKey key: Key) { encode(UInt64(value), forKey: key) }
  func encode(_ value: UInt64, forKey key: Key) { parent.addField(key.stringValue) { $0.writeCoded(value) } }

  func encode(_ value: String, forKey key: Key) {
    guard parent.budget?.take(value.utf8.count) ?? true else { return }
    parent.addField(key.stringValue) { CodableValueTree.write(value, into: &$0) }
  }

  func encode<Value: Encodable>(_ value: Value, forKey key: Key) throws {
    try parent.encode(value, at: key) { parent.addField(key.stringValue, $0) }
  }

  // The protocol's defaults for these two throw, and don't call the generic method.
  func encode(_ value: Int128, forKey key: Key) { encode("\(value)", forKey: key) }
  func encode(_ value: UInt128, forKey key: Key) { encode("\(value)", forKey: key) }

  private func open(_ key: any CodingKey) -> CodableByteEncoder {
    let name = key.stringValue
    if let opened = parent.fields.last(where: { $0.name == name })?.open { return opened }
    let nested = CodableByteEncoder(at: parent.place(at: key), within: parent.budget)
    parent.addField(name, open: nested) { _ in }
    return nested
  }

  func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key)
    -> KeyedEncodingContainer<Nested>
  {
    open(key).container(keyedBy: type)
  }

  func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
    open(key).unkeyedContainer()
  }
  func superEncoder() -> any Encoder { open(IndexCodingKey.superclass) }
  func superEncoder(forKey key: Key) -> any Encoder { open(key) }
}

private struct UnkeyedByteEncoder: UnkeyedEncodingContainer {
  let parent: CodableByteEncoder

  var codingPath: [any CodingKey] { parent.codingPath }
  var count: Int { parent.elementCount ?? 0 }

  @inline(__always)
  private func add(_ write: (inout ByteWriter) -> Void) {
    if parent.isRun {
      parent.isRun = false
      for byte in exchange(&parent.elements, with: ByteWriter()).bytes { parent.elements.writeCoded(byte) }
    }
    write(&parent.elements)
    parent.elementCount = count + 1
  }

  func encodeNil() { add(CodableValueTree.null.write) }

  func encode(_ value: UInt8) { encode(contentsOf: CollectionOfOne(value)) }

  // `Data` calls this one.
  func encode<Run: Sequence>(contentsOf run: Run) where Run.Element == UInt8 {
    guard parent.budget?.take(run.underestimatedCount) ?? true else { return }
    guard parent.isRun || count == 0 else {
      for byte in run { add { $0.writeCoded(byte) } }
      return
    }
    parent.elements.bytes.append(contentsOf: run)
    (parent.elementCount, parent.isRun) = (parent.elements.count, parent.elements.count > 0)
  }

  func encode<Value: Encodable>(_ value: Value) throws {
    try parent.encode(value, at: IndexCodingKey(intValue: count), add)
  }

  func encode(_ value: Int128) throws { try encode("\(value)") }
  func encode(_ value: UInt128) throws { try encode("\(value)") }

  private func open() -> CodableByteEncoder {
    let nested = CodableByteEncoder(
      at: parent.place(at: IndexCodingKey(intValue: count)), within: parent.budget)
    add { _ in }
    let start = parent.openElements.last?.bytes.upperBound ?? 0
    parent.openElements.append(.init(bytes: start..<parent.elements.count, open: nested))
    return nested
  }

  func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) -> KeyedEncodingContainer<Nested> {
    open().container(keyedBy: type)
  }

  func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { open().unkeyedContainer() }
  func superEncoder() -> any Encoder { open() }
}
