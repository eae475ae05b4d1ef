import RaftCore
import RaftDigest
import RaftText

/// Credentials for an object store. Their descriptions contain no secret.
package struct S3Credentials: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible {
  package var accessKey: String
  package var secretKey: String
  /// The session token, which is required with temporary credentials.
  package var sessionToken: String?
  /// The expiry time in seconds since 1970, or nil if they do not expire.
  package var expiry: UInt64?

  package init(accessKey: String, secretKey: String, sessionToken: String? = nil, expiry: UInt64? = nil) {
    self.accessKey = accessKey
    self.secretKey = secretKey
    self.sessionToken = sessionToken
    self.expiry = expiry
  }

  package var description: String { "credentials of \(accessKey.prefix(4))…" }
  package var debugDescription: String { description }
}

/// Signs requests to an object store, using AWS Signature Version 4.
package struct S3RequestSigner: Sendable {
  package var credentials: S3Credentials
  package var region: String
  package var service = "s3"

  package init(credentials: S3Credentials, region: String, service: String = "s3") {
    (self.credentials, self.region, self.service) = (credentials, region, service)
  }

  /// The signed parts of a request.
  package struct Request {
    package var method: String
    package var host: String
    /// The unencoded path.
    package var path: String
    /// The unencoded query.
    package var query: [(name: String, value: String)] = []
    /// The SHA-256 digest of the body, in hexadecimal.
    package var bodyDigest: String
    /// Further header fields, with names in lower case.
    var fields: [(String, String)] = []

    package init(
      _ method: String, host: String, path: String, query: [(name: String, value: String)] = [],
      bodyDigest: String
    ) {
      self.method = method
      self.host = host
      self.path = path
      self.query = query
      self.bodyDigest = bodyDigest
    }

    /// The path and query, as both sent and signed.
    var target: String {
      let query = encodedQuery
      return Self.encoded(path, keepingSlashes: true) + (query.isEmpty ? "" : "?" + query)
    }

    var encodedQuery: String {
      let pairs = query.map { (Self.encoded($0.name), Self.encoded($0.value)) }
      return pairs.sorted { ($0.0, $0.1) < ($1.0, $1.1) }.map { "\($0.0)=\($0.1)" }.joined(separator: "&")
    }

    /// Encodes all bytes as `%XX`, except letters, digits and `-._~`.
    static func encoded(_ text: String, keepingSlashes: Bool = false) -> String {
      var encoded = ""
      for byte in text.utf8 {
        switch byte {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x2D, 0x2E, 0x5F, 0x7E:
          encoded.unicodeScalars.append(Unicode.Scalar(byte))
        case 0x2F where keepingSlashes: encoded += "/"
        default: encoded += "%" + String(byte, digits: 2, radix: 16).uppercased()
        }
      }
      return encoded
    }
  }

  /// Returns the header fields that a request needs in addition to `Host`.
  package func fields(for request: Request, at time: CalendarTime) -> [(name: String, value: String)] {
    var fields = [
      ("host", request.host), ("x-amz-content-sha256", request.bodyDigest), ("x-amz-date", time.compact),
    ]
    if let token = credentials.sessionToken { fields.append(("x-amz-security-token", token)) }
    fields = (fields + request.fields).sorted { $0.0 < $1.0 }
    let names = fields.map(\.0).joined(separator: ";")
    let canonical = [
      request.method, S3RequestSigner.Request.encoded(request.path, keepingSlashes: true),
      request.encodedQuery,
      fields.map { "\($0.0):\($0.1)\n" }.joined(), names, request.bodyDigest,
    ].joined(separator: "\n")
    let scope = "\(time.compactDate)/\(region)/\(service)/aws4_request"
    let text =
      "AWS4-HMAC-SHA256\n\(time.compact)\n\(scope)\n\(SHA256Digest.hexadecimal(of: Bytes(canonical.utf8)))"
    var key = Bytes("AWS4\(credentials.secretKey)".utf8)
    for word in [time.compactDate, region, service, "aws4_request", text] {
      key = SHA256Digest.hmac(Bytes(word.utf8), key: key)
    }
    let authorization =
      "AWS4-HMAC-SHA256 Credential=\(credentials.accessKey)/\(scope), SignedHeaders=\(names), "
      + "Signature=\(key.hexadecimalText)"
    return fields.filter { $0.0 != "host" }.map { (name: $0.0, value: $0.1) } + [
      (name: "authorization", value: authorization)
    ]
  }
}
