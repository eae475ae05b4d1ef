import RaftCore
import RaftScript
import RaftTestSupport
import Testing

/// The digests are those of release 0.9.0, which formats numbers with C's `printf`, and computes every series in full.
@Suite("Generated calls of the libraries keep their results and charges, also when a limit ends them")
struct GeneratedScriptTests {
  private func digests(ofScripts count: Int) throws -> [UInt32] {
    try ScriptGenerator.Family.allCases.map { family in
      var digest: UInt32 = 0
      for edition in [LuaLibrary.BehaviorVersion.first, .second, .third] {
        let library = LuaLibrary(edition)
        var generator = ScriptGenerator(seed: UInt64(edition.rawValue))
        for _ in 0..<count {
          let outcome = try generator.outcome(of: generator.script(family), in: library)
          digest = Checksum.crc32c(outcome, in: outcome.indices, seed: digest)
        }
      }
      return digest
    }
  }

  @Test("in a few scripts of each family")
  func few() throws {
    let recorded: [UInt32] = [
      582_007_863, 200_704_508, 2_974_423_801, 522_150_144, 3_589_155_677, 2_051_130_077, 3_058_058_885,
      1_448_381_064,
    ]
    #expect(try digests(ofScripts: 3) == recorded)
  }

  @Test("in many", .long)
  func many() throws {
    let recorded: [UInt32] = [
      403_707_698, 2_543_774_411, 1_914_630_520, 3_299_710_732, 2_505_221_954, 2_255_951_241, 2_314_687_065,
      1_314_085_354,
    ]
    #expect(try digests(ofScripts: 40) == recorded)
  }
}
