import RaftCOpenSSL
import RaftCore
import RaftDigest
import RaftSystem
import RaftText

/// Sends signed requests to an S3-compatible object store, and retries those that may succeed later.
final class S3Client {
  /// A request for an object, or for the bucket if the key is empty.
  struct Request {
    var method: String
    var key = ""
    var query: [(name: String, value: String)] = []
    /// The beginning of the name of the response's root element, or nil if anything is allowed. A truncated
    /// response does not count.
    var answer: String?
    /// Further header fields, with names in lower case.
    var fields: [(String, String)] = []

    init(
      _ method: String, _ key: String = "", _ query: [(name: String, value: String)] = [],
      answering answer: String? = nil
    ) {
      (self.method, self.key, self.query, self.answer) = (method, key, query, answer)
    }
  }

  typealias Answer = (head: HTTPResponseHead, body: Bytes)

  /// The maximum number of attempts per request.
  static let triesMax = 5
  /// The maximum size of a response that is not an object, in bytes.
  private static let answerBytesMax = 8 << 20

  private let bucket: String
  private let settings: S3Settings
  private let source: S3CredentialProvider
  private var endpoint: HTTPEndpoint
  /// Whether the bucket name is in the path instead of the host name.
  private var hasBucketInPath: Bool
  private var region: String
  private var connection: HTTPConnection?

  init(_ bucket: String, _ settings: S3Settings) throws(BackupError) {
    (self.bucket, self.settings, source) = (bucket, settings, S3CredentialProvider(settings))
    region = settings.region ?? "us-east-1"
    (endpoint, hasBucketInPath) = try settings.endpoint(ofBucket: bucket, in: region)
  }

  /// Sends a request, retrying until it succeeds or can't succeed.
  func send(_ request: Request, _ body: Bytes = []) throws(BackupError) -> Answer {
    try body.withRawBytes { bytes throws(BackupError) in try send(request, bytes) }
  }

  /// Sends a request, retrying until it succeeds or can't succeed.
  func send(_ request: Request, _ body: UnsafeRawBufferPointer) throws(BackupError) -> Answer {
    let digest = SHA256Digest.hexadecimal(of: body)
    var request = request
    if request.method == "PUT", let sum = Self.checksum(of: body) {
      request.fields.append(("content-md5", sum))
    }
    return try repeated { () throws(BackupError) in
      var content: Bytes = []
      let head = try exchange(request, body, digest) { _, bytes throws(BackupError) in
        content += bytes
        guard content.count <= Self.answerBytesMax else {
          throw BackupError("the response from \(endpoint) is too long")
        }
      }
      if let error = BackupError.ofAnswer(head, content, to: "\(endpoint)") { throw note(error, head) }
      if let expected = request.answer {
        let answer = S3ResponseXML(content)
        guard answer.root.hasPrefix(expected), answer.isWhole else {
          throw BackupError(
            "\(endpoint) does not answer \(request.method) with a complete \(expected)", isPassing: true)
        }
      }
      return (head, content)
    }
  }

  /// Returns the checksum that buckets with Object Lock require, or nil if OpenSSL forbids MD5. Many servers
  /// reject the newer ones.
  private static func checksum(of body: UnsafeRawBufferPointer) -> String? {
    var digest = Bytes(repeating: 0, count: 16)
    return EVP_Digest(body.baseAddress, body.count, &digest, nil, EVP_md5(), nil) == 1
      ? digest.base64Text : nil
  }

  /// Reads an object chunk by chunk. If the connection breaks, it continues at the next byte, for as long as the
  /// attempts bring new ones.
  func read(_ key: String, _ take: (Bytes, _ total: UInt64?) throws(BackupError) -> Void) throws(BackupError)
  {
    var download = ResumableDownload(of: key)
    while true {
      let start = download.count
      let isComplete = try repeated { () throws(BackupError) in
        do throws(BackupError) {
          try attempt(&download, take)
          return true
        } catch {
          guard error.isPassing, download.count > start else { throw error }
          return download.count == download.total
        }
      }
      if isComplete { return }
    }
  }

  private func attempt(
    _ download: inout ResumableDownload, _ take: (Bytes, UInt64?) throws(BackupError) -> Void
  ) throws(BackupError) {
    var request = Request("GET", download.key)
    request.fields = download.begin()
    var refusal: Bytes = []
    let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
    let head = try exchange(request, nothing, SHA256Digest.ofNothing) { head, bytes throws(BackupError) in
      if head.status == 200 || head.status == 206 {
        let new = try download.take(bytes, after: head)
        if !new.isEmpty { try take(new, download.total) }
      } else if refusal.count < Self.answerBytesMax {
        refusal += bytes
      }
    }
    if head.status == 412 { throw download.replaced }
    if let error = BackupError.ofAnswer(head, refusal, to: "\(endpoint)") { throw note(error, head) }
    guard download.count >= download.total ?? 0 else {
      throw BackupError(
        "\(endpoint) cut off the download of \(download.key) after \(download.count) bytes", isPassing: true)
    }
  }

  /// Retries after temporary errors, with increasing pauses.
  private func repeated<Value>(_ body: () throws(BackupError) -> Value) throws(BackupError) -> Value {
    var tries = 1
    while true {
      let wasConnected = connection != nil
      do throws(BackupError) {
        return try body()
      } catch {
        guard error.isPassing else { throw error }
        // Servers close idle connections. That does not count as a failure.
        if wasConnected, connection == nil, tries == 1 {
          tries += 1
          continue
        }
        guard tries < Self.triesMax else { throw error }
        usleep(UInt32.random(in: 250_000...500_000) << UInt32(tries - 1))
        tries += 1
      }
    }
  }

  /// Updates the settings after an error that reveals a different region or expired credentials.
  private func note(_ error: BackupError, _ head: HTTPResponseHead) -> BackupError {
    if error.code == "ExpiredToken" { source.forget() }
    guard let other = head["x-amz-bucket-region"], other != region,
      let place = try? settings.endpoint(ofBucket: bucket, in: other)
    else { return error }
    (region, endpoint, hasBucketInPath, connection) = (other, place.endpoint, place.isInPath, nil)
    return BackupError(error.description, isPassing: true, code: error.code, status: error.status)
  }

  private func exchange(
    _ request: Request, _ body: UnsafeRawBufferPointer, _ digest: String,
    _ take: (HTTPResponseHead, Bytes) throws(BackupError) -> Void
  ) throws(BackupError) -> HTTPResponseHead {
    let now = CalendarTime.now
    let signer = S3RequestSigner(credentials: try source.credentials(at: now.seconds), region: region)
    let path = endpoint.path + (hasBucketInPath ? "/\(bucket)" : "") + "/" + request.key
    var signed = S3RequestSigner.Request(
      request.method, host: endpoint.authority,
      path: hasBucketInPath && request.key.isEmpty ? String(path.dropLast()) : path,
      query: request.query, bodyDigest: digest)
    signed.fields = request.fields
    let fields = signer.fields(for: signed, at: now).map { ($0.name, $0.value) }
    // `??` would lose the type of the error.
    let connection =
      if let current = self.connection { current } else {
        try settings.connect(to: endpoint)
      }
    // The connection is kept only if the request succeeds.
    self.connection = nil
    let answer = try connection.exchange(request.method, signed.target, fields, body, take)
    if connection.isUsable { self.connection = connection }
    return answer
  }
}
