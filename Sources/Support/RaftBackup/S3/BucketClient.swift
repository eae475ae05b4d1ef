import RaftCore
import RaftDigest
import RaftSystem

/// Sends signed requests to an S3-compatible object store, and retries those that may succeed later.
final class BucketClient {
  /// A request for an object, or for the bucket if the key is empty.
  struct Request {
    var method: String
    var key = ""
    var query: [(name: String, value: String)] = []
    /// The root element expected in the response, or nil if anything is allowed. A truncated response does
    /// not count.
    var answer: String?

    init(
      _ method: String, _ key: String = "", _ query: [(name: String, value: String)] = [],
      answering answer: String? = nil
    ) {
      (self.method, self.key, self.query, self.answer) = (method, key, query, answer)
    }
  }

  typealias Answer = (head: HTTPAnswerHead, body: Bytes)

  /// The maximum number of attempts per request.
  static let triesMax = 5
  /// The maximum size of a response that is not an object, in bytes.
  private static let answerBytesMax = 8 << 20

  private let bucket: String
  private let settings: StorageSettings
  private let source: CredentialSource
  private var endpoint: HTTPEndpoint
  /// Whether the bucket name is in the path instead of the host name.
  private let hasBucketInPath: Bool
  private var region: String
  private var connection: HTTPConnection?

  init(_ bucket: String, _ settings: StorageSettings) throws(BackupError) {
    (self.bucket, self.settings, source) = (bucket, settings, CredentialSource(settings))
    region = settings.region ?? "us-east-1"
    if let (name, text) = settings.endpoint {
      endpoint = try HTTPEndpoint(text, of: name)
      hasBucketInPath = true
    } else {
      hasBucketInPath = bucket.contains(".")
      endpoint = Self.endpoint(of: bucket, in: region)
    }
  }

  /// Sends a request, retrying until it succeeds or can't succeed.
  func send(_ request: Request, _ body: Bytes = []) throws(BackupError) -> Answer {
    try body.withRawBytes { bytes throws(BackupError) in try send(request, bytes) }
  }

  /// Sends a request, retrying until it succeeds or can't succeed.
  func send(_ request: Request, _ body: UnsafeRawBufferPointer) throws(BackupError) -> Answer {
    let digest = SHA256Digest.hexadecimal(of: body)
    return try repeated { () throws(BackupError) in
      var content: Bytes = []
      let head = try exchange(request, body, digest) { _, bytes throws(BackupError) in
        content += bytes
        guard content.count <= Self.answerBytesMax else {
          throw BackupError("the answer of \(endpoint) does not end")
        }
      }
      if let error = BackupError.ofAnswer(head, content, to: "\(endpoint)") { throw note(error, head) }
      if let expected = request.answer {
        let answer = XMLText(content)
        guard answer.root == expected, answer.isWhole else {
          throw BackupError(
            "\(endpoint) does not answer \(request.method) with a whole \(expected)", isPassing: true)
        }
      }
      return (head, content)
    }
  }

  /// Reads an object piece by piece. If the connection breaks after the first piece, this throws without a
  /// retry.
  func read(_ key: String, _ take: (Bytes) throws(BackupError) -> Void) throws(BackupError) {
    var hasBegun = false
    try repeated { () throws(BackupError) in
      var refusal: Bytes = []
      let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
      do throws(BackupError) {
        let head = try exchange(Request("GET", key), nothing, SHA256Digest.ofNothing) {
          head, bytes throws(BackupError) in
          if head.status == 200 {
            hasBegun = true
            try take(bytes)
          } else if refusal.count < Self.answerBytesMax {
            refusal += bytes
          }
        }
        guard head.status != 200 else { return }
        if let error = BackupError.ofAnswer(head, refusal, to: "\(endpoint)") { throw note(error, head) }
      } catch {
        throw hasBegun ? BackupError(error.description, code: error.code) : error
      }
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
  private func note(_ error: BackupError, _ head: HTTPAnswerHead) -> BackupError {
    if error.code == "ExpiredToken" { source.forget() }
    guard let other = head["x-amz-bucket-region"], other != region else { return error }
    region = other
    if settings.endpoint == nil { endpoint = Self.endpoint(of: bucket, in: other) }
    connection = nil
    return BackupError(error.description, isPassing: true, code: error.code)
  }

  /// Returns Amazon's server for a bucket. The host name begins with the bucket name if a certificate covers
  /// that.
  private static func endpoint(of bucket: String, in region: String) -> HTTPEndpoint {
    let host = "s3.\(region).amazonaws.com"
    return HTTPEndpoint(isEncrypted: true, host: bucket.contains(".") ? host : "\(bucket).\(host)")
  }

  private func exchange(
    _ request: Request, _ body: UnsafeRawBufferPointer, _ digest: String,
    _ take: (HTTPAnswerHead, Bytes) throws(BackupError) -> Void
  ) throws(BackupError) -> HTTPAnswerHead {
    let now = CalendarTime.now
    let signer = RequestSigner(credentials: try source.credentials(at: now.seconds), region: region)
    let path = endpoint.path + (hasBucketInPath ? "/\(bucket)" : "") + "/" + request.key
    let signed = RequestSigner.Request(
      request.method, host: endpoint.authority,
      path: hasBucketInPath && request.key.isEmpty ? String(path.dropLast()) : path,
      query: request.query, bodyDigest: digest)
    var fields = [("host", endpoint.authority)] + signer.fields(for: signed, at: now)
    if !["GET", "HEAD", "DELETE"].contains(request.method) {
      fields.append(("content-length", "\(body.count)"))
    }
    let head =
      "\(request.method) \(signed.target) HTTP/1.1\r\n" + fields.map { "\($0.0): \($0.1)\r\n" }.joined()
      + "\r\n"
    // `??` would lose the type of the error.
    let connection =
      if let current = self.connection { current } else {
        try HTTPConnection(to: endpoint, trusting: settings.authorities)
      }
    // The connection is kept only if the request succeeds.
    self.connection = nil
    let answer = try connection.exchange(
      Bytes(head.utf8), body, isHeadRequest: request.method == "HEAD", take)
    if connection.isUsable { self.connection = connection }
    return answer
  }
}
