import RaftCore
import RaftSystem

/// Finds the credentials for requests, and renews temporary ones before they expire.
///
/// Session tokens can expire in the middle of a long upload, so each request asks for its credentials.
final class CredentialSource {
  private let settings: StorageSettings
  private var current: Credentials?
  /// The remaining lifetime at which temporary credentials are renewed, in seconds.
  private static let renewalSeconds: UInt64 = 300
  /// The earliest time for the next attempt after a failed renewal, in seconds since 1970.
  private var nextTry: UInt64 = 0
  private static let retrySeconds: UInt64 = 30

  init(_ settings: StorageSettings) { self.settings = settings }

  /// Returns credentials that are currently valid.
  ///
  /// - Parameter now: Seconds since 1970.
  func credentials(at now: UInt64) throws(BackupError) -> Credentials {
    if let current, current.isGood(at: now + Self.renewalSeconds) || now < nextTry && current.isGood(at: now)
    {
      return current
    }
    do throws(BackupError) {
      let found = try find()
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

  private func find() throws(BackupError) -> Credentials {
    if let stored = try settings.storedCredentials() { return stored }
    if let file = settings["AWS_WEB_IDENTITY_TOKEN_FILE"] { return try exchange(tokenIn: file) }
    if let container = try ofContainer() { return container }
    if settings["AWS_EC2_METADATA_DISABLED"]?.lowercased() != "true", let machine = try ofMachine() {
      return machine
    }
    throw BackupError(
      "there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, in the environment "
        + "of this process, or give its machine a role")
  }

  // MARK: - Credentials from a service

  /// Exchanges a workload's token for credentials.
  private func exchange(tokenIn file: String) throws(BackupError) -> Credentials {
    guard let token = settings.word(in: file), let role = settings["AWS_ROLE_ARN"] else {
      throw BackupError("AWS_WEB_IDENTITY_TOKEN_FILE needs a readable file, and AWS_ROLE_ARN")
    }
    var endpoint = HTTPEndpoint(
      isEncrypted: true, host: "sts.\(settings.region ?? "us-east-1").amazonaws.com")
    if let text = settings["AWS_ENDPOINT_URL_STS"] {
      endpoint = try HTTPEndpoint(text, of: "AWS_ENDPOINT_URL_STS")
    }
    let fields = [
      ("Action", "AssumeRoleWithWebIdentity"), ("Version", "2011-06-15"), ("RoleArn", role),
      ("RoleSessionName", settings["AWS_ROLE_SESSION_NAME"] ?? "raftnode"), ("WebIdentityToken", token),
    ]
    let form = fields.map { "\($0.0)=\(RequestSigner.Request.encoded($0.1))" }.joined(separator: "&")
    let answer = try ask(
      endpoint, "POST", endpoint.path + "/", [("content-type", "application/x-www-form-urlencoded")], form)
    let path = ["AssumeRoleWithWebIdentityResult", "Credentials"]
    let xml = XMLText(answer)
    guard let accessKey = xml[path[0], path[1], "AccessKeyId"],
      let secretKey = xml[path[0], path[1], "SecretAccessKey"]
    else { throw BackupError("\(endpoint) gives no keys for the role \(role)") }
    return Credentials(
      accessKey: accessKey, secretKey: secretKey, sessionToken: xml[path[0], path[1], "SessionToken"],
      expiry: xml[path[0], path[1], "Expiration"].flatMap { CalendarTime(spelled: $0)?.seconds })
  }

  private func ofContainer() throws(BackupError) -> Credentials? {
    let text: String
    if let path = settings["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] {
      text = "http://169.254.170.2" + path
    } else if let full = settings["AWS_CONTAINER_CREDENTIALS_FULL_URI"] {
      text = full
    } else {
      return nil
    }
    let endpoint = try HTTPEndpoint(text, of: "AWS_CONTAINER_CREDENTIALS_FULL_URI")
    let token =
      settings["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"].flatMap { settings.word(in: $0) }
      ?? settings["AWS_CONTAINER_AUTHORIZATION_TOKEN"]
    let answer = try ask(endpoint, "GET", endpoint.path, token.map { [("authorization", $0)] } ?? [])
    return try Self.credentials(answer, of: "\(endpoint)")
  }

  /// Asks the metadata service of an Amazon virtual machine, using version 2 of its protocol. Returns nil if
  /// there is no such service.
  private func ofMachine() throws(BackupError) -> Credentials? {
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

  private static func credentials(_ answer: Bytes, of source: String) throws(BackupError) -> Credentials {
    let fields = FlatJSON(answer)
    guard let accessKey = fields["AccessKeyId"], let secretKey = fields["SecretAccessKey"] else {
      let reason = [fields["Code"], fields["Message"]].compactMap { $0 }.joined(separator: ": ")
      throw BackupError("\(source) gives no credentials" + (reason.isEmpty ? "" : ": \(reason.prefix(200))"))
    }
    return Credentials(
      accessKey: accessKey, secretKey: secretKey, sessionToken: fields["Token"],
      expiry: fields["Expiration"].flatMap { CalendarTime(spelled: $0)?.seconds })
  }

  private func ask(
    _ endpoint: HTTPEndpoint, _ method: String, _ path: String, _ fields: [(String, String)],
    _ body: String = ""
  ) throws(BackupError) -> Bytes {
    // The services of a machine or container are either nearby or missing, so the timeouts are short.
    let connection = try HTTPConnection(
      to: endpoint, trusting: settings.authorities,
      endpoint.isEncrypted ? .init() : .init(connecting: 1, silence: 5))
    let lines = fields + [("host", endpoint.authority), ("content-length", "\(body.utf8.count)")]
    let head = "\(method) \(path) HTTP/1.1\r\n" + lines.map { "\($0.0): \($0.1)\r\n" }.joined() + "\r\n"
    var answer: Bytes = []
    let result = try Bytes(body.utf8).withRawBytes { body throws(BackupError) in
      try connection.exchange(Bytes(head.utf8), body, isHeadRequest: false) { _, bytes throws(BackupError) in
        answer += bytes
        guard answer.count <= 1 << 20 else { throw BackupError("the answer of \(endpoint) does not end") }
      }
    }
    guard result.status == 200 else {
      let xml = XMLText(answer)
      let reason = [xml["Error", "Code"], xml["Error", "Message"]].compactMap { $0 }.joined(separator: ": ")
      throw BackupError(
        "\(endpoint) gives no credentials: status \(result.status) \(reason.prefix(200))",
        isPassing: result.status >= 500 || result.status == 429, code: "\(result.status)")
    }
    return answer
  }
}

extension Credentials {
  fileprivate func isGood(at time: UInt64) -> Bool { expiry.map { $0 > time } ?? true }
}

extension BackupError {
  /// Whether the server exists but did not respond.
  fileprivate var isSilence: Bool { description.hasSuffix("it does not answer") }
}

extension CalendarTime {
  /// Parses a time such as `2026-01-31T08:00:00Z`, with or without fractional seconds.
  init?(spelled text: String) {
    let plain = text.prefix { $0 != "." && $0 != "Z" }.filter { $0 != "-" && $0 != ":" }
    self.init(compact: plain + "Z")
  }
}

/// The strings of a JSON object that contains no other objects.
struct FlatJSON {
  private var strings: [String] = []

  init(_ text: Bytes) {
    var string: Bytes?
    var isEscaped = false
    for byte in text {
      guard let current = string else {
        if byte == UInt8(ascii: "\"") { string = [] }
        continue
      }
      if isEscaped {
        // The only escape needed in keys and dates is that of the slash.
        string = current + [byte]
        isEscaped = false
      } else if byte == UInt8(ascii: "\\") {
        isEscaped = true
      } else if byte == UInt8(ascii: "\"") {
        strings.append(String(decoding: current, as: UTF8.self))
        string = nil
      } else {
        string = current + [byte]
      }
    }
  }

  /// The string for a name, or nil if there is none.
  subscript(_ name: String) -> String? {
    guard let place = strings.firstIndex(of: name), place + 1 < strings.count else { return nil }
    return strings[place + 1]
  }
}
