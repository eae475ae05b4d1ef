import Foundation
import RaftSystem
import Testing

@testable import RaftProcess

@Suite("Texts, times and files")
struct TextTests {
  @Test("times are in UTC, with seconds or milliseconds")
  func times() {
    #expect(Timestamp(seconds: 0).text == "1970-01-01T00:00:00Z")
    #expect(Timestamp(seconds: 1_769_903_999).text == "2026-01-31T23:59:59Z")
    let time = Timestamp(timespec(tv_sec: 1_769_903_999, tv_nsec: 42_999_999))
    #expect(time.text == "2026-01-31T23:59:59.042Z")
    #expect(time.sinceEpoch == 1_769_903_999_042)
  }

  @Test("columns are padded with spaces, and spaces around a text are removed")
  func blanks() {
    #expect("ab".padded(to: 4) == "ab  ")
    #expect("abc".padded(to: 2) == "abc")
    for (text, trimmed) in [("", ""), (" \t", ""), (" a b\t ", "a b"), ("a", "a")] {
      #expect(text[...].trimmingBlanks == trimmed)
    }
  }

  @Test("a file is read completely, and a folder or a missing file is not a file")
  func files() throws {
    let path = FileManager.default.temporaryDirectory.appending(path: "raftnode-\(UUID().uuidString)").path
    defer { try? FileManager.default.removeItem(atPath: path) }
    let bytes = (0..<200_000).map { UInt8(truncatingIfNeeded: $0) }
    try #require(FileManager.default.createFile(atPath: path, contents: Data(bytes)))
    #expect(WholeFileReader.bytes(of: path) == bytes)
    #expect(WholeFileReader.bytes(of: "/") == nil)
    #expect(errno == EISDIR)
    #expect(WholeFileReader.bytes(of: "\(path)/none") == nil)
  }
}
