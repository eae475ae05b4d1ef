import RaftCore
import RaftDigest
import Testing

@testable import RaftBackup

@Suite("Signed requests to object stores")
struct SignatureTests {
  /// A request, and the signature that botocore 1.43 creates for it.
  struct Known: Sendable {
    var request: @Sendable () -> RequestSigner.Request
    var token: String?
    var signature: String
  }

  static let known = [
    Known(
      request: {
        .init(
          "GET", host: "127.0.0.1:9000", path: "/bucket",
          query: [("prefix", "backups/c1"), ("list-type", "2")],
          bodyDigest: SHA256Digest.ofNothing)
      }, signature: "c191168d1f062e337ec127fca019c290a297e0332472ad20806eedd625962cc5"),
    Known(
      request: {
        .init(
          "PUT", host: "127.0.0.1:9000", path: "/bucket/a=b c:d+e/ü",
          bodyDigest: SHA256Digest.hexadecimal(of: Bytes("hello".utf8)))
      }, signature: "b1ddfae264858e0727b50f791f4a42607047260cbc6578a7b15fbe3d881f910d"),
    Known(
      request: {
        .init(
          "POST", host: "bucket.s3.eu-central-1.amazonaws.com", path: "/x/y.snapshot",
          query: [("uploads", "")],
          bodyDigest: SHA256Digest.ofNothing)
      }, token: "TOKEN//abc==", signature: "67e7146b479402446a401c0a2d5b4082b2accd5383ed8ef96f74d2cb348ba424"),
  ]

  @Test("signatures match those of botocore", arguments: known)
  func signatures(_ known: Known) throws {
    let credentials = Credentials(
      accessKey: "AKIDEXAMPLE", secretKey: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY",
      sessionToken: known.token)
    let time = try #require(CalendarTime(compact: "20260131T080000Z"))
    let fields = RequestSigner(credentials: credentials, region: "eu-central-1").fields(
      for: known.request(), at: time)
    let authorization = try #require(fields.first { $0.name == "authorization" }?.value)
    #expect(authorization.hasSuffix("Signature=\(known.signature)"))
    #expect(fields.contains { $0.name == "x-amz-security-token" } == (known.token != nil))
  }

  @Test("credentials hide their secret when printed")
  func secrets() {
    let credentials = Credentials(accessKey: "AKIDEXAMPLE", secretKey: "sesame", sessionToken: "simsim")
    #expect(!"\(credentials)".contains("sesame") && !"\(credentials)".contains("simsim"))
    #expect(!String(reflecting: credentials).contains("sesame"))
  }
}

@Suite("Settings for object stores")
struct StorageSettingsTests {
  private func settings(_ variables: [String: String], _ files: [String: String] = [:]) -> StorageSettings {
    StorageSettings(variable: { variables[$0] }, file: { files[$0] })
  }

  private let files = [
    "/home/x/.aws/credentials": """
    [default]
    aws_access_key_id = A
    aws_secret_access_key=B=

    # a comment
    [backup]
    aws_access_key_id = C
    aws_secret_access_key = D
    aws_session_token = E
    """,
    "/home/x/.aws/config": "[default]\nregion = eu-west-1\n[profile backup]\nregion=eu-north-1\n",
  ]

  @Test("keys come from the environment or, failing that, from the profile")
  func credentials() throws {
    let own = settings(["AWS_ACCESS_KEY_ID": "X", "AWS_SECRET_ACCESS_KEY": "Y", "HOME": "/home/x"], files)
    #expect(try own.storedCredentials() == Credentials(accessKey: "X", secretKey: "Y"))
    let standard = settings(["HOME": "/home/x"], files)
    #expect(try standard.storedCredentials() == Credentials(accessKey: "A", secretKey: "B="))
    #expect(standard.region == "eu-west-1")
    let named = settings(["HOME": "/home/x", "AWS_PROFILE": "backup"], files)
    #expect(try named.storedCredentials() == Credentials(accessKey: "C", secretKey: "D", sessionToken: "E"))
    #expect(named.region == "eu-north-1")
    #expect(try settings([:]).storedCredentials() == nil)
  }

  @Test("incomplete settings are reported by name")
  func faults() {
    #expect(throws: BackupError("AWS_ACCESS_KEY_ID is set, and AWS_SECRET_ACCESS_KEY is not")) {
      try settings(["AWS_ACCESS_KEY_ID": "X"]).storedCredentials()
    }
    #expect(throws: BackupError.self) {
      try settings(["AWS_PROFILE": "other", "HOME": "/home/x"], files).storedCredentials()
    }
  }

  @Test("a URL specifies the server")
  func endpoints() throws {
    let endpoint = try HTTPEndpoint("https://[::1]:9000/store/", of: "X")
    #expect(endpoint.host == "::1" && endpoint.port == 9_000 && endpoint.path == "/store")
    #expect(endpoint.authority == "[::1]:9000")
    #expect(try HTTPEndpoint("http://a.b", of: "X").authority == "a.b")
    for text in ["a.b", "http://", "http://a:b", "http://a:0", "ftp://a", "http://user@a", "http://a?b"] {
      #expect(throws: BackupError("X must be http://HOST:PORT or https://HOST:PORT, without user or query")) {
        try HTTPEndpoint(text, of: "X")
      }
    }
  }
}
