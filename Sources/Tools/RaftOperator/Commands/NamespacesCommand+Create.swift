import ArgumentParser
import RaftCore
import RaftJSON
import RaftKVMachine
import RaftKVSupport
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

extension NamespacesCommand {
  struct Create: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Create a namespace with its owner, and print how to connect.",
      discussion: """
        The owner sees the namespace as a Redis server of its own. It can change its password, add users, and choose the \
        eviction policy, but it can't raise the limit. Without --password-file, the password is random, and is printed only once.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceArgument
    @Option(
      help: ArgumentHelp(
        "The limit on its data, which also reserves that room. (default: none)", valueName: "size"))
    var maxmemory: String?
    @Option(
      help: ArgumentHelp("What to evict at the limit. (default: the cluster's policy)", valueName: "policy"))
    var maxmemoryPolicy: String?
    @Option(help: ArgumentHelp("The name of the owner. (default: that of the namespace)", valueName: "name"))
    var owner: String?
    @Option(
      help: ArgumentHelp(
        "A file whose first line is the owner's password; - for standard input.", valueName: "file"),
      completion: .file(), transform: ArgumentParsing.path)
    var passwordFile: String?
    @Flag(help: "Set the limit even if all limits then exceed the capacity, and reserve nothing.")
    var force = false

    private var ownerName: String { owner ?? scope.name }

    func validate() throws {
      _ = try settings()
      guard User.isName(Bytes(ownerName.utf8)), ownerName != "default" else {
        throw ValidationError(
          "the owner can't be called '\(ownerName)'; add --owner with another name, of 1 to 256 bytes without spaces"
        )
      }
    }

    private var option: NamespaceOption {
      var option = NamespaceOption()
      option.namespace = scope.name
      return option
    }

    private func settings() throws -> [(ClusterSetting, String?)] {
      let given: [(ClusterSetting, String?)] = [(.dataLimit, maxmemory), (.evictionPolicy, maxmemoryPolicy)]
      return try given.compactMap { setting, text in
        try text.map { (setting, setting.text(of: try option.change(of: setting.name, to: $0).number)) }
      }
    }

    func perform() throws {
      try node.checkIsUnambiguous(scope.namespace)
      let given = try passwordFile.map(password(in:))
      let addresses = try node.statusOfMember().view.members.map { $0.clientAddress ?? $0.address }
      try checkIsNew()
      // The limit comes first, so that no owner is ever without it. If the second step fails, the command can run again.
      let settings = try settings()
      if !settings.isEmpty { _ = try option.write(settings, isForced: force, to: node) }
      let password = given ?? PasswordHashing.random(24).hexadecimalText
      let rules = ["reset", "on", ">" + password] + RolePreset.owner.rules(in: [scope.name])
      _ = try node.ask(UserCommand.change(ownerName, rules))
      show(password: given == nil ? password : nil, at: addresses)
    }

    private func password(in path: String) throws -> String {
      let line = PasswordInput.firstLine(of: try WholeFileReader.text(at: path))
      guard !line.isEmpty else { throw NodeError.senseless("the first line of \(path) has no password") }
      return try PasswordInput.whole(line, of: ownerName)
    }

    /// Refuses to hand out another team's data or login, and to create an owner whose keys everybody could read.
    private func checkIsNew() throws {
      let users = try UserCommand.usersIfPermitted(at: node)
      guard users?.contains(where: { $0.name.utf8.elementsEqual(ownerName.utf8) }) == false else {
        throw NodeError.senseless(
          "there is a user \(ownerName) already, or this login may not list users; nothing was changed. See --owner"
        )
      }
      let isOpen = users?.allSatisfy { $0.name == "default" && $0.isOn && !$0.needsPassword } == true
      guard !isOpen else {
        throw NodeError.senseless(
          "the cluster has no admin, so every client could read the namespace. First run raftnode user add root --role admin, "
            + "and set RAFTNODE_USER and \(PasswordInput.variable). Nothing was changed")
      }
      guard try scope.contents(at: node).isEmpty else {
        throw NodeError.senseless(
          "the \(scope.title) has keys, users or functions already; nothing was changed. To give it an owner: "
            + TextFormatting.command(
              "raftnode", "user", "add", ownerName, "--role", "owner", "--namespace", scope.name))
      }
    }

    private func show(password: String?, at addresses: [String]) {
      let (isEncrypted, first) = (NodeTLSSettings.context != nil, addresses.first ?? node.ip)
      let user = ownerName.utf8.map { byte -> String in
        let isPlain = (byte | 0x20) &- 0x61 < 26 || byte &- 0x30 < 10 || "-._".utf8.contains(byte)
        return isPlain ? String(UnicodeScalar(byte)) : "%" + [byte].hexadecimalText.uppercased()
      }.joined()
      let url = "\(isEncrypted ? "rediss" : "redis")://\(user):\(password ?? "PASSWORD")@\(first)/0"
      let page = "\(isEncrypted ? "https" : "http")://\(first)/"
      guard !node.json else {
        return print(
          JSONLine.text([
            "namespace": scope.name, "user": ownerName, "password": password.json, "url": url,
            "nodes": addresses.json, "console": page,
          ]))
      }
      let variables =
        [
          ("RAFTNODE_ADDRS", addresses.joined(separator: ",")), ("RAFTNODE_USER", ownerName),
          (PasswordInput.variable, password ?? "PASSWORD"),
        ] + (isEncrypted ? [("RAFTNODE_AUTHORITY", "ca.pem")] : [])
      var lines = [
        "the \(scope.title) is ready, \(maxmemory.map { "with a limit of \($0)" } ?? "without a limit"), and with the owner \(ownerName)",
        "password: \(password.map { "\($0) (it is not shown again)" } ?? "as given")",
        "Redis:    \(url)",
        "failover: the Sentinel or Cluster mode of your library, with \(addresses.joined(separator: ", "))",
        "console:  \(page)",
        "shell:    export " + variables.map { "\($0)=\(TextFormatting.command($1))" }.joined(separator: " "),
      ]
      if isEncrypted { lines.append("TLS:      hand over ca.pem too, which raftnode key authority prints") }
      print(lines.joined(separator: "\n"))
    }
  }
}
