import RaftCore
import RaftKV
import RaftServer

/// Generates payloads for RESTORE that may be damaged, but have the right checksum.
enum DumpPayloadGenerator {
  /// The dumps of each kind of value. Level 5 has a format of its own.
  private static let samples = [5, FeatureLevel.highest].flatMap { level in
    var machine = PrepopulatedMachine(level: level)
    return machine.strings(
      from: CommandExamples.commands(
        """
        dump text; dump counter; dump hash; dump set; dump zset; dump list; dump stream; dump bloom; dump doc
        bf.reserve a 0.5 1; dump a; hpexpire hash 900000 FIELDS 1 f; dump hash
        """))
  }

  static func dump(_ random: inout FuzzRandom) -> Bytes { varied(random.element(of: samples) ?? [], &random) }

  static func varied(_ dump: Bytes, _ random: inout FuzzRandom) -> Bytes {
    var bytes = dump
    if random.isOne(in: 4) { bytes[bytes[0] < 32 ? 0 : 3] = UInt8(random.below(28)) }
    for _ in 0..<random.below(3) {
      bytes[random.below(bytes.count - 8)] = random.one(of: 0, 1, 2, 0x7F, 0xFF)
    }
    return resealed(bytes)
  }

  /// Returns a dump with the checksum that fits its other bytes.
  static func resealed(_ dump: Bytes) -> Bytes { DumpCommands.sealed(dump: Bytes(dump.dropLast(8))) }
}
