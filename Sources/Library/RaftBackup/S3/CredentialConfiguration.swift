/// The way to get credentials that the settings describe.
indirect enum CredentialConfiguration: Equatable {
  /// A role to assume.
  struct Role: Equatable {
    var arn: String
    var session: String
    var externalID: String?
  }

  case keys(S3Credentials)
  /// A program that prints them, with its arguments.
  case process([String])
  /// A role for the workload whose token is in a file.
  case webIdentity(Role, tokenFile: String)
  /// A role that other credentials may assume.
  case role(Role, from: CredentialConfiguration)
  /// The service of the container, or else that of the virtual machine.
  case instanceOrContainer
}

extension S3Settings {
  /// Returns the first way to get credentials that is set: keys in the environment, the profile, or a
  /// workload's token.
  ///
  /// - Throws: ``BackupError`` if settings are incomplete or the profile does not exist.
  func origin() throws(BackupError) -> CredentialConfiguration {
    if let keys = try keysOfEnvironment() { return .keys(keys) }
    try checkProfile()
    if let origin = try origin(of: profileName, after: []) { return origin }
    guard let file = self["AWS_WEB_IDENTITY_TOKEN_FILE"] else { return .instanceOrContainer }
    guard let arn = self["AWS_ROLE_ARN"] else {
      throw BackupError("AWS_WEB_IDENTITY_TOKEN_FILE is set, and AWS_ROLE_ARN is not")
    }
    return .webIdentity(
      .init(arn: arn, session: self["AWS_ROLE_SESSION_NAME"] ?? "raftnode"), tokenFile: file)
  }

  private func keysOfEnvironment() throws(BackupError) -> S3Credentials? {
    guard let accessKey = self["AWS_ACCESS_KEY_ID"] else { return nil }
    guard let secretKey = self["AWS_SECRET_ACCESS_KEY"] else {
      throw BackupError("AWS_ACCESS_KEY_ID is set, and AWS_SECRET_ACCESS_KEY is not")
    }
    return S3Credentials(
      accessKey: accessKey, secretKey: secretKey,
      sessionToken: self["AWS_SESSION_TOKEN"] ?? self["AWS_SECURITY_TOKEN"])
  }

  /// Returns the way that a profile describes, or nil if it has none.
  ///
  /// - Parameter visited: The profiles whose roles this one is the source of.
  private func origin(of name: String, after visited: [String]) throws(BackupError)
    -> CredentialConfiguration?
  {
    let sections = sections(of: name)
    let fields = sections.reduce(into: [:]) { $0.merge($1) { first, _ in first } }
    var keys: CredentialConfiguration?
    if let section = sections.first(where: { $0["aws_access_key_id"] != nil }) {
      guard let accessKey = section["aws_access_key_id"], let secretKey = section["aws_secret_access_key"]
      else {
        throw BackupError("the profile '\(name)' has aws_access_key_id, and no aws_secret_access_key")
      }
      let token = section["aws_session_token"] ?? section["aws_security_token"]
      keys = .keys(S3Credentials(accessKey: accessKey, secretKey: secretKey, sessionToken: token))
    }
    // A profile with keys may be the source of its own role.
    if let arn = fields["role_arn"], visited.isEmpty || keys == nil {
      let role = CredentialConfiguration.Role(
        arn: arn, session: fields["role_session_name"] ?? "raftnode", externalID: fields["external_id"])
      if let file = fields["web_identity_token_file"] { return .webIdentity(role, tokenFile: file) }
      if let source = try source(in: fields, of: name, after: visited) { return .role(role, from: source) }
      if let file = self["AWS_WEB_IDENTITY_TOKEN_FILE"] { return .webIdentity(role, tokenFile: file) }
      guard keys != nil else {
        throw BackupError("the profile '\(name)' has role_arn, and no source_profile")
      }
    }
    if let keys { return keys }
    if let command = fields["credential_process"] {
      guard let words = command.shellWords, !words.isEmpty else {
        throw BackupError("the credential_process of the profile '\(name)' has a quote that is not closed")
      }
      return .process(words)
    }
    guard ["sso_session", "sso_start_url", "login_session"].allSatisfy({ fields[$0] == nil }) else {
      throw BackupError(
        "the profile '\(name)' needs a login. Use another one with: "
          + "credential_process = aws configure export-credentials --profile \(name)")
    }
    return nil
  }

  /// Returns the credentials that assume the role of a profile, or nil if it names none.
  private func source(
    in fields: [String: String], of name: String, after visited: [String]
  ) throws(BackupError) -> CredentialConfiguration? {
    guard fields["mfa_serial"] == nil else {
      throw BackupError("the profile '\(name)' has mfa_serial, and a node cannot ask for a code")
    }
    if let source = fields["source_profile"] {
      guard !visited.contains(name) else {
        throw BackupError("the profile '\(name)' is its own source_profile")
      }
      guard !sections(of: source).isEmpty else { throw missing(profile: source) }
      guard let origin = try origin(of: source, after: visited + [name]) else {
        throw BackupError("the source_profile '\(source)' has no credentials")
      }
      return origin
    }
    switch fields["credential_source"]?.lowercased() {
    case nil: return nil
    case "ec2instancemetadata", "ecscontainer": return .instanceOrContainer
    default:
      guard let keys = try keysOfEnvironment() else {
        throw BackupError("the credential_source of the profile '\(name)' has no credentials")
      }
      return .keys(keys)
    }
  }
}
