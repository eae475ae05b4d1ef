import RaftCore
import RaftReplica
import RaftText
import Synchronization

/// The types of Foundation whose own `Codable` form isn't conventional JSON. They go by their names and by that form,
/// because this module doesn't link Foundation.
enum SpecialCasedFoundationType: String, Sendable {
  case date = "Date"
  case data = "Data"
  case decimal = "Decimal"
  case url = "URL"

  /// The types seen so far, because finding the name of a type is slow.
  private static let seen = Mutex<[ObjectIdentifier: SpecialCasedFoundationType?]>([:])

  static func of(_ type: Any.Type) -> SpecialCasedFoundationType? {
    if let known = seen.withLock({ $0[ObjectIdentifier(type)] }) { return known }
    let name = String(reflecting: type).split(separator: ".")
    var found: SpecialCasedFoundationType? = name == ["__C", "NSDecimal"] ? .decimal : nil
    if name.count == 2, name[0] == "Foundation" || name[0] == "FoundationEssentials" {
      found = SpecialCasedFoundationType(rawValue: String(name[1]))
    }
    seen.withLock { [found] in $0[ObjectIdentifier(type)] = .some(found) }
    return found
  }

  /// Returns the conventional form of a value; nil if it has none, such as a URL with a base.
  func conventional(_ own: CodableValueTree) -> JSONValue? {
    switch (self, own) {
    case (.date, .double(let seconds)): RFC3339DateText.text(seconds).map(JSONValue.string)
    case (.data, _): (try? own.decode(Bytes.self)).map { .string($0.base64Text) }
    case (.decimal, _): (try? own.decode(DecimalParts.self))?.text.map(JSONValue.number)
    case (.url, _): (try? own.decode([String: String].self))?["relative"].map(JSONValue.string)
    default: nil
    }
  }

  /// Returns the type's own form of a conventional text; nil if the text is invalid.
  func own(_ text: String) -> CodableValueTree? {
    switch self {
    case .date: RFC3339DateText.seconds(text).map(CodableValueTree.double)
    case .data: Bytes(base64: text.utf8).map(CodableValueTree.bytes)
    case .decimal: DecimalParts(text).flatMap { try? CodableValueTree(encoding: $0) }
    case .url: .fields([.init("relative", .string(text))])
    }
  }

  /// The conventional form, for errors.
  var expectation: String {
    switch self {
    case .date: "a date such as 2030-01-31T12:00:00Z"
    case .data: "base64"
    case .decimal: "a number that fits Decimal"
    case .url: "a URL"
    }
  }
}
