import RaftCore
import RaftReplica
import RaftText

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

/// The types of Foundation whose own `Codable` form isn't conventional JSON.
enum SpecialCasedFoundationType: String, Sendable {
  case date, data, decimal, url

  static func of(_ type: Any.Type) -> SpecialCasedFoundationType? {
    type == Date.self
      ? .date : type == Data.self ? .data : type == Decimal.self ? .decimal : type == URL.self ? .url : nil
  }

  /// Returns the conventional form of a value; nil if it has none, such as a URL with a base.
  func conventional(_ own: CodableValueTree) -> JSONValue? {
    switch (self, own) {
    case (.date, .double(let seconds)): RFC3339DateText.text(seconds).map(JSONValue.string)
    case (.data, _): (try? own.decode(Bytes.self)).map { .string($0.base64Text) }
    case (.decimal, _): (try? own.decode(Decimal.self)).flatMap { $0.isNaN ? nil : .number($0.description) }
    case (.url, _): (try? own.decode([String: String].self))?["relative"].map(JSONValue.string)
    default: nil
    }
  }

  /// Returns the type's own form of a conventional text; nil if the text is invalid.
  func own(_ text: String) -> CodableValueTree? {
    switch self {
    case .date: RFC3339DateText.seconds(text).map(CodableValueTree.double)
    case .data: Bytes(base64: text.utf8).map(CodableValueTree.bytes)
    case .decimal: Self.decimal(text).flatMap { try? CodableValueTree(encoding: $0) }
    case .url: .fields([.init("relative", .string(text))])
    }
  }

  private static func decimal(_ text: String) -> Decimal? {
    // `Decimal` stops at the first character that doesn't fit, so it would read "1.2.3" as 1.2.
    guard Double(text) != nil, text.allSatisfy({ "0123456789+-.eE".contains($0) }) else { return nil }
    if let read = Decimal(string: text) { return read }
    // It also rejects an exponent beyond eight bits, even if zeros make up for that, as in 1e130 and 10e-129.
    let parts = text.lowercased().split(separator: "e")
    guard let stated = Int32(parts.count == 2 ? parts[1] : "0") else { return nil }
    let halves = parts[0].split(separator: ".", omittingEmptySubsequences: false)
    var digits = halves.joined(separator: "")
    var power = Int(stated) - (halves.count == 2 ? halves[1].count : 0)
    guard digits.contains(where: { "123456789".contains($0) }) else { return 0 }
    while digits.last == "0" {
      digits.removeLast()
      power += 1
    }
    // No more zeros fit in the mantissa.
    let zeros = min(max(power - Int(Int8.max), 0), 38)
    return Decimal(string: "\(digits)\(String(repeating: "0", count: zeros))e\(power - zeros)")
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
