import RaftCore
import RaftJSON

// Conversions between JSON values and stored values. A JSON string is stored as its text, and all other JSON
// values keep their kind.

extension StoredValue {
  /// Creates a value from a JSON text in the format of ``JSONParser``.
  ///
  /// Another node may send invalid JSON. It becomes a string, so that a client never receives it as part of a
  /// JSON answer.
  init(json text: Bytes, rules: Rules = .latest) {
    let (kind, payload) = Self.form(ofJSON: text, rules: rules)
    self.init(kind: kind, payload: Bytes(payload))
  }

  /// Returns the kind and the payload of that value. The payload shares the memory of the text if it can.
  static func form(ofJSON text: Bytes, rules: Rules) -> (kind: Kind, payload: ArraySlice<UInt8>) {
    if let content = content(ofString: text) { return (.string, content) }
    return (!rules.checksJSON || JSONParser.accepts(text) ? .json : .string, text[...])
  }

  /// Decodes a JSON string. Returns nil if its content isn't valid text, or if `text` is another JSON value.
  static func content(ofString text: Bytes) -> ArraySlice<UInt8>? {
    let quote = UInt8(ascii: "\"")
    guard text.count >= 2, text.first == quote, text.last == quote else { return nil }
    let inside = 1..<(text.count - 1)
    // Most strings have no escapes.
    return text.endOfPlainRun(in: inside, isASCII: false) == inside.upperBound
      ? text[inside] : JSONSlice(text, at: text.indices).bytes?[...]
  }

  /// The maximum size of the six-byte escapes in one string, which is the most that a JSON client can put.
  /// Counter-example to no limit: a bitmap of 32 MiB of zeros becomes 192 MiB of JSON, which takes seconds.
  private static var escapedBytesMax: Int { 16 << 20 }

  /// Returns about the largest size that a string of some length has as JSON, with escapes or as Base64.
  static func jsonBytes(ofString count: Int) -> Int { max(count / 3 * 4, min(6 * count, escapedBytesMax)) }

  /// The value as a JSON text; nil if it has no JSON form.
  package var json: Bytes? {
    switch kind {
    case .json: return payload
    case .bloomFilter, .hash, .set, .sortedSet, .list, .stream: return nil
    case .string:
      let rest = payload.endOfPlainRun(in: payload.indices, isASCII: true)..<payload.count
      guard let text = rest.isEmpty ? "" : String(validating: payload, as: UTF8.self) else { return nil }
      guard payload.endOfPlainRun(in: rest, isASCII: false) == payload.count else {
        let escapes = payload.count { $0 < 0x08 || $0 == 0x0B || (0x0E..<0x20).contains($0) }
        guard 6 * escapes <= Self.escapedBytesMax else { return nil }
        // Without the exact size, the buffer would double up to three times.
        let backslashes = payload.count { $0 < 0x20 || $0 == UInt8(ascii: "\"") || $0 == UInt8(ascii: "\\") }
        var writer = JSONWriter(capacity: payload.count + backslashes + 4 * escapes + 2)
        writer.write(text)
        return writer.bytes
      }
      var writer = JSONWriter(capacity: payload.count + 2)
      writer.write(plain: payload)
      return writer.bytes
    }
  }
}
