import RaftCore
import RaftStateMachine

import struct RaftSystem.ByteArrayBuilder

extension KeyValueMachine {
  /// The ``MachineHooks/Splitter`` of this machine.
  package static func pieces(of command: KeyValueCommand, over bytesMax: Int) -> CommandChunks? {
    guard command.payloadBytes > bytesMax else { return nil }
    // No replica can decode a command that names two users. With chunks, its own node would run it nevertheless.
    if case .by(_, .by) = command { return nil }
    return command.pieces
  }
}

extension KeyValueCommand {
  /// The same bytes as ``encoded()``, without copying values or arguments.
  package var pieces: CommandChunks {
    var head = ByteWriter()
    encodeHead(into: &head)
    switch self {
    case .put(_, _, let value): return CommandChunks([head.bytes[...], value[...]])
    case .run(let calls, _): return Self.pieces(of: calls).preceded(by: head.bytes)
    case .change(let changes): return CommandChunks([head.bytes[...]] + changes.flatMap(\.pieces))
    case .by(_, let command): return command.pieces.preceded(by: head.bytes)
    case .delete, .tick, .users, .backup: return CommandChunks([head.bytes[...]])
    }
  }

  private static func pieces(of calls: [KeyValueCall]) -> CommandChunks {
    CommandChunks(count: 2 * calls.count, bytes: calls.bytes) { number in
      let call = calls[number / 2]
      guard number % 2 == 0 else { return call.arguments.bytes }
      return Bytes(upTo: call.namespace.count + 8, call.writeHead)[...]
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
