import Foundation
import RaftCore
import RaftText
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftReplica
@testable import RaftServer

private func bytes(_ text: String) -> Bytes { Bytes(text.utf8) }

@Suite("HTTP on a node's port")
struct HTTPTests {
  @Test("the complete first line distinguishes HTTP from the Redis protocol")
  func firstLine() {
    let line = "GET /x HTTP/1.1\r\n"
    for count in 0..<line.utf8.count {
      #expect(HTTPParser.speaksHTTP(Bytes(line.utf8.prefix(count))) == nil, "\(count)")
    }
    #expect(HTTPParser.speaksHTTP(bytes(line)) == true)
    for text in ["HEAD / HTTP/1.0\nHost", "POST / HTTP/1.1\r\n", "set /config/db HTTP/1.1\r\n"] {
      #expect(HTTPParser.speaksHTTP(bytes(text)) == true, "\(text)")
    }
    // A web page can pad its path until the limit falls anywhere in the line.
    for count in HTTPParser.headBytesMax - 20...HTTPParser.headBytesMax {
      let path = "/" + String(repeating: "a", count: count)
      #expect(HTTPParser.speaksHTTP(bytes("SET \(path) HTTP/1.1\r\n")) == true, "\(count)")
    }
    #expect(HTTPParser.speaksHTTP(bytes("SET /a " + String(repeating: "b", count: 20_000))) == false)
    for text in ["GET a\r\n", "GET HTTP/1.1 a\r\n", "get\n", "*", "GET\t\n"] {
      #expect(HTTPParser.speaksHTTP(bytes(text)) == false, "\(text)")
    }
    #expect(HTTPParser.speaksHTTP(bytes("GET " + String(repeating: "a", count: 20_000))) == false)
  }

  @Test("basic authentication is parsed, and nothing else is mistaken for it")
  func credentials() {
    for text in ["", "a", "ab", "abc", "abcd", "\u{0}\u{FF}ü:"] {
      let user = bytes(text).filter { $0 != UInt8(ascii: ":") }
      let pair = user + bytes(":p:w")
      #expect(
        Credentials(basic: bytes("bAsic  ") + pair.base64) == Credentials(user: user, password: bytes("p:w")))
    }
    for text in ["", "Basic", "Basic YQ==", "Basic YTpi=", "Basic Y===", "Basic YT:i", "Bearer YTpi"] {
      #expect(Credentials(basic: bytes(text)) == nil, "\(text)")
    }
  }

  @Test("durations are counted in the first bucket that contains them")
  func histogram() {
    var histogram = DurationHistogram()
    for duration in [0, 100_000, 100_001, 10_000_000_000, 10_000_000_001] as [UInt64] {
      histogram.record(duration)
    }
    #expect(histogram.counts.first == 2 && histogram.counts[1] == 1)
    #expect(histogram.counts.suffix(2) == [1, 1])
    #expect(histogram.count == 5 && histogram.nanoseconds == 20_000_200_002)
  }

  @Test("a quantile lies in the bucket that contains it, and earlier counts do not matter")
  func quantile() {
    var histogram = DurationHistogram()
    #expect(histogram.quantile(0.99) == nil)
    histogram.record(9_000_000_000)
    let before = histogram
    histogram.record(400_000, times: 98)
    histogram.record(800_000, times: 2)
    let recent = histogram.since(before)
    #expect(recent.count == 100 && recent.nanoseconds == 40_800_000)
    #expect(recent.quantile(0.5) == 250 + 250 * 50 / 98)
    #expect(recent.quantile(0.99) == 750)
    #expect(histogram.quantile(1) == 10_000_000)
  }
}
