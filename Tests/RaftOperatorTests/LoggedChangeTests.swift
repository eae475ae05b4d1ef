import RaftCore
import RaftText
import Testing

@testable import RaftOperator

@Suite("The lines of the history")
struct LoggedChangeTests {
  @Test(
    "a name stays readable, and can neither end its quotes nor control a terminal",
    arguments: [
      ("注文:5", "注文:5"), ("kunde:Müller 1", #""kunde:Müller 1""#), ("", #""""#),
      ("a\" \u{1B}[2J\n", #""a\x22 \x1b[2J\x0a""#), ("\u{202E}a", #""\xe2\x80\xaea""#),
    ])
  func names(name: String, word: String) { #expect(Bytes(name.utf8).legibleWord == word) }
}
