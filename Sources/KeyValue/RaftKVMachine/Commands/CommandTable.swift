import RaftCore
import RaftStateMachine

/// All supported commands.
package enum CommandTable {
  /// Returns the newest version of Redis whose commands for our types all work at a feature level.
  package static func redisVersion(atLevel level: UInt8) -> String {
    level >= FeatureLevel.ofRedis88 ? "8.8.0" : "7.4.0"
  }

  /// The module of Redis whose commands are built in, and its version.
  package static let documentModule = (name: "ReJSON", version: 80_800)

  /// The families of commands. Each one defines its commands next to their functions.
  private static let families: [[CommandInfo]] = [
    CompareAndDeleteCommands.all,
    StringCommands.all, KeyCommands.all, ExpiryCommands.all, BitCommands.all, HyperLogLogCommands.all,
    BloomFilterCommands.all, ScriptCommands.all, HashCommands.all, SetCommands.all, ListCommands.all,
    SortedSetCommands.all, SortedRangeCommands.all, SortedUnionCommands.all, MultiKeyPopCommands.all,
    SortCommands.all, PublishCommands.all, BitOperationCommands.all, LCSCommands.all, DumpCommands.all,
    StreamCommands.all, StreamGroupCommands.all, StreamReadCommands.all, StreamPendingCommands.all,
    StreamInfoCommands.all, MemoryCommands.all, FunctionCommands.all, ConnectionCommands.all,
    GeoCommands.all, FieldExpiryCommands.all, HashFieldGetSetExCommands.all, StreamDeletionCommands.all,
    DocumentCommands.all, ExpiringStringCommands.all, StreamProducerCommands.all, StreamReleaseCommand.all,
  ]

  /// All commands in alphabetical order.
  package static let all: [CommandInfo] = families.joined().sorted { $0.name < $1.name }

  /// A place in the table of names.
  private struct Slot: Sendable {
    var name = PackedName()
    var info: CommandInfo?
  }

  /// The commands by the hash of their names, each in the first free slot from there. A dictionary's hash function
  /// would cost more than the rest of the lookup. Clients can't add names, so they can't cause collisions.
  private static let slots = all.reduce(into: [Slot](repeating: Slot(), count: 1 << PackedName.hashBits)) {
    slots, info in
    guard let name = Bytes(info.name.utf8).lend({ PackedName($0) }) else { return }
    slots[place(of: name, in: slots)] = Slot(name: name, info: info)
  }

  @inline(__always)
  private static func place(of name: PackedName, in slots: [Slot]) -> Int {
    var place = name.hash
    while slots[place].name != name, slots[place].name != PackedName() {
      place = (place + 1) & (slots.count - 1)
    }
    return place
  }

  /// Returns the command with a name, in any case, or nil if there is none.
  package static func find(_ name: Bytes) -> CommandInfo? { name.lend { find(borrowed: $0) } }

  static func find(_ name: ArraySlice<UInt8>) -> CommandInfo? { name.lend { find(borrowed: $0) } }

  /// Returns the command in a request, or nil if there is none.
  package static func command(of request: Words) -> CommandInfo? {
    request.isEmpty ? nil : request.withWord(0) { find(borrowed: BorrowedBytes($0)) }
  }

  @inline(never)
  static func find(borrowed name: BorrowedBytes) -> CommandInfo? {
    guard let name = PackedName(name) else { return nil }
    let slots = slots
    return slots[place(of: name, in: slots)].info
  }

  /// A lowercase name and its length, packed into three numbers, so that the lookup for each request allocates no memory.
  private struct PackedName: Equatable {
    private var low: UInt64 = 0
    private var high: UInt64 = 0
    private var highest: UInt64 = 0

    static var hashBits: Int { 10 }
    var hash: Int { Int(((low ^ high) &* 0x9E37_79B9_7F4A_7C15) >> (64 - Self.hashBits)) }

    /// Creates the name of a free slot.
    init() {}

    /// Returns nil if the name is longer than that of any command.
    @inline(__always)
    init?(_ name: BorrowedBytes) {
      guard name.count < 24 else { return nil }
      (low, highest) = (Self.pack(name), UInt64(truncatingIfNeeded: name.count) << 56)
      guard name.count > 8 else { return }
      high = Self.pack(name.part(from: 8))
      highest |= Self.pack(name.part(from: 16))
    }

    /// Returns up to eight bytes in lowercase.
    @inline(__always)
    private static func pack(_ bytes: BorrowedBytes) -> UInt64 {
      var packed: UInt64 = 0
      let count = min(bytes.count, 8)
      if count >= 4 {
        // The two halves may overlap.
        let first = bytes.memory.loadUnaligned(as: UInt32.self).bigEndian
        let last = bytes.memory.loadUnaligned(fromByteOffset: count &- 4, as: UInt32.self).bigEndian
        packed = UInt64(first) &<< UInt64(truncatingIfNeeded: 8 &* (count &- 4)) | UInt64(last)
      } else {
        for place in 0..<count { packed = packed << 8 | UInt64(bytes[place]) }
      }
      // The sums reach the top bit of a byte from `A` on, and after `Z`.
      let ascii = packed & 0x7F7F_7F7F_7F7F_7F7F
      let capitals = (ascii &+ 0x3F3F_3F3F_3F3F_3F3F) & ~(ascii &+ 0x2525_2525_2525_2525)
      return packed | (capitals & 0x8080_8080_8080_8080) >> 2
    }
  }

  /// Returns the error for an unknown command.
  package static func unknownCommand(_ arguments: Words) -> String {
    let name = text(arguments.first ?? [], limit: 128)
    var rest = ""
    var length = 0
    for argument in arguments.dropFirst() where length < 128 {
      let shown = text(argument, limit: 128 - length)
      rest += "'" + shown + "' "
      length += shown.utf8.count + 3
    }
    return oneLine("ERR unknown command '\(name)', with args beginning with: \(rest)")
  }

  /// Returns the error for an unknown subcommand of `parent`.
  package static func unknownSubcommand(_ word: Bytes, of parent: CommandInfo) -> String {
    oneLine("ERR unknown subcommand '\(text(word, limit: 128))'. Try \(parent.name.uppercased()) HELP.")
  }

  /// Returns the first bytes of a client's input, up to the first byte 0, for printing.
  private static func text(_ bytes: Bytes, limit: Int) -> String {
    String(decoding: bytes.prefix { $0 != 0 }.prefix(limit), as: UTF8.self)
  }

  /// Keeps an error on one line without a trailing line break, even if it repeats text from a client.
  package static func oneLine(_ text: String) -> String {
    guard text.utf8.contains(where: { $0 == 0x0D || $0 == 0x0A }) else { return text }
    var scalars = text.unicodeScalars
    while let last = scalars.last, last == "\r" || last == "\n" { scalars.removeLast() }
    return String(String.UnicodeScalarView(scalars.map { $0 == "\r" || $0 == "\n" ? " " : $0 }))
  }
}
