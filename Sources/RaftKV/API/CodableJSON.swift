import RaftCore
import RaftServer

/// `Codable` values as JSON text, without Foundation. Equal values have equal text.
///
/// Types appear as their own `Codable` conformance writes them: `Date` as seconds since 2001, and `Data` as an
/// array of numbers.
package enum CodableJSON {
  /// Returns a value as compact JSON.
  ///
  /// - Throws: `EncodingError` for infinity and NaN, which JSON lacks.
  package static func encode(_ value: some Encodable) throws -> Bytes {
    try json(CodedValue(encoding: value)).text
  }

  /// Reads a value from JSON text.
  ///
  /// - Throws: `DecodingError`, whose `explanation` names the place and the cause.
  package static func decode<Value: Decodable>(_ type: Value.Type, from text: Bytes) throws -> Value {
    var parser = JSONParser(limits: JSONLimits(bytesMax: .max, membersMax: .max))
    let blanks = Bytes(" \t\r\n".utf8)
    guard let end = try? parser.parse(text), text[end...].allSatisfy(blanks.contains),
      (try? parser.finish()) != nil,
      let json = JSONValue(parser.takeDocument())
    else {
      throw DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: "the value is not JSON"))
    }
    return try coded(json).decode(type)
  }

  private static func json(_ value: CodedValue) throws -> JSONValue {
    switch value {
    case .null: .null
    case .bool(let flag): .bool(flag)
    case .negative(let number): .number("\(number)")
    case .natural(let number): .number("\(number)")
    case .double(let number) where number.isFinite: .number("\(number)")
    case .double(let number):
      throw EncodingError.invalidValue(
        number, .init(codingPath: [], debugDescription: "JSON has no \(number)"))
    case .string(let text): .string(text)
    case .bytes, .list: .array(try (value.elements ?? []).map(json))
    case .fields(let fields): .object(try fields.map { .init($0.name, try json($0.value)) })
    }
  }

  private static func coded(_ json: JSONValue) -> CodedValue {
    switch json {
    case .null: .null
    case .bool(let flag): .bool(flag)
    case .number(let digits):
      UInt64(digits).map(CodedValue.natural) ?? Int64(digits).map(CodedValue.negative)
        ?? .double(Double(digits) ?? .nan)
    case .string(let text): .string(text)
    case .array(let elements): .list(elements.map(coded))
    case .object(let members): .fields(members.map { .init($0.name, coded($0.value)) })
    }
  }
}
