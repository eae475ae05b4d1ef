import RaftCore

extension CodableCommandResult {
  /// Returns the reply in the bytes of an outcome, or throws its refusal.
  @usableFromInline
  package static func reply(in bytes: Bytes) throws -> Command.Reply {
    if let reply = readDirectly(bytes) { return reply }
    // An outcome has no limit of its own, because stored ones must stay readable. Two of its levels are wrappers.
    guard (try? CodedBytes(bytes, depth: CodableValueCodec.callDepthMax + 2)) != nil,
      let outcome = try? CodableMachine<Command.State>.Outcome(decoding: bytes)
    else {
      throw ReplicaError.unknown(.unreadable)
    }
    return try outcome.value.reply(to: Command.self)
  }

  /// Returns the reply in the bytes of an outcome; nil if they hold anything else. It spares a client the wrappers around the
  /// reply, which each take a decoder and several dynamic casts.
  static func readDirectly(_ bytes: Bytes) -> Command.Reply? {
    var prefix = ByteWriter(capacity: 64)
    prefix.enter(Command.name)
    prefix.enter("success")
    guard bytes.starts(with: prefix.bytes) else { return nil }
    if Command.Reply.self == Void.self { return .some(_identityCast((), to: Command.Reply.self)) }
    func read<Same: Decodable>(as type: Same.Type) throws -> Command.Reply {
      var reader = ByteReader(bytes, in: prefix.count..<bytes.count)
      var attempt: SharedDecodingState?
      return _identityCast(
        try CodableValueCodec.read(type, from: &reader, depth: CodableValueCodec.callDepthMax, in: &attempt),
        to: Command.Reply.self)
    }
    if Command.Reply.self == Int.self { return try? read(as: Int.self) }
    guard let type = Command.Reply.self as? any Decodable.Type else { return nil }
    return try? read(as: type)
  }
}
