import RaftCore
import Synchronization

/// Short commands that this node has decoded to check them, so that it needn't decode them again to apply them.
///
/// A command is found by its bytes alone, so applying gives the same result without it. Each is handed out once.
/// Counter-example to keeping it: it holds an object, which two equal commands would then share on this node only.
final class DecodedCommandCache: Sendable {
  /// A command, whatever its type is. It is `@unchecked Sendable` because it never changes.
  class AnyCommand: @unchecked Sendable {
    fileprivate let bytes: Bytes

    fileprivate init(bytes: Bytes) { self.bytes = bytes }

    /// Returns the command. The type must be the one with which it was kept.
    final func command<Command: Sendable>(as type: Command.Type) -> Command {
      unsafeDowncast(self, to: TypedCommand<Command>.self).value
    }
  }

  private final class TypedCommand<Command: Sendable>: AnyCommand, @unchecked Sendable {
    let value: Command

    init(_ value: Command, bytes: Bytes) {
      self.value = value
      super.init(bytes: bytes)
    }
  }

  static let commandBytesMax = 512
  private static let slotBits = 10

  /// The commands by their hash; empty until the first is kept. One that is never applied stays until another needs its slot.
  private let slots = Mutex<ContiguousArray<AnyCommand?>>([])

  /// Keeps the command that was decoded from all remaining bytes of a reader.
  func keep<Command: Sendable>(_ command: Command, from reader: ByteReader) {
    guard let bytes = Self.bytes(of: reader) else { return }
    // The slice itself would keep its whole batch alive.
    let kept: AnyCommand = TypedCommand(command, bytes: Bytes(bytes))
    slots.withLock { slots in
      if slots.isEmpty { slots = .init(repeating: nil, count: 1 << Self.slotBits) }
      slots[Self.slot(of: bytes)] = kept
    }
  }

  /// Removes and returns the command with the remaining bytes of a reader; nil if it isn't kept.
  func take(matching reader: ByteReader) -> AnyCommand? {
    slots.withLock { slots in
      guard !slots.isEmpty, let bytes = Self.bytes(of: reader) else { return nil }
      let slot = Self.slot(of: bytes)
      guard let kept = slots[slot], kept.bytes[...] == bytes else { return nil }
      slots[slot] = nil
      return kept
    }
  }

  private static func bytes(of reader: ByteReader) -> ArraySlice<UInt8>? {
    var rest = reader
    return reader.remaining <= commandBytesMax ? try? rest.readSlice(reader.remaining) : nil
  }

  private static func slot(of bytes: ArraySlice<UInt8>) -> Int {
    let hash = bytes.reduce(0 as UInt64) { ($0 ^ UInt64($1)) &* 0x9E37_79B9_7F4A_7C15 }
    return Int(hash >> (64 - slotBits))
  }
}
