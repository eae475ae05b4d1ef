import RaftCore
import Testing

@testable import RaftServer

@Suite("The syntax of HTTP")
struct HTTPParserTests {
  /// The requests in `text`, which arrives in pieces of `size` bytes, each as one line.
  private func parse(_ text: String, inChunksOf size: Int) -> (requests: [String], refusal: HTTPStatus?) {
    var (parser, requests) = (HTTPParser(), [String]())
    let text = Bytes(text.utf8)
    for start in stride(from: 0, to: text.count, by: size) {
      parser.append(Bytes(text[start..<min(start + size, text.count)]))
      do throws(HTTPRequestError) {
        while true {
          if parser.isInBody {
            requests[requests.count - 1] += String(decoding: try parser.takeBody(), as: UTF8.self)
          }
          guard !parser.isInBody, let request = try parser.next() else { break }
          let parts = [request.query, request.host, request[.authorization] ?? []].map {
            String(decoding: $0, as: UTF8.self)
          }
          let words =
            [request.method?.rawValue ?? "?", request.path] + parts + [request.isLast ? "last" : "", ""]
          requests.append(words.joined(separator: "|"))
        }
      } catch {
        return (requests, error.status)
      }
    }
    #expect(!parser.isUnfinished && parser.heldBytes == 0)
    return (requests, nil)
  }

  private func request(_ head: String) throws -> HTTPRequest {
    var parser = HTTPParser()
    parser.append(Bytes("\(head)\r\n\r\n".utf8))
    return try #require(try parser.next())
  }

  @Test("requests are parsed alike, whatever pieces they arrive in", arguments: [1, 2, 3, 7, 64, 10_000])
  func pieces(_ size: Int) {
    let cases = [
      (
        "\r\nGET /metrics?a=b HTTP/1.1\r\nHost: x:1\r\nAUTHORIZATION:  Basic YTpi \r\nContent-Length: 0\r\n\r\n",
        "GET|/metrics|a=b|x:1|Basic YTpi||"
      ),
      ("HEAD / HTTP/1.1\nHost:\nConnection: Upgrade\nConnection: a, Close\n\n", "HEAD|/||||last|"),
      ("GET /livez HTTP/1.0\r\n\r\n", "GET|/livez||||last|"),
      ("OPTIONS * HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", "OPTIONS|/livez|||||"),
      ("GET HTTP://a:2?q HTTP/1.2\r\nHost: b\r\n\r\n", "GET|/|q|a:2|||"),
      ("get / HTTP/1.1\r\nHost: [::1]:5\r\n\r\n", "?|/||[::1]:5|||"),
      ("PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 7\r\n\r\nGET /\n\n", "PUT|/a||x|||GET /\n\n"),
      (
        "PUT /b HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: Chunked\r\n\r\n1\r\na\r\n00A ;x=\"y\"\r\n0\r\n\r\n12345\r\n0\r\nHost: y\r\n\r\n",
        "PUT|/b||x|||a0\r\n\r\n12345"
      ),
    ]
    let parsed = parse(cases.map(\.0).joined(), inChunksOf: size)
    #expect(parsed.refusal == nil && parsed.requests == cases.map(\.1))
  }

  static let badLines = [
    "GET /", "GET", "GET  / HTTP/1.1", "GET / HTTP/1.1 ", "GET\t/ HTTP/1.1", "GET ftp://x/ HTTP/1.1",
    "GET * HTTP/1.1",
    "GET /a#b HTTP/1.1", "GET http:/// HTTP/1.1", "GET http://u@x/ HTTP/1.1", "GET / http/1.1",
    " GET / HTTP/1.1",
  ]
  static let badFields = [
    " folded: 1", "no field", "A : x", ": x", "A: b\rc", "A: \u{0}", "Host: y",
    "Authorization: a\r\nAuthorization: b",
    "Content-Length: +1", "Content-Length: 1, 1", "Content-Length:", "Content-Length: 99999999999999999999",
    "Content-Length: 1\r\nContent-Length: 1", "Content-Length: 1\r\nTransfer-Encoding: chunked",
    "Transfer-Encoding: chunked, gzip", "Transfer-Encoding:", "Transfer-Encoding: xchunked",
  ]
  static let badChunks = [
    "1\na\r\n", "1\r\nab\r\n", "1\r\na\n", "x\r\n", "\r\n", "-1\r\n", "0x1\r\n", "1 \r\n", "1;a\rb\r\n",
    "FFFFFFFFFFFFFFFF\r\n", "0\r\nGET / HTTP/1.1\r\n", "1;" + String(repeating: "a", count: 2_000),
  ]

  @Test("a request whose end a proxy might see elsewhere is refused", arguments: [1, 100_000])
  func refusals(_ size: Int) {
    let (put, long) = (
      "PUT / HTTP/1.1\r\nHost: x\r\n", String(repeating: "a", count: HTTPParser.headBytesMax)
    )
    var cases: [(String, HTTPStatus)] = [
      ("GET / HTTP/1.1\r\n\r\n", .badRequest), ("GET / HTTP/1.1\r\nHost: a b\r\n\r\n", .badRequest),
      ("GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\n", .badRequest),
      ("PUT / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", .badRequest),
      ("GET / HTTP/2.0\r\n\r\n", .badVersion), (put + "Expect: more\r\n\r\n", .badExpectation),
      (put + "Transfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n", .notImplemented),
      (put + "A: " + long, .headTooLarge), ("GET /" + long, .targetTooLong),
    ]
    cases += Self.badLines.map { ($0 + "\r\nHost: x\r\n\r\n", .badRequest) }
    cases += Self.badFields.map { (put + $0 + "\r\n\r\n", .badRequest) }
    cases += Self.badChunks.map { (put + "Transfer-Encoding: chunked\r\n\r\n" + $0, .badRequest) }
    for (text, status) in cases {
      #expect(parse(text, inChunksOf: size).refusal == status, "\(text.prefix(90))")
    }
  }

  @Test("only the node's own pages, and programs, may send requests")
  func sites() throws {
    func isServed(_ method: String, _ fields: String, allowsLinks: Bool = false) throws -> Bool {
      try request("\(method) / HTTP/1.1\r\nHost: Node:1\r\n\(fields)").crossSiteRefusal(
        allowsLinks: allowsLinks) == nil
    }
    let form = "Content-Type: application/x-www-form-urlencoded"
    for fields in [
      "A: b", "Origin: http://node:1", "Sec-Fetch-Site: none",
      "Sec-Fetch-Site: same-origin\r\nOrigin: https://proxy",
    ] {
      #expect(try isServed("POST", fields), "\(fields)")
    }
    #expect(try isServed("PUT", form))
    let foreign = ["null", "http://node:2", "http://node", "http://node:1.example.com", ""].map {
      "Origin: \($0)"
    }
    for fields in foreign + [
      "Sec-Fetch-Site: same-site", "Sec-Fetch-Site: cross-site\r\nOrigin: http://node:1",
    ] {
      for method in ["GET", "PUT", "POST", "OPTIONS"] {
        #expect(try !isServed(method, fields, allowsLinks: true), "\(method) \(fields)")
      }
    }
    for fields in [form, "Content-Type: Text/Plain; charset=utf-8"] { #expect(try !isServed("POST", fields)) }
    let link = "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: document"
    #expect(try isServed("GET", link, allowsLinks: true))
    #expect(try !isServed("GET", link) && !isServed("POST", link, allowsLinks: true))
  }

  @Test("dates have the fixed form of RFC 9110")
  func dates() {
    var date = HTTPDate(milliseconds: 784_111_777_999)
    #expect(date.text == "Sun, 06 Nov 1994 08:49:37 GMT")
    date.advance(to: 0)
    #expect(date.text == "Thu, 01 Jan 1970 00:00:00 GMT")
  }
}
