import RaftCore
import RaftDigest
import RaftText
import Testing

@testable import RaftBackup

@Suite("Signed requests to object stores")
struct SignatureTests {
  /// A request, and the signature that botocore 1.43 creates for it.
  struct Known: Sendable {
    var request: @Sendable () -> S3RequestSigner.Request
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
    let credentials = S3Credentials(
      accessKey: "AKIDEXAMPLE", secretKey: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY",
      sessionToken: known.token)
    let time = try #require(CalendarTime(compact: "20260131T080000Z"))
    let fields = S3RequestSigner(credentials: credentials, region: "eu-central-1").fields(
      for: known.request(), at: time)
    let authorization = try #require(fields.first { $0.name == "authorization" }?.value)
    #expect(authorization.hasSuffix("Signature=\(known.signature)"))
    #expect(fields.contains { $0.name == "x-amz-security-token" } == (known.token != nil))
  }

  @Test("credentials hide their secret when printed")
  func secrets() {
    let credentials = S3Credentials(accessKey: "AKIDEXAMPLE", secretKey: "sesame", sessionToken: "simsim")
    #expect(!"\(credentials)".contains("sesame") && !"\(credentials)".contains("simsim"))
    #expect(!String(reflecting: credentials).contains("sesame"))
  }
}
