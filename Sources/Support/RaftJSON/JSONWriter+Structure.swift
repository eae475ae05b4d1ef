import RaftCore

// Objects, arrays and fields. They go straight to the buffer, and the writer adds the commas.

extension JSONWriter {
  /// Writes an object with the fields that a closure writes.
  package mutating func object(_ fields: (inout JSONWriter) -> Void) {
    // Most replies then need one allocation.
    if bytes.isEmpty { bytes.reserveCapacity(88) }
    bytes.append(UInt8(ascii: "{"))
    fields(&self)
    bytes.append(UInt8(ascii: "}"))
  }

  /// Adds fields to the object that has just been written.
  package mutating func extendObject(_ fields: (inout JSONWriter) -> Void) {
    precondition(bytes.last == UInt8(ascii: "}"), "only an object can get more fields")
    bytes.removeLast()
    fields(&self)
    bytes.append(UInt8(ascii: "}"))
  }

  /// Writes an array. The closure writes one value for each element.
  @inlinable package mutating func array<Element>(
    _ elements: [Element], _ value: (inout JSONWriter, Element) -> Void
  ) {
    bytes.append(UInt8(ascii: "["))
    for (position, element) in elements.enumerated() {
      if position > 0 { bytes.append(UInt8(ascii: ",")) }
      value(&self, element)
    }
    bytes.append(UInt8(ascii: "]"))
  }

  /// Writes a string whose bytes need no escapes, such as base64.
  package mutating func write(plain text: Bytes) {
    bytes.append(UInt8(ascii: "\""))
    bytes.append(contentsOf: text)
    bytes.append(UInt8(ascii: "\""))
  }

  // MARK: - Fields

  /// No value ends with an opening brace, so the last byte shows whether a field is the first of its object.
  private mutating func beginField() {
    if bytes.last != UInt8(ascii: "{") { bytes.append(UInt8(ascii: ",")) }
  }

  /// Begins a field whose name needs no escapes. Write its value next.
  package mutating func name(_ name: StaticString) {
    beginField()
    bytes.append(UInt8(ascii: "\""))
    write(raw: name)
    bytes.append(UInt8(ascii: "\""))
    bytes.append(UInt8(ascii: ":"))
  }

  /// Begins a field with any name. Write its value next.
  package mutating func name(text: String) {
    beginField()
    write(text)
    bytes.append(UInt8(ascii: ":"))
  }

  /// Copies a field from a document.
  package mutating func field(_ member: JSONDocument.Member, of document: JSONDocument) {
    beginField()
    bytes.append(member.name, of: document.text)
    bytes.append(UInt8(ascii: ":"))
    bytes.append(member.value, of: document.text)
  }

  /// Writes a field whose value a closure writes.
  package mutating func field(_ name: StaticString, with value: (inout JSONWriter) -> Void) {
    self.name(name)
    value(&self)
  }

  package mutating func field(_ name: StaticString, _ value: String) { field(name) { $0.write(value) } }
  package mutating func field(_ name: StaticString, _ value: UInt64) { field(name) { $0.write(value) } }
  package mutating func field(_ name: StaticString, _ value: Bool) { field(name) { $0.write(value) } }
  package mutating func field(_ name: StaticString, _ value: JSONValue) { field(name) { $0.write(value) } }

  /// Writes a field whose value is already JSON text, or null.
  package mutating func field(_ name: StaticString, json text: Bytes?) {
    field(name) { if let text { $0.write(raw: text) } else { $0.write(raw: "null") } }
  }

  /// Writes a field with a string whose bytes need no escapes, or null.
  package mutating func field(_ name: StaticString, plain text: Bytes?) {
    field(name) { if let text { $0.write(plain: text) } else { $0.write(raw: "null") } }
  }

  /// Writes a field whose value is an object.
  package mutating func object(_ name: StaticString, _ fields: (inout JSONWriter) -> Void) {
    self.name(name)
    object(fields)
  }
}
