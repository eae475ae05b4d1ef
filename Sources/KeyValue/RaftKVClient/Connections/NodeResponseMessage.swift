import RaftCore
import RaftReplica

/// An object that a node has sent: an answer, an event, or a part of one. Its members stay JSON text until
/// they are read, so values reach their decoder exactly as they are stored.
struct NodeResponseMessage: Sendable {
  /// The limits for what a node sends. They admit the largest value that a node can be set up to accept.
  static let limits = JSONLimits(bytesMax: 3 << 29, nestingMax: 10_010, membersMax: 256)

  let document: JSONDocument
  /// The reply to a Redis command. The object then has no members.
  private(set) var reply: Reply?

  init(reply: Reply) {
    document = JSONDocument(text: [], members: [])
    self.reply = reply
  }

  init(_ document: JSONDocument) { self.document = document }

  /// Indexes the members of an object, or returns nil if the value is something else.
  init?(object value: JSONSlice?) {
    guard let value, value.kind == .object,
      let document = JSONDocument(Bytes(value.text), limits: Self.limits)
    else { return nil }
    self.document = document
  }

  /// Returns a member, or nil if it is missing or null.
  subscript(name: StaticString) -> JSONSlice? { document[name]?.unlessNull }

  /// Reads a number of seconds, which the protocol gives to the millisecond.
  func duration(_ name: StaticString) -> Duration? {
    self[name]?.digits.flatMap { Double($0) }
      .flatMap { Int64(exactly: ($0 * 1_000).rounded()) }.map { .milliseconds($0) }
  }

  func object(_ name: StaticString) -> NodeResponseMessage? { NodeResponseMessage(object: self[name]) }

  /// Returns the objects in an array.
  func objects(_ name: StaticString) -> [NodeResponseMessage] {
    self[name]?.elements?.compactMap { NodeResponseMessage(object: $0) } ?? []
  }
}
