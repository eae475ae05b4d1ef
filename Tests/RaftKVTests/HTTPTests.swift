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
  /// The parser's results for `text`, which arrives in pieces of `size` bytes.
  private func parse(_ text: String, inChunksOf size: Int) -> (
    requests: [HTTPRequest], refusal: HTTPRequestError?
  ) {
    var parser = HTTPParser()
    var requests: [HTTPRequest] = []
    let text = bytes(text)
    for start in stride(from: 0, to: text.count, by: size) {
      parser.append(Bytes(text[start..<min(start + size, text.count)]))
      do throws(HTTPRequestError) {
        while let request = try parser.next() { requests.append(request) }
      } catch {
        return (requests, error)
      }
    }
    #expect(!parser.isUnfinished)
    return (requests, nil)
  }

  @Test("requests are parsed alike, whatever pieces they arrive in", arguments: [1, 2, 3, 7, 64, 10_000])
  func pieces(_ size: Int) {
    let text =
      "\r\nGET /metrics?a=b HTTP/1.1\r\nHost: x:1\r\nAUTHORIZATION:  Basic YTpi \r\nContent-Length: 0\r\n\r\n"
      + "HEAD / HTTP/1.1\nConnection: Upgrade, Close\n\nGET /livez HTTP/1.0\r\n\r\n"
      + "GET /livez HTTP/1.0\r\nConnection: keep-alive\r\n\r\n"
    let parsed = parse(text, inChunksOf: size)
    #expect(parsed.refusal == nil)
    #expect(
      parsed.requests == [
        HTTPRequest(
          isHead: false, path: "/metrics", authorization: bytes("Basic YTpi"), isLast: false,
          query: bytes("a=b"), host: "x:1"),
        HTTPRequest(isHead: true, path: "/", isLast: true),
        HTTPRequest(isHead: false, path: "/livez", isLast: true),
        HTTPRequest(isHead: false, path: "/livez", isLast: false),
      ])
  }

  @Test(
    "an invalid request, or one with a body, closes the connection",
    arguments: [
      ("POST / HTTP/1.1\r\n", HTTPStatus.badMethod), ("get / HTTP/1.1\r\n", .badMethod),
      ("GET /\r\n", .badRequest), ("GET  / HTTP/1.1\r\n", .badRequest), ("GET / HTTP/2.0\r\n", .badRequest),
      ("GET ftp://x/ HTTP/1.1\r\n", .badRequest), ("GET / HTTP/1.1\r\n folded: 1\r\n", .badRequest),
      ("GET / HTTP/1.1\r\nno field\r\n", .badRequest), ("GET / HTTP/1.1\r\nHost : x\r\n", .badRequest),
      ("GET / HTTP/1.1\r\nContent-Length: 3\r\n", .badRequest),
      ("GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n", .badRequest),
      ("GET / HTTP/1.1\r\nAuthorization: a\r\nAuthorization: b\r\n", .badRequest),
      ("GET / HTTP/1.1\r\nA: " + String(repeating: "a", count: HTTPParser.headBytesMax), .headTooLarge),
      (String(repeating: "\r\n", count: HTTPParser.headBytesMax), .headTooLarge),
    ])
  func refusals(_ text: String, _ status: HTTPStatus) {
    for size in [1, 100_000] {
      let parsed = parse(text, inChunksOf: size)
      #expect(parsed.requests.isEmpty && parsed.refusal?.status == status, "\(parsed)")
    }
  }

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
