import RaftCore
import RaftReplica

/// `Codable` values as JSON text. Equal values have equal text.
///
/// Types appear as their own `Codable` conformance writes them: `Date` as seconds since 2001, and `Data` as an
/// array of numbers. With `isConventional`, each ``SpecialCasedFoundationType`` appears as other languages write it.
/// `JSONEncoder` and `JSONDecoder` wouldn't do, because they know only that second form of `URL` and `Decimal`.
enum CodableJSON {
  /// Returns a tree from which both forms can be written, because a ``KeyValueWrite`` doesn't know its store yet.
  ///
  /// A ``SpecialCasedFoundationType`` becomes its own form and its name, in two fields without a name. No other value looks like
  /// that, because the encoder never repeats a field.
  static func tree(of value: some Encodable) throws -> CodableValueTree {
    var marking = CodingTypeSubstitution()
    marking.encode = { type, own in
      guard let type = SpecialCasedFoundationType.of(type) else { return nil }
      return .fields([.init("", own()), .init("", .string(type.rawValue))])
    }
    return try CodingTypeSubstitution.current.withValue(marking) { try CodableValueTree(encoding: value) }
  }

  /// Returns such a tree as compact JSON.
  ///
  /// - Throws: `EncodingError` for infinity and NaN, which JSON lacks.
  static func text(of tree: CodableValueTree, isConventional: Bool) throws -> Bytes {
    try json(tree, isConventional).text
  }

  /// Reads a value from JSON text.
  ///
  /// - Throws: `DecodingError`, whose `explanation` names the place and the cause.
  static func decode<Value: Decodable>(_ type: Value.Type, from text: Bytes, isConventional: Bool) throws
    -> Value
  {
    guard let document = JSONDocument(text, limits: JSONLimits(bytesMax: .max, membersMax: .max)),
      let json = JSONValue(document)
    else {
      throw DecodingError.dataCorrupted(.init(codingPath: [], debugDescription: "the value is not JSON"))
    }
    var reading = CodingTypeSubstitution()
    if isConventional {
      let reader = FoundationJSONAdapter(json)
      reading.decode = { try reader.own($0, $1, at: $2) }
    }
    return try CodingTypeSubstitution.current.withValue(reading) { try coded(json).decode(type) }
  }

  private static func conventional(_ marked: [CodableValueTree.Field]) -> JSONValue? {
    guard case .string(let name) = marked[1].value else { return nil }
    return SpecialCasedFoundationType(rawValue: name)?.conventional(marked[0].value)
  }

  private static func json(_ value: CodableValueTree, _ isConventional: Bool) throws -> JSONValue {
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
    case .bytes, .list: .array(try (value.elements ?? []).map { try json($0, isConventional) })
    case .fields(let marked) where marked.count == 2 && marked.allSatisfy(\.name.isEmpty):
      try (isConventional ? conventional(marked) : nil) ?? json(marked[0].value, false)
    case .fields(let fields): .object(try fields.map { .init($0.name, try json($0.value, isConventional)) })
    }
  }

  private static func coded(_ json: JSONValue) -> CodableValueTree {
    switch json {
    case .null: .null
    case .bool(let flag): .bool(flag)
    case .number(let digits):
      UInt64(digits).map(CodableValueTree.natural) ?? Int64(digits).map(CodableValueTree.negative)
        ?? .double(Double(digits) ?? .nan)
    case .string(let text): .string(text)
    case .array(let elements): .list(elements.map(coded))
    case .object(let members): .fields(members.map { .init($0.name, coded($0.value)) })
    }
  }
}
