import RaftCore
import Testing

@testable import RaftBackup

@Suite("Responses of object stores")
struct AnswerTests {
  /// Parses a response in pieces of `count` bytes.
  private func read(_ text: String, by count: Int, isHeadRequest: Bool = false) throws -> (
    HTTPResponseParser, String
  ) {
    var parser = HTTPResponseParser(isHeadRequest: isHeadRequest)
    var body: Bytes = []
    let bytes = Bytes(text.utf8)
    for start in stride(from: 0, to: bytes.count, by: count) {
      body += try parser.take(Bytes(bytes[start..<min(start + count, bytes.count)]))
    }
    return (parser, String(decoding: body, as: UTF8.self))
  }

  @Test("a body ends at its length, with the last chunk or with the connection", arguments: [1, 2, 7, 1_000])
  func bodies(_ count: Int) throws {
    let (plain, body) = try read(
      "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nETag: \"x\" \r\n\r\nhello", by: count)
    #expect(plain.isComplete && plain.keepsConnection && body == "hello")
    #expect(plain.head["etag"] == "\"x\"")
    let chunked = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
    let (parts, joined) = try read(chunked + "3;a=b\r\nhel\r\n2\r\nlo\r\n0\r\nX: y\r\n\r\n", by: count)
    #expect(parts.isComplete && joined == "hello")
    var (open, rest) = try read("HTTP/1.0 200 OK\r\n\r\nhello", by: count)
    #expect(!open.isComplete && !open.keepsConnection && rest == "hello")
    try open.inputEnded()
    #expect(open.isComplete)
    let (head, nothing) = try read(
      "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", by: count, isHeadRequest: true)
    #expect(head.isComplete && nothing.isEmpty)
  }

  @Test("a truncated or missing response is an error")
  func faults() throws {
    for text in [
      "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhell", "HTTP/1.1 200", "",
      "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nhel\r\n",
    ] {
      var (parser, _) = try read(text, by: 100)
      #expect(throws: BackupError.self, "\(text)") { try parser.inputEnded() }
    }
    for text in [
      "SSH-2.0\r\n", "HTTP/1.1 999 X\r\n", "HTTP/1.1 200 OK\r\nx\r\n",
      "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n",
      "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n",
      "HTTP/1.1 200 OK\r\n" + String(repeating: "a: b\r\n", count: 20_000),
    ] {
      #expect(throws: BackupError.self) { try read(text, by: 100) }
    }
  }

  @Test("elements of a response are found by their path")
  func elements() {
    let text = """
      <?xml version="1.0"?>
      <ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><IsTruncated>false</IsTruncated>
      <Contents><Key>a&amp;b&#x21;</Key><Owner/></Contents><Contents><Key>c</Key></Contents></ListBucketResult>
      """
    let xml = S3ResponseXML(Bytes(text.utf8))
    #expect(xml.root == "ListBucketResult" && xml.isWhole)
    #expect(xml.all("Contents", "Key") == ["a&b!", "c"])
    #expect(xml["IsTruncated"] == "false" && xml["Key"] == nil)
    #expect(!S3ResponseXML(Bytes(text.utf8.dropLast(3))).isWhole)
    for length in 0..<text.utf8.count { _ = S3ResponseXML(Bytes(text.utf8.prefix(length))) }
  }

  @Test("an error is recognized whatever its status, and suggests a fix")
  func errors() throws {
    let body = Bytes("<Error><Code>InternalError</Code><Message>We failed.</Message></Error>".utf8)
    let hidden = try #require(BackupError.ofAnswer(HTTPResponseHead(status: 200), body, to: "s"))
    #expect(hidden.isPassing && hidden.description == "s answered 200 InternalError: We failed")
    let skewed = Bytes("<Error><Code>RequestTimeTooSkewed</Code></Error>".utf8)
    let clock = try #require(BackupError.ofAnswer(HTTPResponseHead(status: 403), skewed, to: "s"))
    #expect(!clock.isPassing && clock.description.hasSuffix("The clock of this machine is wrong"))
    #expect(BackupError.ofAnswer(HTTPResponseHead(status: 503), [], to: "s")?.isPassing == true)
    #expect(BackupError.ofAnswer(HTTPResponseHead(status: 204), [], to: "s") == nil)
  }

  @Test("credentials from a service are read from its JSON")
  func credentials() throws {
    let text =
      #"{ "AccessKeyId" : "a", "SecretAccessKey":"s", "Token": "a\/b=", "Expiration":"2026-01-31T08:00:00Z"} done"#
    let found = try S3CredentialProvider.credentials(Bytes(text.utf8), of: "service")
    #expect(found.sessionToken == "a/b=")
    #expect(found.expiry == 1_769_846_400)
  }
}

@Suite("Multipart uploads")
struct PartTests {
  @Test("all parts but the last have the same length, and together they form the stream")
  func cutting() throws {
    var cutter = MultipartSplitter(length: 100, partBytesMin: 16)
    let stream = Bytes(0..<100)
    var parts: [Bytes] = []
    for start in stride(from: 0, to: 100, by: 10) {
      cutter.add(Bytes(stream[start..<(start + 10)]))
      while try cutter.withNext({ part throws(BackupError) in parts.append(Bytes(part)) }) {}
    }
    try cutter.withRest { part throws(BackupError) in parts.append(Bytes(part)) }
    #expect(parts.map(\.count) == [16, 16, 16, 16, 16, 16, 4])
    #expect(parts.flatMap { $0 } == stream)
  }

  @Test("a backup has at most 10,000 parts, however long it is")
  func count() {
    #expect(MultipartSplitter(length: 1 << 30).partBytes == 16 << 20)
    let length: UInt64 = 4 << 40
    #expect(length / UInt64(MultipartSplitter(length: length).partBytes) < 10_000)
  }
}
