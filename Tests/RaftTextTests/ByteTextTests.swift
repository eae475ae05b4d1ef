import Foundation
import RaftCore
import RaftText
import Testing

@Suite("Bytes as text")
struct ByteTextTests {
  @Test("base64 is that of Foundation, and each encoding is read back")
  func encodings() {
    var random = RandomSource(seed: 1)
    for count in 0..<300 {
      let bytes: Bytes = (0..<count % 20).map { _ in UInt8(truncatingIfNeeded: random.next()) }
      let escaped = bytes.map { "%" + String($0, digits: 2, radix: 16) }.joined()
      #expect(bytes.base64Text == Data(bytes).base64EncodedString())
      #expect(Bytes(base64: bytes.base64) == bytes)
      #expect(Bytes(hexadecimal: bytes.hexadecimalText.uppercased()[...]) == bytes)
      #expect(Bytes(percentEncoded: escaped.utf8) == bytes)
    }
  }

  @Test(
    "a malformed text is not decoded",
    arguments: ["%", "a%4", "%+5", "%zz", "a===", "abc", "éé", "====", "AQ=A", "AQL/====", "AQL/="])
  func malformed(_ text: String) {
    #expect(Bytes(percentEncoded: text.utf8) == Bytes(text.utf8))
    #expect(Bytes(base64: text.utf8) == nil)
    #expect(Bytes(hexadecimal: text[...]) == nil)
  }

  @Test("different names have different texts, without control characters")
  func names() {
    var random = RandomSource(seed: 1)
    let controls = "\n\u{1B}\u{7F}\u{85}\u{61C}\u{2028}\u{202E}\u{2066}".unicodeScalars
    let pieces: [Bytes] = controls.map { Bytes($0.utf8) } + "\\x0a\"é".utf8.map { [$0] }
    var names: Set<Bytes> = []
    for count in 0..<2_000 {
      names.insert((0..<count % 6).flatMap { _ in pieces.randomElement(using: &random) ?? [] })
    }
    for texts in [names.map(\.quotedName), names.map(\.legibleWord)] {
      #expect(Set(texts).count == names.count)
      #expect(Set(texts.joined().unicodeScalars).isDisjoint(with: controls))
    }
    let escaped = "é\(controls)".escapingControls { _ in "?" }
    #expect(escaped == "é????????")
    #expect(Bytes("größe 鍵".utf8).quotedName == "\"größe 鍵\"")
  }
}
