import RaftCore
import RaftSystem

/// The settings that S3 tools share, from the environment and the files in `~/.aws`. They are read again for
/// each run.
package struct S3Settings: Sendable {
  private let variable: @Sendable (String) -> String?
  private let file: @Sendable (String) -> String?

  /// The settings from the process's environment and its user's files.
  package static let ofProcess = S3Settings(
    variable: { name in getenv(name).map { String(cString: $0) } },
    file: text)

  @Sendable static func text(at path: String) -> String? { TextFile.text(at: path, upTo: 1 << 20) }

  /// Creates settings from another source.
  package init(
    variable: @escaping @Sendable (String) -> String?, file: @escaping @Sendable (String) -> String?
  ) {
    (self.variable, self.file) = (variable, file)
  }

  /// An environment variable without surrounding white space, or nil if it is empty. A secret that was made
  /// with `echo` ends with a line break.
  subscript(_ name: String) -> String? {
    variable(name).flatMap { $0.trimmed.isEmpty ? nil : String($0.trimmed) }
  }

  /// Returns the contents of a file without surrounding white space.
  func word(in path: String) -> String? {
    file(expanded(path)).flatMap { $0.split(whereSeparator: \.isWhitespace).first }.map { String($0) }
  }

  private func expanded(_ path: String) -> String {
    guard path.hasPrefix("~/"), let home = self["HOME"] else { return path }
    return home + path.dropFirst()
  }

  // MARK: - Profiles

  /// The name of the chosen profile, or nil if none is chosen.
  private var chosenProfile: String? { self["AWS_PROFILE"] ?? self["AWS_DEFAULT_PROFILE"] }

  var profileName: String { chosenProfile ?? "default" }

  private var configPath: String { expanded(self["AWS_CONFIG_FILE"] ?? "~/.aws/config") }
  private var keysPath: String { expanded(self["AWS_SHARED_CREDENTIALS_FILE"] ?? "~/.aws/credentials") }

  private func profiles(at path: String) -> AWSProfileFile {
    AWSProfileFile(path.hasPrefix("~/") ? "" : file(path) ?? "")
  }

  /// Returns the fields of a profile in the file of credentials, and in the file of settings. Those that lack
  /// the profile are left out.
  func sections(of name: String) -> [[String: String]] {
    let config = profiles(at: configPath)
    return [profiles(at: keysPath)[name], config["profile \(name)"], name == "default" ? config[name] : nil]
      .compactMap { $0 }
  }

  /// Returns a field of the chosen profile.
  private func field(_ name: String) -> String? { sections(of: profileName).compactMap { $0[name] }.first }

  /// Returns the error for a profile that neither file has.
  func missing(profile name: String) -> BackupError {
    BackupError("there is no profile '\(name)' in \(keysPath) or \(configPath), or they cannot be read")
  }

  /// Checks that the files are text, and that the chosen profile exists. Otherwise, backups would silently use
  /// other credentials, or another server.
  func checkProfile() throws(BackupError) {
    for path in [keysPath, configPath]
    where TextFile.size(ofRegularFile: path) != nil && access(path, R_OK) == 0 && file(path) == nil {
      throw BackupError("\(path) is not UTF-8 text of at most 1 MiB; save it as UTF-8")
    }
    if let chosenProfile, sections(of: chosenProfile).isEmpty { throw missing(profile: chosenProfile) }
  }

  /// Whether a switch is on, in the environment as `AWS_NAME` or else in the profile.
  private func isOn(_ name: String) -> Bool {
    (self["AWS_" + name.uppercased()] ?? field("s3." + name) ?? field(name))?.lowercased() == "true"
  }

  // MARK: - Servers

  /// The region of the bucket, if set.
  package var region: String? {
    let region = self["AWS_REGION"] ?? self["AWS_DEFAULT_REGION"] ?? field("region")
    return region == "aws-global" ? nil : region
  }

  /// Returns the server that is set for a service, `s3` or `sts`, or nil if it is Amazon's.
  func ownEndpoint(of service: String) throws(BackupError) -> HTTPEndpoint? {
    guard !isOn("ignore_configured_endpoint_urls") else { return nil }
    for name in ["AWS_ENDPOINT_URL_" + service.uppercased(), "AWS_ENDPOINT_URL"] {
      if let text = self[name] { return try HTTPEndpoint(text, of: name) }
    }
    // Counter-example to going on: the file with the profile's server isn't mounted, and the data goes to Amazon.
    try checkProfile()
    var text = field("\(service).endpoint_url") ?? field("endpoint_url")
    if let name = field("services") {
      guard let services = profiles(at: configPath)["services \(name)"] else {
        throw BackupError("the profile '\(profileName)' names [services \(name)], which \(configPath) lacks")
      }
      text = services["\(service).endpoint_url"] ?? text
    }
    guard let text else { return nil }
    return try HTTPEndpoint(text, of: "the endpoint_url of the profile '\(profileName)'")
  }

  /// The domains of Amazon's partitions, by the start of their regions' names. The second one also has IPv6.
  private static let partitions = [
    ("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
    ("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"), ("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
    ("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"), ("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
    ("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
  ]

  /// Returns the server of a service in a region.
  func endpoint(of service: String, in region: String) throws(BackupError) -> HTTPEndpoint {
    if let own = try ownEndpoint(of: service) { return own }
    guard Self.isLabel(region[...]) else {
      throw BackupError("'\(region.prefix(40))' is not the name of a region, such as eu-central-1")
    }
    let (_, domain, dual) =
      Self.partitions.first { region.hasPrefix($0.0) } ?? ("", "amazonaws.com", "api.aws")
    // The usual STS servers of GovCloud are those for FIPS.
    let isFIPS = isOn("use_fips_endpoint") && !(service == "sts" && region.hasPrefix("us-gov-"))
    let rest =
      !isOn("use_dualstack_endpoint")
      ? "\(region).\(domain)" : service == "s3" ? "dualstack.\(region).\(domain)" : "\(region).\(dual)"
    return HTTPEndpoint(isEncrypted: true, host: "\(service)\(isFIPS ? "-fips" : "").\(rest)")
  }

  /// Returns the server of a bucket, whose host name or path contains the bucket's name.
  func endpoint(ofBucket bucket: String, in region: String) throws(BackupError) -> (
    endpoint: HTTPEndpoint, isInPath: Bool
  ) {
    var endpoint = try endpoint(of: "s3", in: region)
    let style = field("s3.addressing_style")?.lowercased() ?? "auto"
    guard ["auto", "path", "virtual"].contains(style) else {
      throw BackupError("addressing_style is '\(style)'; it must be auto, path or virtual")
    }
    let labels = bucket.split(separator: ".", omittingEmptySubsequences: false)
    // A certificate covers only one label in front of the server's name.
    let fitsHost = labels.allSatisfy(Self.isLabel) && (labels.count == 1 || !endpoint.isEncrypted)
    let isAmazon = try ownEndpoint(of: "s3") == nil
    let isWanted = style == "virtual" || style == "auto" && isAmazon
    guard isWanted, fitsHost, endpoint.address == nil else { return (endpoint, true) }
    endpoint.host = "\(bucket).\(endpoint.host)"
    return (endpoint, false)
  }

  private static func isLabel(_ text: Substring) -> Bool {
    (1...63).contains(text.count) && text.first != "-" && text.last != "-"
      && text.allSatisfy { $0.isASCII && ($0.isLowercase || $0.isNumber || $0 == "-") }
  }

  /// The file with the trusted authorities, unless the system's are used.
  package var authorities: String? { (self["AWS_CA_BUNDLE"] ?? field("ca_bundle")).map(expanded) }

  /// Connects to a server, through the proxy for it if there is one.
  func connect(to endpoint: HTTPEndpoint) throws(BackupError) -> HTTPConnection {
    try HTTPConnection(
      to: endpoint, through: try HTTPProxy(for: endpoint) { self[$0] }, trusting: authorities)
  }
}
