import RaftCore

/// A `Codable` type, and all that it holds at any depth. It doesn't look into classes and tables.
struct HeldTypes {
  /// A generic type can expand without end.
  private static let limits = (types: 4_096, depth: 64)

  private(set) var all: [Any.Type] = []
  /// The names of the types, and of their properties and cases.
  private(set) var text = ""

  init(of type: Any.Type) { add(type, depth: 0) }

  private mutating func add(_ type: Any.Type, depth: Int) {
    text += "\(type)"
    guard depth < Self.limits.depth, all.count < Self.limits.types, !all.contains(where: { $0 == type })
    else { return }
    all.append(type)
    text += "("
    for part in Self.parts(of: type) {
      text += "\(part.label):"
      add(part.type, depth: depth + 1)
    }
    text += ")"
  }

  private static func parts(of type: Any.Type) -> [(label: String, type: Any.Type)] {
    func element<Run: Sequence>(of _: Run.Type) -> Any.Type { Run.Element.self }
    if let elements = ReflectedType.elements(ofTuple: type) { return elements }
    if let optional = type as? any OptionalType.Type { return [("", optional.wrappedType)] }
    guard type is any Encodable.Type, !(type is any AnyTable.Type), !(type is any CompositeCommandType.Type)
    else { return [] }
    let sequence = type is any AnyTimers.Type ? nil : type as? any Sequence.Type
    let elements = sequence.map { [(label: "", type: element(of: $0))] } ?? []
    guard !String(reflecting: type).hasPrefix("Swift."), let reflected = ReflectedType(type) else {
      return elements
    }
    return elements + reflected.names.compactMap { name in reflected.type(of: name).map { (name, $0) } }
  }

  /// The ``text``, and that of all commands if the type can hold any, as the row of a timer does.
  var textWithCommands: String {
    let commands = all.flatMap { ($0 as? any CompositeCommandType.Type)?.commandTypes ?? [] }
    return text + commands.map { HeldTypes(of: $0.type).text }.joined()
  }

  var table: Any.Type? { all.first { $0 is any AnyTable.Type } }
  var object: Any.Type? { all.first { $0 is AnyClass && $0 is any Encodable.Type } }
}
