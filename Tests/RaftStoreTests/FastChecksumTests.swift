import RaftChecksum
import RaftCore
import RaftSystem
import Testing

@Suite("The hardware checksum matches the core's")
struct FastChecksumTests {
  @Test("for ranges of any length and position, and in parts")
  func equal() {
    var random = RandomSource(seed: 7)
    let bytes = Bytes((0..<5_000).map { _ in UInt8(truncatingIfNeeded: random.next()) })
    for length in Array(0...120) + [1_535, 1_536, 1_537, 3_072, 4_700] {
      for start in 0..<9 {
        let range = start..<start + length
        let seed = UInt32(truncatingIfNeeded: random.next())
        #expect(
          FastChecksum.crc32c(bytes, in: range, seed: seed) == Checksum.crc32c(bytes, in: range, seed: seed))
      }
    }
    let first = FastChecksum.crc32c(bytes, in: 0..<77)
    #expect(FastChecksum.crc32c(bytes, in: 77..<5_000, seed: first) == Checksum.crc32c(bytes))
    #expect(FastChecksum.crc32c(Array("123456789".utf8)) == 0xE306_9283)
  }
}
