/// The state that all readers of one value share. Afterwards, it says how well the data has fitted.
final class SharedDecodingState {
  /// The fields that may be missing.
  private(set) var gaps: [AddedField] = []
  var emptied: [(gap: AddedField, name: String)] = []
  /// Whether the type has a key for any of the outermost fields.
  var knowsAnyField = false
  let substitution = CodingTypeSubstitution.current.get()
  private var declared: [ObjectIdentifier: CodableValueTree?] = [:]

  /// The fields that were missing and had no default, as `Type.field`.
  var emptiedNames: [String] { emptied.map(\.name) }

  /// Throws if a missing field had no default. Counter-example to going on: a row gains `var isActive = true`, and all accounts
  /// are inactive.
  func expectDefaults() throws(MalformedBytes) {
    guard !emptied.isEmpty else { return }
    throw MalformedBytes(
      "old data lacks \(emptiedNames.joined(separator: " and ")), and Codable doesn't reveal a declared default. Conform the type "
        + "that has the field to CodableDefaults, or make the field optional with nil as its default",
      offset: 0)
  }

  /// Returns an attempt that also fills the field whose absence has caused an error. Throws any other error again.
  static func following(_ failed: SharedDecodingState?, after error: any Error) throws
    -> SharedDecodingState
  {
    let gaps = failed?.gaps ?? []
    guard case DecodingError.keyNotFound(let key, _) = error, !gaps.contains(AddedField(key)),
      gaps.count < AddedField.countMax
    else { throw error }
    let next = SharedDecodingState()
    next.gaps = gaps + [AddedField(key)]
    return next
  }

  /// Returns the ``CodableDefaults`` of a type; nil if it has none.
  func defaults(of type: Any.Type) throws -> CodableValueTree? {
    if let known = declared[ObjectIdentifier(type)] { return known }
    var value: CodableValueTree?
    if let type = type as? any CodableDefaults.Type {
      value = try CodableValueTree(encoding: type.codableDefaults)
    }
    declared[ObjectIdentifier(type)] = .some(value)
    return value
  }
}

/// A field that a type has gained.
struct AddedField: Equatable {
  /// Each gap costs another attempt, and a type may take the names of its keys from the data.
  static let countMax = 1_000

  let keys: ObjectIdentifier
  let name: String

  init(_ key: any CodingKey) { (keys, name) = (ObjectIdentifier(type(of: key)), key.stringValue) }
}

extension DecodingError {
  /// The place and the cause, in one sentence.
  package var explanation: String {
    switch self {
    case .typeMismatch(_, let context), .valueNotFound(_, let context), .keyNotFound(_, let context),
      .dataCorrupted(let context):
      let path = context.codingPath.map(\.stringValue).joined(separator: ".")
      return (path.isEmpty ? "" : "at '\(path)': ") + context.debugDescription
    @unknown default: return "\(self)"
    }
  }
}
