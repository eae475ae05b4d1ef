/// Finds the nodes of a ``CommandSchema`` in a type, without a value of it.
///
/// A type's `init(from:)` only gets as far as asking for a container, which reveals its `CodingKeys`. Counter-example to
/// feeding it made-up data to see further: it unwraps `UUID(uuidString:)`, and the program traps at its start.
struct SchemaBuilder {
  /// A generic type can expand without end.
  private static let limits = (nodes: 4_096, depth: 64)

  private(set) var nodes: [CodableValueTree] = []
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
    let request: RequestedDecodingContainer
    do {
      _ = try Value(from: SchemaProbingDecoder())
      // A struct without fields asks for nothing.
      return ReflectedType(type)?.names.isEmpty == true ? .fields([]) : .null
    } catch let error as RequestedDecodingContainer {
      request = error
    } catch {
      return .null
    }
    switch request {
    case .keyed(let keys): return keys.map { fields(for: $0, of: ReflectedType(type)) } ?? .null
    case .unkeyed: return (type as? any Sequence.Type).map { .list([add(Self.elementType(of: $0))]) } ?? .null
    case .singleValue: return rawValues(of: type) ?? wrappedNode(of: ReflectedType(type))
    }
  }

  private static func elementType<Run: Sequence>(of type: Run.Type) -> Any.Type { Run.Element.self }

  private mutating func fields(for keys: [RequestedDecodingContainer.Key], of owner: ReflectedType?)
    -> CodableValueTree
  {
    .fields(
      keys.map { key in
        let type = owner?.type(of: key.property)
        guard let type, owner?.isEnum == true else { return .init(key.stored, add(type)) }
        return .init(key.stored, addNode { $0.associatedValues(type) })
      })
  }

  private mutating func associatedValues(_ type: Any.Type) -> CodableValueTree {
    let values = ReflectedType.elements(ofTuple: type) ?? [("", type)]
    return .fields(values.enumerated().map { .init($1.label.isEmpty ? "_\($0)" : $1.label, add($1.type)) })
  }

  /// Returns the node of an enum that is stored as a string or a number; nil for any other type.
  private func rawValues<Value>(of type: Value.Type) -> CodableValueTree? {
    ReflectedType.cases(of: type).map { cases in
      let values = cases.compactMap {
        ($0.value as? any Encodable).flatMap { try? CodableValueTree(encoding: $0) }
      }
      return .fields(values.compactMap(\.rawName).map { .init($0, .null) })
    }
  }

  /// Returns the node of the only property of a struct that is stored as that property.
  private mutating func wrappedNode(of wrapper: ReflectedType?) -> CodableValueTree {
    guard let wrapper, !wrapper.isEnum, wrapper.names.count == 1,
      case .natural(let index) = add(wrapper.type(of: wrapper.names[0]))
    else { return .null }
    return nodes[Int(index)]
  }
}

/// A type that is stored like an enum, but whose cases are other types.
protocol CompositeCommandType {
  static var commandTypes: [(name: String, type: Any.Type)] { get }
}

private protocol OptionalType {
  static var wrappedType: Any.Type { get }
}

extension Optional: OptionalType {
  fileprivate static var wrappedType: Any.Type { Wrapped.self }
}

private protocol SchemaDictionary {
  static var keyAndValueTypes: [Any.Type] { get }
}

extension Dictionary: SchemaDictionary {
  fileprivate static var keyAndValueTypes: [Any.Type] { [Key.self, Value.self] }
}

/// The first container for which a type has asked.
private enum RequestedDecodingContainer: Error {
  typealias Key = (property: String, stored: String)

  /// The keys are nil if their type is no enum.
  case keyed([Key]?)
  case unkeyed, singleValue
}

private struct SchemaProbingDecoder: Decoder {
  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { .init() }

  func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    throw RequestedDecodingContainer.keyed(
      ReflectedType.cases(of: type)?.map { ($0.name, $0.value.stringValue) })
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw RequestedDecodingContainer.unkeyed }
  func singleValueContainer() throws -> any SingleValueDecodingContainer {
    throw RequestedDecodingContainer.singleValue
  }
}
