/// Finds the nodes of a ``CommandSchema`` in a type, without a value of it.
///
/// It reads the compiler's metadata, and never calls a type's `init(from:)`. Counter-example to a decoder that throws: the type
/// uses `try!`, and the program traps at its start. With made-up data, it unwraps `UUID(uuidString:)`, and traps as well.
struct SchemaBuilder {
  /// A generic type can expand without end.
  private static let limits = (nodes: 4_096, depth: 64)

  private(set) var nodes: [CodableValueTree] = []
  /// The indices of the nodes that have the associated values of a case.
  private(set) var caseIndices: [Int] = []
  /// Only accessed by key, never iterated.
  private var indices: [ObjectIdentifier: Int] = [:]
  private var depth = 0

  /// Adds a type and all that it holds, and returns the reference to its node.
  @discardableResult
  mutating func add(_ type: Any.Type?) -> CodableValueTree {
    if let optional = type as? any OptionalType.Type { return add(optional.wrappedType) }
    guard let type = type as? any Decodable.Type else { return .null }
    if let index = indices[ObjectIdentifier(type)] { return .natural(UInt64(index)) }
    guard nodes.count < Self.limits.nodes, depth < Self.limits.depth else { return .null }
    indices[ObjectIdentifier(type)] = nodes.count
    return addNode { $0.node(of: type) }
  }

  /// Reserves the index first, so that a type can refer to itself.
  private mutating func addNode(_ make: (inout Self) -> CodableValueTree) -> CodableValueTree {
    let index = nodes.count
    nodes.append(.null)
    depth += 1
    let node = make(&self)
    depth -= 1
    nodes[index] = node
    return .natural(UInt64(index))
  }

  private mutating func node<Value: Decodable>(of type: Value.Type) -> CodableValueTree {
    if let union = type as? any CompositeCommandType.Type {
      return .fields(union.commandTypes.map { .init($0.name, add($0.type)) })
    }
    if let dictionary = type as? any SchemaDictionary.Type {
      return .list(dictionary.keyAndValueTypes.map { add($0) })
    }
    let (reflected, keyTypes) = (ReflectedType(type), NestedCodingKeys.of(type))
    // Of several enums, any could have the outermost keys.
    if let keys = keyTypes.first { return keyTypes.count == 1 ? fields(for: keys, of: reflected) : .null }
    if let sequence = type as? any Sequence.Type, type != String.self {
      return .list([add(Self.elementType(of: sequence))])
    }
    guard let reflected else { return .null }
    return reflected.isEnum ? rawValues(of: type) : wrappedNode(of: reflected)
  }

  private static func elementType<Run: Sequence>(of type: Run.Type) -> Any.Type { Run.Element.self }

  private mutating func fields<Key: CodingKey>(for keys: Key.Type, of owner: ReflectedType?)
    -> CodableValueTree
  {
    guard let keys = ReflectedType.cases(of: keys) else { return .null }
    return .fields(
      keys.map { key in
        let type = owner?.type(of: key.name)
        guard let type, owner?.isEnum == true else { return .init(key.value.stringValue, add(type)) }
        caseIndices.append(nodes.count)
        return .init(key.value.stringValue, addNode { $0.associatedValues(type) })
      })
  }

  private mutating func associatedValues(_ type: Any.Type) -> CodableValueTree {
    let values = ReflectedType.elements(ofTuple: type) ?? [("", type)]
    return .fields(values.enumerated().map { .init($1.label.isEmpty ? "_\($0)" : $1.label, add($1.type)) })
  }

  /// Returns the node of an enum that is stored as a string or a number; null for any other.
  private func rawValues<Value>(of type: Value.Type) -> CodableValueTree {
    guard let cases = ReflectedType.cases(of: type) else { return .null }
    let names = cases.compactMap {
      ($0.value as? any Encodable).flatMap { try? CodableValueTree(encoding: $0) }?.rawName
    }
    return names.isEmpty ? .null : .fields(names.map { .init($0, .null) })
  }

  /// Returns the node of a struct that has no keys of its own and one property, and so is stored as that property.
  ///
  /// It also has the name of the property, because the struct may use keys that are declared elsewhere. Otherwise, a peer that
  /// knows those would take the property for a new field.
  private mutating func wrappedNode(of wrapper: ReflectedType) -> CodableValueTree {
    guard wrapper.names.count == 1, case .natural(let index) = add(wrapper.type(of: wrapper.names[0])) else {
      return .null
    }
    guard case .fields(let fields) = nodes[Int(index)] else { return nodes[Int(index)] }
    return .fields(fields + [.init(wrapper.names[0], .natural(index))])
  }
}

/// A type that is stored like an enum, but whose cases are other types.
protocol CompositeCommandType {
  static var commandTypes: [(name: String, type: Any.Type)] { get }
}

protocol OptionalType {
  static var wrappedType: Any.Type { get }
}

extension Optional: OptionalType {
  static var wrappedType: Any.Type { Wrapped.self }
}

private protocol SchemaDictionary {
  static var keyAndValueTypes: [Any.Type] { get }
}

extension Dictionary: SchemaDictionary {
  fileprivate static var keyAndValueTypes: [Any.Type] { [Key.self, Value.self] }
}
