import RaftCore
import RaftServer

extension KeyValueMachine: MachineWithPieces {
  package static func pieces(of command: KeyValueCommand, over bytesMax: Int) -> CommandPieces? {
    guard command.payloadBytes > bytesMax else { return nil }
    // No replica can decode a command that names two users. With pieces, its own node would run it nevertheless.
    if case .by(_, .by) = command { return nil }
    return command.pieces
  }
}

extension KeyValueCommand {
  /// The same bytes as ``encoded()``, without copying values or arguments.
  package var pieces: CommandPieces {
    var head = ByteWriter()
    head.write(Self.format)
    switch self {
    case .put(let namespace, let key, let value):
      head.write(1 as UInt8)
      head.write(namespace)
      head.write(key)
      head.write(UInt32(value.count))
      return CommandPieces([head.bytes[...], value[...]])
    case .run(let calls, let watched):
      head.write(3 as UInt8)
      head.write(UInt32(watched.count))
      for key in watched { key.encode(into: &head) }
      head.write(UInt32(calls.count))
      return Self.pieces(of: calls).preceded(by: head.bytes)
    case .change(let changes):
      head.write(5 as UInt8)
      head.write(UInt32(changes.count))
      return CommandPieces([head.bytes[...]] + changes.flatMap(\.pieces))
    case .by(let login, let command):
      head.write(7 as UInt8)
      login.encode(into: &head)
      return command.pieces.preceded(by: head.bytes)
    case .delete, .tick, .users, .backup: return CommandPieces([encoded()[...]])
    }
  }

  private static func pieces(of calls: [KeyValueCall]) -> CommandPieces {
    CommandPieces(count: 2 * calls.count, bytes: calls.reduce(0) { $0 + $1.bytes }) { number in
      let call = calls[number / 2]
      guard number % 2 == 0 else { return call.arguments.bytes }
      var head = ByteWriter(capacity: call.namespace.count + 8)
      call.encodeHead(into: &head)
      return head.bytes[...]
    }
  }
}

extension KeyChange {
  fileprivate var pieces: [ArraySlice<UInt8>] {
    guard case .put(let value, let milliseconds) = action else { return [encoded()[...]] }
    var head = ByteWriter()
    encodeHead(into: &head)
    head.write(UInt32(value.count))
    return [head.bytes[...], value[...], (milliseconds?.encoded() ?? [])[...]]
  }
}
