import RaftCore
import RaftText

extension JSONValue {
  /// Parses a text. Returns nil if one of its strings isn't valid Unicode because it has half of a surrogate
  /// pair.
  package init?(_ document: JSONDocument) {
    var reader = Reader(document: document)
    guard let value = reader.value() else { return nil }
    self = value
  }

  /// The value as compact text.
  package var text: Bytes {
    var writer = JSONWriter()
    writer.write(self)
    return writer.bytes
  }

  /// The value as JSON text for a terminal. Characters that control the display are escapes.
  package var legibleText: String {
    String(decoding: text, as: UTF8.self).escapingControls { "\\u" + String($0.value, digits: 4, radix: 16) }
  }

  /// Builds the tree for a text that ``JSONParser`` has accepted.
  private struct Reader {
    let document: JSONDocument
    private var index = 0

    init(document: JSONDocument) { self.document = document }

    private var byte: UInt8? { index < document.text.count ? document.text[index] : nil }

    mutating func value() -> JSONValue? {
      switch byte {
      case UInt8(ascii: "{"): object()
      case UInt8(ascii: "["): array()
      case UInt8(ascii: "\""): string().map(JSONValue.string)
      default: word()
      }
    }

    private mutating func object() -> JSONValue? {
      var members: [Member] = []
      let isWhole = list(until: UInt8(ascii: "}")) { reader in
        guard let name = reader.string() else { return false }
        // Skips the colon.
        reader.index += 1
        guard let value = reader.value() else { return false }
        members.append(Member(name, value))
        return true
      }
      return isWhole ? .object(members) : nil
    }

    private mutating func array() -> JSONValue? {
      var elements: [JSONValue] = []
      let isWhole = list(until: UInt8(ascii: "]")) { reader in
        guard let element = reader.value() else { return false }
        elements.append(element)
        return true
      }
      return isWhole ? .array(elements) : nil
    }

    /// Reads the items between two brackets.
    private mutating func list(until end: UInt8, _ item: (inout Reader) -> Bool) -> Bool {
      index += 1
      while let byte, byte != end {
        if byte == UInt8(ascii: ",") { index += 1 }
        guard item(&self) else { return false }
      }
      index += 1
      return true
    }

    private mutating func string() -> String? {
      let start = index
      index += 1
      while let byte, byte != UInt8(ascii: "\"") { index += byte == UInt8(ascii: "\\") ? 2 : 1 }
      index += 1
      return index <= document.text.count ? JSONSlice(document.text, at: start..<index).string : nil
    }

    private mutating func word() -> JSONValue? {
      let start = index
      while let byte, !",]}".utf8.contains(byte) { index += 1 }
      let text = String(decoding: document.text[start..<index], as: UTF8.self)
      return switch text {
      case "": nil
      case "null": .null
      case "true": .bool(true)
      case "false": .bool(false)
      default: .number(text)
      }
    }
  }
}

extension JSONWriter {
  /// Appends a value.
  package mutating func write(_ value: JSONValue) {
    switch value {
    case .null: write(raw: "null")
    case .bool(let value): write(value)
    case .number(let digits): write(raw: digits.utf8)
    case .string(let text): write(text)
    case .array(let elements): array(elements) { $0.write($1) }
    case .object(let members):
      object {
        for member in members {
          $0.name(text: member.name)
          $0.write(member.value)
        }
      }
    }
  }
}
