import RaftCore
import RaftJSON
import RaftText
import Testing

@Suite("Writing JSON, and looking into its text")
struct JSONTextTests {
  /// Texts that look like the syntax around them, or like the start of each other.
  private static let words = ["a", "a", "ab", "", "a\":", "\\", "{", "],[", "é\u{202E}", "\0\n\u{9B}"]

  private func value(depth: Int, _ random: inout RandomSource) -> JSONValue {
    let count = Int.random(in: 0..<5, using: &random)
    let words = Self.words.shuffled(using: &random)
    switch Int.random(in: 0..<(depth > 0 ? 9 : 4), using: &random) {
    case 0: return .null
    case 1: return .bool(count < 2)
    case 2: return .number(["0", "-7", "1.50", "1e400", "18446744073709551615"][count])
    case 3: return .string(words[0])
    case 4, 5: return .array((0..<count).map { _ in value(depth: depth - 1, &random) })
    default: return .object(words.prefix(count).map { .init($0, value(depth: depth - 1, &random)) })
    }
  }

  private func compare(_ slice: JSONSlice?, with tree: JSONValue?) {
    let text = slice.map { Bytes($0.text) }
    #expect(text == tree?.text)
    guard let slice, let tree else { return }
    #expect(slice.string == tree.string)
    #expect(slice.bool == tree.bool)
    #expect(slice.integer(Int.self) == tree.integer(Int.self))
    #expect(slice.elements?.count == tree.elements?.count)
    for (one, other) in zip(slice.elements ?? [], tree.elements ?? []) { compare(one, with: other) }
    for name: StaticString in ["a", "ab", "", "{"] { compare(slice[name], with: tree["\(name)"]) }
  }

  @Test("a written value is read back, and its text has the same fields as its tree")
  func roundTrip() throws {
    var random = RandomSource(seed: 1)
    for _ in 0..<500 {
      let tree = value(depth: 3, &random)
      let controls = tree.legibleText.unicodeScalars.count(where: \.controlsDisplay)
      #expect(controls == 0)
      let document = try #require(JSONDocument(Bytes(tree.legibleText.utf8)))
      #expect(JSONValue(document) == tree)
      compare(JSONSlice(document.text, at: document.text.indices), with: tree)
      compare(document["a"], with: tree["a"])
    }
  }

  @Test("commas stand between fields, and nowhere else")
  func commas() {
    var writer = JSONWriter()
    writer.object { _ in }
    writer.extendObject { $0.field("a", "{") }
    writer.extendObject {
      $0.object("b") { $0.field("c", json: nil) }
      $0.field("d", JSONValue(name: [0xFF]))
      $0.field("e", plain: [0x41])
    }
    #expect(
      String(decoding: writer.bytes, as: UTF8.self)
        == #"{"a":"{","b":{"c":null},"d":{"base64":"/w=="},"e":"A"}"#)
  }

  @Test("only white space may follow a document")
  func ends() {
    #expect(JSONDocument(Bytes(" 1\r\n".utf8))?.kind == .number)
    for text in ["", "1 2", "{}x", "{"] { #expect(JSONDocument(Bytes(text.utf8)) == nil) }
  }
}
