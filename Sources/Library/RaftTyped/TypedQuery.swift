import RaftCore

/// A question about the state of a ``TypedStateMachine``. Unlike a closure, it can travel from a ``ReplicaClient`` to a
/// replica. See <doc:RemoteClients>.
///
/// Its fields, and those of its reply, may change like those of a command. Queries never enter the log.
public protocol TypedQuery<State>: Codable, Sendable {
  /// The state machine that lists this query in its ``TypedStateMachine/queries``.
  associatedtype State: TypedStateMachine
  /// The answer.
  associatedtype Reply: Codable & Sendable
  /// The error with which the query refuses.
  associatedtype Failure: Error & Codable = Never

  /// The name by which a client and a replica identify the query.
  static var name: String { get }

  /// Throws if the query must not run, as with a number that would make ``read(from:)`` trap. By default, does nothing.
  func validate() throws

  /// Answers the query. It holds up the replica's commands, so keep it short.
  ///
  /// - Throws: A refusal, which `read` throws to its caller.
  func read(from state: State) throws(Failure) -> Reply
}

extension TypedQuery {
  /// Accepts the query.
  public func validate() {}

  package func result(in state: State) -> Result<Reply, Failure> {
    do throws(Failure) { return .success(try read(from: state)) } catch { return .failure(error) }
  }

  /// Answers the query for a client. The first byte says whether a reply or a refusal follows.
  package func encodedResult(in state: State) -> Bytes {
    var writer = ByteWriter(capacity: 64)
    switch result(in: state) {
    case .success(let reply):
      writer.write(true)
      CodableValueCodec.write(reply, into: &writer)
    case .failure(let error):
      writer.write(false)
      CodableValueCodec.write(error, into: &writer)
    }
    return writer.bytes
  }

  package static func result(decoding bytes: Bytes) throws(MalformedBytes) -> Result<Reply, Failure> {
    var reader = ByteReader(bytes)
    var attempt: SharedDecodingState?
    let depth = CodableValueCodec.callDepthMax
    return try reader.readBool()
      ? .success(try CodableValueCodec.read(Reply.self, from: &reader, depth: depth, in: &attempt))
      : .failure(try CodableValueCodec.read(Failure.self, from: &reader, depth: depth, in: &attempt))
  }

  /// Throws unless the name leads back to this type.
  package static func checkListing() throws(ReplicaOptionsError) {
    if let listed = State.queryType(named: name), listed == Self.self { return }
    throw ReplicaOptionsError(faults: [
      "\(Self.self) is missing from \(State.self).queries, which must have the type [any TypedQuery<\(State.self)>.Type]"
    ])
  }

  fileprivate static func query(in fields: KeyedDecodingContainer<IndexCodingKey>) throws -> AnyTypedQuery<
    State
  > {
    AnyTypedQuery(try fields.decode(Self.self, forKey: IndexCodingKey(stringValue: name)))
  }
}

extension TypedStateMachine {
  /// No queries.
  public static var queries: [any TypedQuery<Self>.Type] { [] }

  fileprivate static func queryType(named name: String) -> (any TypedQuery<Self>.Type)? {
    for query in queries where query.name == name { return query }
    return nil
  }

  /// The mistake in ``queries``; nil if there is none.
  package static var faultOfQueries: String? {
    for query in queries {
      guard let first = queryType(named: query.name), ObjectIdentifier(first) != ObjectIdentifier(query)
      else { continue }
      return "\(Self.self).queries has two queries with the name '\(query.name)': \(first) and \(query)"
    }
    return nil
  }
}

/// Any query of a ``TypedStateMachine``, encoded like an ``AnyTypedCommand``.
package struct AnyTypedQuery<State: TypedStateMachine>: Codable, ByteCodable, CompositeCommandType {
  package let value: any TypedQuery<State>

  static var commandTypes: [(name: String, type: Any.Type)] { State.queries.map { ($0.name, $0) } }

  package init(_ value: some TypedQuery<State>) { self.value = value }

  package var name: String { type(of: value).name }

  package func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: IndexCodingKey.self)
    try fields.encode(value, forKey: IndexCodingKey(stringValue: name))
  }

  package init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: IndexCodingKey.self)
    guard case let keys = fields.allKeys, keys.count == 1,
      let type = State.queryType(named: keys[0].stringValue)
    else {
      throw DecodingError.dataCorrupted(
        .init(codingPath: fields.codingPath, debugDescription: "\(State.self).queries has no such query"))
    }
    self = try type.query(in: fields)
  }

  package func encode(into writer: inout ByteWriter) { CodableValueCodec.write(self, into: &writer) }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    var attempt: SharedDecodingState?
    // The limit keeps a client from overflowing the stack.
    self = try CodableValueCodec.read(
      Self.self, from: &reader, depth: CodableValueCodec.callDepthMax, in: &attempt)
  }
}
