import RaftCore
import RaftScript
import Testing

@Suite("Generated calls of the libraries")
struct GeneratedScriptTests {
  /// The digests are those of release 0.9.0, which formats numbers with C's `printf`.
  @Test(
    "have their recorded results and charges, also when a limit ends them",
    arguments: [
      (.formats, 403_707_698), (.numbers, 2_543_774_411), (.patterns, 1_914_630_520),
      (.encodings, 3_299_710_732), (.structs, 2_505_221_954), (.tables, 2_255_951_241),
      (.calls, 2_314_687_065), (.math, 1_314_085_354),
    ] as [(ScriptGenerator.Family, UInt32)])
  func recorded(_ family: ScriptGenerator.Family, _ expected: UInt32) throws {
    var digest: UInt32 = 0
    for edition in [LuaLibrary.BehaviorVersion.first, .second, .third] {
      let library = LuaLibrary(edition)
      var generator = ScriptGenerator(seed: UInt64(edition.rawValue))
      for _ in 0..<40 {
        let outcome = try generator.outcome(of: generator.script(family), in: library)
        digest = Checksum.crc32c(outcome, in: outcome.indices, seed: digest)
      }
    }
    #expect(digest == expected)
  }
}
