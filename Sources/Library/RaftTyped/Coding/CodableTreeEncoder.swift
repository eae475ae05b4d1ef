import RaftCore

extension CodableValueTree {
  /// Encodes a value. If only its bytes are needed, ``CodableByteEncoder/write(_:into:)`` is much faster.
  ///
  /// - Throws: Whatever the value's `encode(to:)` throws.
  package init(encoding value: some Encodable) throws {
    self = try CodableTreeEncoder.encode(value, at: .root)
  }
}

/// The place of a value in a tree. It is a linked list, because an array of keys would be copied for every value.
indirect enum LinkedCodingPath {
  case root
  case below(LinkedCodingPath, any CodingKey)

  var path: [any CodingKey] {
    switch self {
    case .root: []
    case .below(let parent, let key): parent.path + [key]
    }
  }
}

/// The position in a list, or the name `super`, as a coding key.
struct IndexCodingKey: CodingKey {
  let intValue: Int?
  private let name: String?

  static let superclass = IndexCodingKey(stringValue: "super")

  var stringValue: String { name ?? "\(intValue ?? 0)" }

  init(stringValue: String) { (name, intValue) = (stringValue, nil) }
  init(intValue: Int) { (name, self.intValue) = (nil, intValue) }
}

/// A value that is being encoded. Containers write into it, also after nested ones were handed out.
///
/// Unlike ``CodableByteEncoder``, it can leave collections for later, and substitute types.
final class CodableTreeEncoder: Encoder {
  enum ChildValue {
    case done(CodableValueTree)
    case open(CodableTreeEncoder)
    /// A collection that a ``CodableSnapshotEncoder`` encodes when it gets there.
    indirect case deferred(any StreamedCollection, LinkedCodingPath)

    var value: CodableValueTree {
      switch self {
      case .done(let value): value
      case .open(let draft): draft.value
      case .deferred: preconditionFailure("only a stream defers collections, and it builds no tree")
      }
    }
  }

  let place: LinkedCodingPath
  let isDeferring: Bool
  /// Whether this is a whole value, which a nested container of the same name replaces instead of extending it.
  private(set) var isFinished = false
  private var single: CodableValueTree?
  /// The value of another type that stands for this one, as in an optional.
  private var wrapped: ChildValue?
  var fields: [(name: String, part: ChildValue)] = []
  /// The elements of a list; nil for other values. They stay in `bytes` for as long as all are `UInt8`.
  var elements: [ChildValue]?
  var bytes: Bytes = []

  init(at place: LinkedCodingPath, isDeferring: Bool = false) {
    (self.place, self.isDeferring) = (place, isDeferring)
  }

  var codingPath: [any CodingKey] { place.path }
  var userInfo: [CodingUserInfoKey: Any] { .init() }

  /// The value, unless it consists of `elements` or `fields`.
  var whole: ChildValue? {
    single.map(ChildValue.done) ?? wrapped ?? (bytes.isEmpty ? nil : .done(.bytes(bytes)))
  }

  var value: CodableValueTree {
    if let whole { return whole.value }
    if let elements { return .list(elements.map(\.value)) }
    // `map` would look up the type of its array.
    var done: [CodableValueTree.Field] = []
    done.reserveCapacity(fields.count)
    for field in sortedFields { done.append(.init(field.name, field.part.value)) }
    return .fields(done)
  }

  var sortedFields: [(name: String, part: ChildValue)] {
    // By bytes, because the order of strings follows the Unicode version of the toolchain. The sort is stable, so of
    // two fields with one name, the later one stays.
    guard fields.count > 1 else { return fields }
    fields.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    var last = 0
    for position in 1..<fields.count {
      if fields[position].name != fields[last].name { last += 1 }
      fields.swapAt(last, position)
    }
    fields.removeLast(fields.count - last - 1)
    return fields
  }

  func add(_ part: ChildValue, named name: String) {
    if fields.isEmpty { fields.reserveCapacity(4) }
    fields.append((name, part))
  }

  /// Encodes a value. With `isDeferring`, the arrays, dictionaries and sets in it are left for a ``CodableSnapshotEncoder``.
  static func part<Value: Encodable>(
    _ value: Value, at place: @autoclosure () -> LinkedCodingPath, isDeferring: Bool
  ) throws -> ChildValue {
    guard isDeferring, Value.self != String.self, Value.self != Int.self, Value.self != Bytes.self else {
      return .done(try encode(value, at: place()))
    }
    // The cast of the value alone would also unwrap an optional.
    if Value.self is any StreamedCollection.Type, let collection = value as? any StreamedCollection {
      return .deferred(collection, place())
    }
    let draft = CodableTreeEncoder(at: place(), isDeferring: true)
    try value.encode(to: draft)
    draft.isFinished = true
    return draft.whole ?? .open(draft)
  }

  static func encode<Value: Encodable>(
    _ value: Value, at place: @autoclosure () -> LinkedCodingPath
  ) throws
    -> CodableValueTree
  {
    if Value.self == String.self, let text = value as? String { return .string(text) }
    if Value.self == Int.self, let number = value as? Int { return integer(number) }
    if Value.self == Bytes.self, let bytes = value as? Bytes { return .bytes(bytes) }
    let draft = CodableTreeEncoder(at: place())
    try value.encode(to: draft)
    if let other = CodingTypeSubstitution.current.get()?.encode?(Value.self, { draft.value }) { return other }
    guard draft.elements != nil, let width = CodableByteEncoder.memberWidth(ofUnordered: Value.self),
      let elements = draft.value.elements
    else { return draft.value }
    let members = stride(from: 0, to: elements.count, by: width).map { start in
      var key = ByteWriter()
      elements[start].write(into: &key)
      return (key: key.bytes, parts: elements[start...].prefix(width))
    }
    return .list(members.sorted { $0.key.lexicographicallyPrecedes($1.key) }.flatMap(\.parts))
  }

  static func integer(_ number: some BinaryInteger) -> CodableValueTree {
    number < 0 ? .negative(Int64(number)) : .natural(UInt64(number))
  }

  func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
    KeyedEncodingContainer(KeyedTreeEncodingContainer(draft: self))
  }

  func unkeyedContainer() -> any UnkeyedEncodingContainer {
    if elements == nil { elements = [] }
    return UnkeyedTreeEncoder(draft: self)
  }

  func singleValueContainer() -> any SingleValueEncodingContainer { self }
}

extension CodableTreeEncoder: SingleValueEncodingContainer {
  func encodeNil() { single = .null }
  func encode(_ value: Bool) { single = .bool(value) }
  func encode(_ value: String) { single = .string(value) }
  func encode(_ value: Double) { single = .double(value) }
  func encode(_ value: Float) { single = .double(Double(value)) }
  func encode(_ value: Int) { single = Self.integer(value) }
  func encode(_ value: Int8) { single = Self.integer(value) }
  func encode(_ value: Int16) { single = Self.integer(value) }
  func encode(_ value: Int32) { single = Self.integer(value) }
  func encode(_ value: Int64) { single = Self.integer(value) }
  func encode(_ value: UInt) { single = Self.integer(value) }
  func encode(_ value: UInt8) { single = Self.integer(value) }
  func encode(_ value: UInt16) { single = Self.integer(value) }
  func encode(_ value: UInt32) { single = Self.integer(value) }
  func encode(_ value: UInt64) { single = Self.integer(value) }
  func encode(_ value: Int128) { single = .string("\(value)") }
  func encode(_ value: UInt128) { single = .string("\(value)") }
  func encode<Value: Encodable>(_ value: Value) throws {
    (wrapped, single) = (try Self.part(value, at: place, isDeferring: isDeferring), nil)
  }
}

private struct KeyedTreeEncodingContainer<Key: CodingKey>: KeyedEncodingContainerProtocol {
  let draft: CodableTreeEncoder

  var codingPath: [any CodingKey] { draft.codingPath }

  private func add(_ value: CodableValueTree, _ key: Key) { add(part: .done(value), key) }

  @inline(__always)
  private func add(part: CodableTreeEncoder.ChildValue, _ key: Key) {
    draft.add(part, named: key.stringValue)
  }

  func encodeNil(forKey key: Key) { add(.null, key) }
  func encode(_ value: Bool, forKey key: Key) { add(.bool(value), key) }
  func encode(_ value: String, forKey key: Key) { add(.string(value), key) }
  func encode(_ value: Double, forKey key: Key) { add(.double(value), key) }
  func encode(_ value: Int, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: Int8, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: Int16, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: Int32, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: Int64, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: UInt, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: UInt8, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: UInt16, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: UInt32, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }
  func encode(_ value: UInt64, forKey key: Key) { add(CodableTreeEncoder.integer(value), key) }

  func encode<Value: Encodable>(_ value: Value, forKey key: Key) throws {
    let encoded = try CodableTreeEncoder.part(
      value, at: .below(draft.place, key), isDeferring: draft.isDeferring)
    add(part: encoded, key)
  }

  // The protocol's defaults for these two throw, and don't call the generic method.
  func encode(_ value: Int128, forKey key: Key) { encode("\(value)", forKey: key) }
  func encode(_ value: UInt128, forKey key: Key) { encode("\(value)", forKey: key) }

  private func open(_ key: any CodingKey) -> CodableTreeEncoder {
    let name = key.stringValue
    if case .open(let opened)? = draft.fields.last(where: { $0.name == name })?.part, !opened.isFinished {
      return opened
    }
    let nested = CodableTreeEncoder(
      at: .below(draft.place, key), isDeferring: draft.isDeferring)
    draft.add(.open(nested), named: name)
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

private struct UnkeyedTreeEncoder: UnkeyedEncodingContainer {
  let draft: CodableTreeEncoder

  var codingPath: [any CodingKey] { draft.codingPath }
  var count: Int { draft.bytes.count + (draft.elements?.count ?? 0) }
  private var nextPlace: LinkedCodingPath { .below(draft.place, IndexCodingKey(intValue: count)) }

  private func append(_ part: CodableTreeEncoder.ChildValue) {
    if !draft.bytes.isEmpty {
      draft.elements = draft.bytes.map { .done(.natural(UInt64($0))) }
      draft.bytes = []
    }
    draft.elements?.append(part)
  }

  func encodeNil() { append(.done(.null)) }

  func encode(_ value: UInt8) {
    if draft.elements?.isEmpty == true {
      draft.bytes.append(value)
    } else {
      append(.done(.natural(UInt64(value))))
    }
  }

  // `Data` calls this one.
  func encode<Run: Sequence>(contentsOf run: Run) where Run.Element == UInt8 {
    if draft.elements?.isEmpty == true { return draft.bytes.append(contentsOf: run) }
    for byte in run { encode(byte) }
  }

  // Nothing is deferred here, because a draft for each element of a long list would take more memory than a tree.
  func encode<Value: Encodable>(_ value: Value) throws {
    append(.done(try CodableTreeEncoder.encode(value, at: nextPlace)))
  }

  func encode(_ value: Int128) throws { try encode("\(value)") }
  func encode(_ value: UInt128) throws { try encode("\(value)") }

  private func open() -> CodableTreeEncoder {
    let nested = CodableTreeEncoder(at: nextPlace, isDeferring: draft.isDeferring)
    append(.open(nested))
    return nested
  }

  func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) -> KeyedEncodingContainer<Nested> {
    open().container(keyedBy: type)
  }

  func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { open().unkeyedContainer() }
  func superEncoder() -> any Encoder { open() }
}
