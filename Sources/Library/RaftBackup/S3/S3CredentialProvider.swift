import RaftCore
import RaftDigest
import RaftJSON
import RaftSystem
import RaftText

/// Finds the credentials for requests, and renews temporary ones before they expire.
///
/// Session tokens can expire in the middle of a long upload, so each request asks for its credentials.
final class S3CredentialProvider {
  private let settings: S3Settings
  private var current: S3Credentials?
  /// The remaining lifetime at which temporary credentials are renewed, in seconds.
  private static let renewalSeconds: UInt64 = 300
  /// The earliest time for the next attempt after a failed renewal, in seconds since 1970.
  private var nextTry: UInt64 = 0
  private static let retrySeconds: UInt64 = 30

  init(_ settings: S3Settings) { self.settings = settings }

  /// Returns credentials that are currently valid.
  ///
  /// - Parameter now: Seconds since 1970.
  func credentials(at now: UInt64) throws(BackupError) -> S3Credentials {
    if let current, current.isGood(at: now + Self.renewalSeconds) || now < nextTry && current.isGood(at: now)
    {
      return current
    }
    do throws(BackupError) {
      let found = try find(try settings.origin())
      let texts = [found.accessKey, found.sessionToken ?? ""]
      guard texts.allSatisfy({ $0.utf8.allSatisfy { $0 >= 0x20 && $0 < 0x7F } }) else {
        throw BackupError("the access key or the session token contains a line break, or is not ASCII")
      }
      current = found
      return found
    } catch {
      // If the service is down for a minute, an upload that takes hours continues. Its parts do not each wait
      // for the service, either.
      guard let current, current.isGood(at: now) else { throw error }
      nextTry = now + Self.retrySeconds
      return current
    }
  }

  /// Discards the credentials, because the server no longer accepts them.
  func forget() { current = nil }

  private func find(_ origin: CredentialConfiguration) throws(BackupError) -> S3Credentials {
    switch origin {
    case .keys(let keys): return keys
    case .process(let words):
      return try Self.credentials(
        try CredentialProcess.output(of: words), of: "the credential_process \(words[0])")
    case .webIdentity(let role, let file):
      guard let token = settings.word(in: file) else {
        throw BackupError("the web identity token in \(file) is empty, or cannot be read")
      }
      return try assume(role, "AssumeRoleWithWebIdentity", [("WebIdentityToken", token)], as: nil)
    case .role(let role, let source):
      let fields = role.externalID.map { [("ExternalId", $0)] } ?? []
      return try assume(role, "AssumeRole", fields, as: try find(source))
    case .instanceOrContainer:
      if let container = try ofContainer() { return container }
      if settings["AWS_EC2_METADATA_DISABLED"]?.lowercased() != "true", let machine = try ofMachine() {
        return machine
      }
      throw BackupError(
        "there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, in the environment "
          + "of this process, or give its machine a role")
    }
  }

  // MARK: - Credentials from a service

  /// Asks STS for the credentials of a role, in exchange for a token or a signature.
  private func assume(
    _ role: CredentialConfiguration.Role, _ action: String, _ proof: [(String, String)],
    as caller: S3Credentials?
  ) throws(BackupError) -> S3Credentials {
    let region = settings.region ?? "us-east-1"
    let endpoint = try settings.endpoint(of: "sts", in: region)
    let values = [
      ("Action", action), ("Version", "2011-06-15"), ("RoleArn", role.arn), ("RoleSessionName", role.session),
    ]
    let form = (values + proof).map { "\($0.0)=\(S3RequestSigner.Request.encoded($0.1))" }.joined(
      separator: "&")
    var fields = [("content-type", "application/x-www-form-urlencoded")]
    if let caller {
      let request = S3RequestSigner.Request(
        "POST", host: endpoint.authority, path: endpoint.path + "/",
        bodyDigest: SHA256Digest.hexadecimal(of: Bytes(form.utf8)))
      let signer = S3RequestSigner(credentials: caller, region: region, service: "sts")
      fields += signer.fields(for: request, at: .now).map { ($0.name, $0.value) }
    }
    let xml = S3ResponseXML(
      try ask(endpoint, "POST", endpoint.path + "/", fields, form, on: try settings.connect(to: endpoint)))
    func text(_ name: String) -> String? { xml[action + "Result", "Credentials", name] }
    guard let accessKey = text("AccessKeyId"), let secretKey = text("SecretAccessKey") else {
      throw BackupError("\(endpoint) returned no credentials for the role \(role.arn)")
    }
    return S3Credentials(
      accessKey: accessKey, secretKey: secretKey, sessionToken: text("SessionToken"),
      expiry: text("Expiration").flatMap { CalendarTime(spelled: $0)?.seconds })
  }

  private func ofContainer() throws(BackupError) -> S3Credentials? {
    let text: String
    if let path = settings["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] {
      text = "http://169.254.170.2" + path
    } else if let full = settings["AWS_CONTAINER_CREDENTIALS_FULL_URI"] {
      text = full
    } else {
      return nil
    }
    let (endpoint, target) = try HTTPEndpoint.resource(text, of: "AWS_CONTAINER_CREDENTIALS_FULL_URI")
    let token =
      settings["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"].flatMap { settings.word(in: $0) }
      ?? settings["AWS_CONTAINER_AUTHORIZATION_TOKEN"]
    let answer = try ask(endpoint, "GET", target, token.map { [("authorization", $0)] } ?? [])
    return try Self.credentials(answer, of: "\(endpoint)")
  }

  /// Asks the metadata service of an Amazon virtual machine, using version 2 of its protocol. Returns nil if
  /// there is no such service.
  private func ofMachine() throws(BackupError) -> S3Credentials? {
    let endpoint = try HTTPEndpoint(
      settings["AWS_EC2_METADATA_SERVICE_ENDPOINT"] ?? "http://169.254.169.254",
      of: "AWS_EC2_METADATA_SERVICE_ENDPOINT")
    let token: Bytes
    do throws(BackupError) {
      token = try ask(endpoint, "PUT", "/latest/api/token", [("x-aws-ec2-metadata-token-ttl-seconds", "300")])
    } catch {
      // If there is a status code, the service exists but is busy.
      if error.isPassing, !error.code.isEmpty { throw error }
      guard error.isSilence else { return nil }
      // By default, the service's response has a hop limit of 1, which is too low to reach a container.
      throw BackupError(
        "there are no credentials, and the metadata service of this machine does not answer. In a container, set "
          + "the hop limit of the machine's metadata options to 2, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
      )
    }
    let field = [("x-aws-ec2-metadata-token", String(decoding: token, as: UTF8.self))]
    let path = "/latest/meta-data/iam/security-credentials/"
    let role: String
    do throws(BackupError) {
      role = String(decoding: try ask(endpoint, "GET", path, field), as: UTF8.self)
    } catch {
      // The machine has no role.
      guard error.code == "404" else { throw error }
      return nil
    }
    guard let name = role.split(whereSeparator: \.isNewline).first else { return nil }
    return try Self.credentials(try ask(endpoint, "GET", path + name, field), of: "\(endpoint)")
  }

  static func credentials(_ answer: Bytes, of source: String) throws(BackupError) -> S3Credentials {
    // A program may print more after the object.
    let document = JSONDocument(answer, followedBy: { _ in true })
    func text(_ name: StaticString) -> String? { document?[name]?.string.flatMap { $0.isEmpty ? nil : $0 } }
    guard let accessKey = text("AccessKeyId"), let secretKey = text("SecretAccessKey") else {
      let reason = [text("Code"), text("Message")].compactMap { $0 }.joined(separator: ": ")
      throw BackupError("\(source) gives no credentials" + (reason.isEmpty ? "" : ": \(reason.prefix(200))"))
    }
    return S3Credentials(
      accessKey: accessKey, secretKey: secretKey, sessionToken: text("Token") ?? text("SessionToken"),
      expiry: text("Expiration").flatMap { CalendarTime(spelled: $0)?.seconds })
  }

  private func ask(
    _ endpoint: HTTPEndpoint, _ method: String, _ path: String, _ fields: [(String, String)],
    _ body: String = "", on given: HTTPConnection? = nil
  ) throws(BackupError) -> Bytes {
    // The services of a machine or container are either nearby or missing, so the timeouts are short. A proxy
    // would reach those of its own machine.
    let connection =
      if let given { given } else {
        try HTTPConnection(
          to: endpoint, trusting: settings.authorities,
          endpoint.isEncrypted ? .init() : .init(connecting: 1, silence: 5))
      }
    var answer: Bytes = []
    let result = try Bytes(body.utf8).withRawBytes { body throws(BackupError) in
      try connection.exchange(method, path, fields, body) { _, bytes throws(BackupError) in
        answer += bytes
        guard answer.count <= 1 << 20 else { throw BackupError("the response from \(endpoint) is too long") }
      }
    }
    guard result.status == 200 else {
      let xml = S3ResponseXML(answer)
      let reason = [xml["Error", "Code"], xml["Error", "Message"]].compactMap { $0 }.joined(separator: ": ")
      throw BackupError(
        "\(endpoint) gives no credentials: status \(result.status) \(reason.prefix(200))",
        isPassing: result.status >= 500 || result.status == 429, code: "\(result.status)",
        status: result.status)
    }
    return answer
  }
}

extension S3Credentials {
  fileprivate func isGood(at time: UInt64) -> Bool { expiry.map { $0 > time } ?? true }
}

extension BackupError {
  /// Whether the server exists but did not respond.
  fileprivate var isSilence: Bool { description.hasSuffix("it does not answer") }
}
