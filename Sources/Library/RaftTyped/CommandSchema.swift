import RaftCore

/// The names of the fields and cases that one build of a program knows in its commands, at any depth.
///
/// It is a list of nodes, one for each type, and the first is that of the command. A node is one of these:
/// - Fields: the keys of a struct, or the cases or raw values of an enum, each with the index of its node.
/// - A list: the index of the elements' node, or those of a dictionary's keys and values.
/// - Anything else, for a type that reveals nothing. An index may be null for the same reason.
package struct CommandSchema: Equatable, Sendable {
  private let nodes: [CodableValueTree]
  /// The nodes that belong to the cases of enums. The ``bytes`` don't have them.
  private var caseIndices: [Int] = []

  package init(of type: any Decodable.Type) {
    var builder = SchemaBuilder()
    builder.add(type)
    nodes = builder.nodes
    caseIndices = builder.caseIndices
  }

  /// Reads the ``bytes`` of a schema. Returns nil if they are malformed.
  package init?(_ bytes: Bytes) {
    var reader = ByteReader(bytes)
    guard case .list(let nodes)? = try? CodableValueTree(from: &reader, depth: 2) else { return nil }
    self.nodes = nodes
  }

  package var bytes: Bytes { CodableValueTree.list(nodes).bytes }

  package static func == (one: Self, other: Self) -> Bool { one.nodes == other.nodes }

  /// Returns the path of a field or case that a command of this build sets, and that another build would lose; nil if
  /// there is none.
  ///
  /// A field isn't set if it has the value that it would also get in old data, such as nil or its default.
  package func field<Command: ByteCodable>(setIn command: Command, unknownTo other: CommandSchema) -> String?
  {
    let bytes = command.encoded()
    var reader = ByteReader(bytes)
    guard let value = try? CodableValueTree(from: &reader, depth: CodableValueCodec.callDepthMax) else {
      return nil
    }
    func copy(dropping isDropped: (String, _ isCase: Bool) -> Bool) -> CodableValueTree {
      self.copy(value, at: [], (.natural(0), .natural(0)), of: other) {
        isDropped($0.joined(separator: "."), $1)
      }
    }
    var unknown: [(path: String, isCase: Bool)] = []
    _ = copy { path, isCase in
      if !unknown.contains(where: { $0.path == path }) { unknown.append((path, isCase)) }
      return false
    }
    // Without a field, the command is like old data. Without a case, it is malformed, and a type's `try!` would trap.
    return unknown.first { part in
      part.isCase || (try? Command(decoding: copy { path, _ in path == part.path }.bytes))?.encoded() != bytes
    }?.path
  }

  private subscript(reference: CodableValueTree) -> CodableValueTree {
    guard case .natural(let index) = reference, index < nodes.count else { return .null }
    return nodes[Int(index)]
  }

  /// Copies a value. It passes each part whose name only this schema has to `isDropped`, which may drop a field.
  ///
  /// A path has no keys of dictionaries, because those are the users' data.
  private func copy(
    _ value: CodableValueTree, at path: [String],
    _ references: (own: CodableValueTree, other: CodableValueTree),
    of other: CommandSchema, _ isDropped: ([String], _ isCase: Bool) -> Bool
  ) -> CodableValueTree {
    switch (self[references.own], other[references.other], value) {
    case (.fields(let own), .fields(let theirs), _):
      func part(_ part: CodableValueTree, named name: String, isRawValue: Bool = false) -> CodableValueTree? {
        guard let known = own.first(where: { $0.name == name }) else { return part }
        guard let shared = theirs.first(where: { $0.name == name }) else {
          let isCase = isRawValue || caseIndices.contains { known.value == .natural(UInt64($0)) }
          return isDropped(path + [name], isCase) ? nil : part
        }
        return copy(part, at: path + [name], (known.value, shared.value), of: other, isDropped)
      }
      guard case .fields(let fields) = value else {
        if let name = value.rawName { _ = part(.null, named: name, isRawValue: true) }
        return value
      }
      return .fields(
        fields.compactMap { field in part(field.value, named: field.name).map { .init(field.name, $0) } })
    case (.list(let own), .list(let theirs), .list(let elements))
    where own.count == theirs.count && !own.isEmpty:
      return .list(
        elements.enumerated().map {
          copy($1, at: path, (own[$0 % own.count], theirs[$0 % own.count]), of: other, isDropped)
        })
    case (.list(let own), .list(let theirs), .fields(let entries)) where own.count == 2 && theirs.count == 2:
      return .fields(
        entries.map { entry in
          _ = copy(.string(entry.name), at: path, (own[0], theirs[0]), of: other, isDropped)
          return .init(entry.name, copy(entry.value, at: path, (own[1], theirs[1]), of: other, isDropped))
        })
    default: return value
    }
  }
}

extension CodableValueTree {
  /// The name that a schema has for this raw value of an enum; nil if it can't be one.
  var rawName: String? {
    switch self {
    case .string(let text): text
    case .natural(let number): "\(number)"
    case .negative(let number): "\(number)"
    default: nil
    }
  }
}
