import ArgumentParser
import RaftKVClient
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText
import RaftTransport

/// The options of all commands that query a node.
package struct NodeConnectionOptions: ParsableArguments {
  @Option(
    name: .customLong("ip"),
    help: ArgumentHelp(
      "Any node of the cluster, or several, separated by commas. The first one that can serve is used. "
        + NodeAddressParser.defaultHelp, valueName: "host:port,..."))
  package var givenIP: String?

  package var ip: String {
    NodeAddressParser.list(givenIP ?? NodeAddressParser.standard).joined(separator: ",")
  }

  @Flag(help: "Print the answer as a JSON object.")
  package var json = false

  @Option("How long to wait for an answer; 1 to 86400.", valueName: "seconds", read: QuantityParser.seconds)
  package var patience = 15

  @OptionGroup var login: LoginOptions

  @OptionGroup var security: SecurityOptions

  package init() {}

  package func validate() throws { try NodeAddressParser.validate(givenIP, patience) }

  var addresses: [String] { NodeAddressParser.list(ip) }

  /// Sends a request to the first node that can run it. A change that may have run is never sent again.
  package func ask(_ request: NodeRequest) throws(NodeError) -> NodeReply {
    try send(request) { () throws(NodeError) in
      try NodeRequestClient.ask(
        request, anyOf: addresses, seconds: patience, isRepeatable: request.isRepeatable)
    }
  }

  /// Returns the status of a node that knows the cluster's members. Any other would pass none, or former ones, for all of them.
  func statusOfMember() throws(NodeError) -> (reply: NodeReply, view: NodeStatus) {
    let reply = try ask(.status)
    let view = try NodeStatus(reply, of: ip)
    guard view.isFenced || view.members.isEmpty else { return (reply, view) }
    throw .notInTime(
      "\(view.address) is \(view.isFenced ? "fenced" : "not in a cluster yet"), so it does not know the members; name another "
        + "node in --ip, or see \(TextFormatting.command("raftnode", "status", "--ip", ip))")
  }

  /// Sends a write of one key, which runs once even if a node fails meanwhile.
  func write(_ request: NodeRequest) throws(NodeError) -> NodeReply {
    try send(request) { () throws(NodeError) in
      try ExactlyOnceWrite(addresses: addresses, seconds: patience).send(request)
    }
  }

  private func send(_ request: NodeRequest, by sender: () throws(NodeError) -> NodeReply)
    throws(NodeError) -> NodeReply
  {
    do {
      return try sender()
    } catch {
      guard case .refused(var failure) = error, failure.code == "forbidden",
        let namespace = request.namespace,
        !failure.message.hasSuffix("--role admin")
      else { throw error }
      failure.message += ", in \(nameInRefusal(of: namespace))"
      throw NodeError.refused(failure)
    }
  }

  /// Prints an answer, as JSON or in words.
  func show(_ reply: NodeReply, _ words: @autoclosure () -> String) {
    print(json ? reply.text : words())
  }
}

/// The files that authenticate a command to a cluster with a key.
struct SecurityOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The cluster's key file, which grants all permissions. A user needs only --authority. (default: \(NodeTLSSettings.variable) in the environment)",
      valueName: "file"), completion: .file())
  var key: String?

  @Option(
    help: ArgumentHelp(
      "Instead of a password: a user's certificate, or that of a node. The file may also hold its private key.",
      valueName: "file"),
    completion: .file())
  var certificate: String?

  @Option(
    help: ArgumentHelp("With --certificate: its private key, if that has its own file.", valueName: "file"),
    completion: .file())
  var certificateKey: String?

  @Option(
    help: ArgumentHelp(
      "The certificate authorities that signed the nodes' certificates. Use it alone if you log in as a user.",
      valueName: "file"),
    completion: .file())
  var authority: String?

  func validate() throws {
    do {
      try NodeTLSSettings.use(
        key: key, certificate: certificate, certificateKey: certificateKey, authority: authority)
    } catch {
      throw ValidationError("\(error)")
    }
  }
}

/// The user that a command logs in as.
struct LoginOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The user to log in as. Set the password in \(PasswordInput.variable). (default: \(PasswordInput.userVariable) in the environment)",
      valueName: "name"))
  var user: String?

  func validate() throws {
    guard let user else { return }
    guard getenv(PasswordInput.variable) != nil else {
      throw ValidationError("--user needs a password; set the environment variable \(PasswordInput.variable)")
    }
    // All requests of a command read the login from the environment.
    setenv(PasswordInput.userVariable, user, 1)
  }
}

/// Parses the addresses of nodes, as given to `--ip`.
package enum NodeAddressParser {
  /// The environment variable with the addresses of a cluster, for commands without `--ip`.
  static let variable = "RAFTNODE_ADDRS"

  static let defaultHelp = "(default: \(variable) in the environment, or 127.0.0.1:5000)"

  /// The addresses that a command queries without `--ip`. In a node's container, that is the node.
  static var standard: String {
    Environment.text(of: variable) ?? Environment.text(of: "RAFTNODE_IP") ?? "127.0.0.1:5000"
  }

  /// Returns the addresses in a list, each as nodes write it.
  static func list(_ text: String) -> [String] { ArgumentParsing.list(text).map(member) }

  /// Returns an address as nodes write it. Any other text, such as the id of a member, stays.
  static func member(_ text: String) -> String {
    (try? ArgumentParsing.endpoint(text))?.description ?? TextFile.trimmed(text)
  }

  /// Parses one address.
  ///
  /// - Parameter option: The option that an error names.
  package static func endpoint(_ text: String, of option: String) throws(UsageError) -> Endpoint {
    do { return try ArgumentParsing.endpoint(text) } catch { throw UsageError("\(option): \(error)") }
  }

  /// Parses a list of addresses, which may be empty.
  package static func endpoints(_ text: String, of option: String) throws(UsageError) -> [Endpoint] {
    try ArgumentParsing.list(text).map { address throws(UsageError) in try endpoint(address, of: option) }
  }

  /// Returns the nodes that a command queries, from `--ip` or else from the environment.
  package static func endpoints(_ ip: String?) throws(UsageError) -> [Endpoint] {
    let source = ip != nil ? "--ip" : Environment.text(of: variable) != nil ? variable : "RAFTNODE_IP"
    let endpoints = try endpoints(ip ?? standard, of: source)
    guard !endpoints.isEmpty else {
      throw UsageError("\(source) names no node; write HOST:PORT,HOST:PORT,...")
    }
    return endpoints
  }

  static func validate(_ ip: String?, _ patience: Int) throws(UsageError) {
    _ = try endpoints(ip)
    guard (1...86_400).contains(patience) else {
      throw UsageError("--patience is '\(patience)'; it must be 1 to 86400 seconds")
    }
  }
}

/// A command that queries a node, or inspects the data of one. If it fails, it prints one line to standard
/// error, and its exit status tells which side is at fault.
package protocol OperatorCommand: ParsableCommand {
  func perform() throws
}

extension OperatorCommand {
  package func run() throws {
    // If the reader of the output exits, the command ends like any other.
    signal(SIGPIPE, SIG_DFL)
    WaitNotice.enable()
    do {
      try perform()
    } catch let error as NodeError {
      StandardError.write("raftnode: \(error)")
      throw ArgumentParser.ExitCode(error.status.rawValue)
    } catch let error as KeyValueError {
      StandardError.write("raftnode: \(error.advice)")
      throw ArgumentParser.ExitCode(error.status.rawValue)
    } catch let refusal as StoppedNodeDirectoryError {
      StandardError.write("raftnode: \(refusal)")
      throw ArgumentParser.ExitCode(refusal.status.rawValue)
    } catch let status as ArgumentParser.ExitCode {
      throw status
    } catch {
      StandardError.write("raftnode: \(error)")
      throw ArgumentParser.ExitCode(ExitStatus.usage.rawValue)
    }
  }
}

/// Formats values as a JSON object on one line.
package enum JSONLine {
  package static func text(_ object: [String: any JSONConvertible]) -> String {
    String(decoding: JSONValue(object).text, as: UTF8.self)
  }
}

/// A table with aligned columns.
package struct TextTable {
  package let text: String

  package init(_ head: [String], _ rows: [[String]]) {
    let lines = [head] + rows
    let widths = head.indices.map { column in lines.map { $0[column].count }.max() ?? 0 }
    text = lines.map { line in
      zip(line, widths).map { $0.padded(to: $1) }.joined(separator: "  ")[...].trimmingBlanks
    }.joined(separator: "\n")
  }
}

struct TransferLeadershipCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "transfer", abstract: "Transfer leadership to another member.",
    discussion: "Waits for the new leader, and exits with status 75 if there is none within --patience.")

  @OptionGroup var node: NodeConnectionOptions
  @Argument(
    help: "Address or id of the member. (default: the one with the most complete log)",
    transform: NodeAddressParser.member)
  var member: String?

  func perform() throws {
    let request = NodeRequest("transfer", [("addr", member)])
    let status = try NodeStatus(try node.ask(.status), of: node.ip)
    let reply = try node.ask(request)
    let wanted = member.map { name in status.members.first { "\($0.id)" == name }?.address ?? name }
    guard let words = awaitOutcome(after: status.leaderAddress ?? "", wanted: wanted) else {
      throw NodeError.notInTime(
        "leadership has not moved\(wanted.map { " to \($0)" } ?? "") within \(node.patience) s; see "
          + TextFormatting.command("raftnode", "status", "--ip", node.ip))
    }
    node.show(reply, words)
  }

  /// Returns the words for a finished transfer; nil until the node that was asked for leads, or else another one.
  static func outcome(former: String, leader: String?, wanted: String?) -> String? {
    guard let leader, wanted.map({ $0 == leader }) ?? (leader != former) else { return nil }
    return "\(leader) is the leader now"
  }

  private func awaitOutcome(after former: String, wanted: String?) -> String? {
    let deadline = SystemClock.milliseconds + node.patience * 1_000
    while SystemClock.milliseconds < deadline {
      if let words = Self.outcome(former: former, leader: leader(), wanted: wanted) { return words }
      WaitNotice.pause(milliseconds: 50, for: "the new leader")
    }
    return nil
  }

  /// Returns the address of the leader; nil while it is unknown.
  private func leader() -> String? {
    guard let reply = try? NodeRequestClient.ask(.status, anyOf: node.addresses, seconds: 1) else {
      return nil
    }
    return reply["leader"]?.string
  }
}
