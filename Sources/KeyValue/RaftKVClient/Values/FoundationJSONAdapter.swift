import RaftReplica
import Synchronization

/// Gives each ``SpecialCasedFoundationType`` in one JSON value the form that it decodes. The own forms stay readable.
final class FoundationJSONAdapter: Sendable {
  private let root: JSONValue
  /// The digits of the numbers by their paths, once a `Decimal` has needed them. A `CodableValueTree` has rounded them.
  private let numbers = Mutex<[[String]: String]?>(nil)

  init(_ root: JSONValue) { self.root = root }

  func own(_ type: Any.Type, _ found: CodableValueTree, at path: () -> [any CodingKey]) throws
    -> CodableValueTree?
  {
    guard let type = SpecialCasedFoundationType.of(type) else { return nil }
    let text: String?
    switch (type, found) {
    case (_, .string(let content)): text = content
    case (.decimal, .double), (.decimal, .natural), (.decimal, .negative):
      text = digits(at: path().map(\.stringValue))
    default: return nil
    }
    if let own = text.flatMap(type.own) { return own }
    throw DecodingError.dataCorrupted(
      .init(codingPath: path(), debugDescription: "expected \(type.expectation)"))
  }

  private func digits(at path: [String]) -> String? {
    if let known = numbers.withLock({ $0 }) { return known[path] }
    var all: [[String]: String] = [:]
    func visit(_ value: JSONValue, at path: [String]) {
      switch value {
      case .number(let digits): all[path] = digits
      case .array(let elements):
        for index in elements.indices { visit(elements[index], at: path + ["\(index)"]) }
      case .object(let members): for member in members { visit(member.value, at: path + [member.name]) }
      case .null, .bool, .string: break
      }
    }
    visit(root, at: [])
    numbers.withLock { [all] in $0 = all }
    return all[path]
  }
}
