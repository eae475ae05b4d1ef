import RaftCore
import RaftText

/// A JSON document as a tree whose fields can be looked up by name.
package enum JSONValue: Hashable, Sendable {
  case null
  case bool(Bool)
  /// A number, with its digits exactly as written.
  case number(String)
  case string(String)
  case array([JSONValue])
  /// An object, with its members in their original order.
  case object([Member])

  package struct Member: Hashable, Sendable {
    package let name: String
    package let value: JSONValue

    package init(_ name: String, _ value: JSONValue) { (self.name, self.value) = (name, value) }
  }

  /// Creates an object from values of several types, sorted by name.
  package init(_ members: [String: any JSONConvertible]) {
    self = .object(members.sorted { $0.key < $1.key }.map { Member($0.key, $0.value.json) })
  }

  /// Creates an object from values of several types, in the given order.
  package init(inOrder members: KeyValuePairs<String, any JSONConvertible>) {
    self = .object(members.map { Member($0.key, $0.value.json) })
  }

  /// Creates the string for a key or another name. A name that isn't UTF-8 becomes `{"base64":…}`.
  package init(name: Bytes?) {
    self =
      name.map { String(validating: $0, as: UTF8.self)?.json ?? JSONValue(["base64": $0.base64Text]) }
      ?? .null
  }

  /// Returns the value of an object's member, or nil if there is none with this name. If the name occurs more
  /// than once, the last one wins.
  package subscript(name: String) -> JSONValue? { members?.last { $0.name == name }?.value }

  package var members: [Member]? {
    guard case .object(let members) = self else { return nil }
    return members
  }

  package var elements: [JSONValue]? {
    guard case .array(let elements) = self else { return nil }
    return elements
  }

  /// The elements of an array of objects; nil if any element isn't an object.
  package var objects: [JSONValue]? { elements.flatMap { $0.allSatisfy { $0.members != nil } ? $0 : nil } }

  package var string: String? { String(json: self) }

  package var bool: Bool? { Bool(json: self) }

  /// The elements of an array of strings; nil if any element isn't a string.
  package var strings: [String]? { [String](json: self) }

  /// Returns the value as an integer, or nil if it isn't one or doesn't fit.
  package func integer<Number: FixedWidthInteger>(_ type: Number.Type = UInt64.self) -> Number? {
    guard case .number(let digits) = self else { return nil }
    return Number(digits)
  }
}

// MARK: - Values

/// A type that can be converted to and from JSON.
package protocol JSONConvertible {
  var json: JSONValue { get }

  /// Reads the value, or returns nil if the JSON has another type.
  init?(json: JSONValue)
}

extension JSONValue: JSONConvertible {
  package var json: JSONValue { self }
  package init?(json: JSONValue) { self = json }
}

extension String: JSONConvertible {
  package var json: JSONValue { .string(self) }
  package init?(json: JSONValue) {
    guard case .string(let text) = json else { return nil }
    self = text
  }
}

extension Bool: JSONConvertible {
  package var json: JSONValue { .bool(self) }
  package init?(json: JSONValue) {
    guard case .bool(let value) = json else { return nil }
    self = value
  }
}

extension JSONConvertible where Self: FixedWidthInteger {
  package var json: JSONValue { .number("\(self)") }
  package init?(json: JSONValue) {
    guard let number = json.integer(Self.self) else { return nil }
    self = number
  }
}

extension Int: JSONConvertible {}
extension Int64: JSONConvertible {}
extension UInt8: JSONConvertible {}
extension UInt64: JSONConvertible {}

extension JSONConvertible where Self: RawRepresentable, RawValue: JSONConvertible {
  package var json: JSONValue { rawValue.json }
  package init?(json: JSONValue) {
    guard let value = RawValue(json: json).flatMap(Self.init(rawValue:)) else { return nil }
    self = value
  }
}

extension Optional: JSONConvertible where Wrapped: JSONConvertible {
  package var json: JSONValue { self?.json ?? .null }
  package init?(json: JSONValue) {
    guard json != .null else {
      self = .none
      return
    }
    guard let value = Wrapped(json: json) else { return nil }
    self = value
  }
}

extension Array: JSONConvertible where Element: JSONConvertible {
  package var json: JSONValue { .array(map(\.json)) }
  package init?(json: JSONValue) {
    guard let elements = json.elements else { return nil }
    self = elements.compactMap(Element.init(json:))
    guard count == elements.count else { return nil }
  }
}

// MARK: - Objects

/// A value that is written as a JSON object. One method lists its fields for both reading and writing.
package protocol JSONRecord: JSONConvertible {
  /// Creates the value that an empty object represents.
  init()

  /// Reads or writes all fields.
  mutating func pass(_ fields: inout JSONFields)
}

extension JSONRecord {
  package var json: JSONValue {
    var (copy, fields) = (self, JSONFields())
    copy.pass(&fields)
    return .object(fields.written)
  }

  package init?(json: JSONValue) {
    guard json.members != nil else { return nil }
    self.init()
    var fields = JSONFields(source: json)
    pass(&fields)
  }
}

/// The fields of an object that is being read or written.
package struct JSONFields {
  /// The object being read; nil when writing.
  fileprivate var source: JSONValue?
  fileprivate var written: [JSONValue.Member] = []

  /// Reads or writes a field. If the object lacks the field, or it has another type, the value stays
  /// unchanged.
  package mutating func pass<Value: JSONConvertible>(_ name: String, _ value: inout Value) {
    guard let source else { return written.append(.init(name, value.json)) }
    if let known = source[name].flatMap(Value.init(json:)) { value = known }
  }

  /// Reads or writes a list, which is omitted if it is empty.
  package mutating func pass<Value: JSONConvertible>(_ name: String, ifAny values: inout [Value]) {
    if source != nil || !values.isEmpty { pass(name, &values) }
  }

  /// Reads or writes an optional field, which is omitted if it is nil.
  package mutating func pass<Value: JSONConvertible>(_ name: String, ifAny value: inout Value?) {
    if source != nil || value != nil { pass(name, &value) }
  }
}
