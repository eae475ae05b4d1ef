import ArgumentParser
import RaftCore
import RaftJSON
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

/// Shows and changes the users of the cluster.
struct UserCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "user", abstract: "Show and change the users of the cluster.",
    discussion: """
      A client without a login is the user default, and is served only from nearby, or from the networks of --trust. Redis clients \
      can change users in more detail with ACL SETUSER.
      """,
    subcommands: [List.self, Add.self, Password.self, Remove.self], defaultSubcommand: List.self)

  struct List: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "List all users with their rules.")

    @OptionGroup var node: NodeConnectionOptions

    func perform() throws {
      let reply = try node.ask(UserCommand.listRequest)
      let rows = try UserRow.list(of: reply, from: node.ip).map { user in
        [user.name, user.isOn ? "on" : "off", user.needsPassword ? "yes" : "no", user.rules]
          .map { $0.escapingControls { $0.escaped(asASCII: true) } }
      }
      node.show(reply, TextTable(["USER", "STATE", "PASSWORD", "RULES"], rows).text)
    }
  }

  struct Add: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Add a user, or change the role and password of one.",
      discussion: """
        Asks for the password, or reads it from standard input. read: read keys. write: read and change keys. owner: use the \
        namespace of --namespace as a Redis server of its own, with private channels, functions and scripts. monitor: see how \
        the cluster is doing. admin: do everything, and manage members, users and copies of the data. An existing user keeps its \
        namespaces, unless it gets --namespace or the role admin. If the role would lift one of its other restrictions, nothing \
        changes.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var account: UserRoleArguments
    @Flag(help: "Treat an existing user like a new one, even if it gains namespaces or loses restrictions.")
    var replace = false

    func perform() throws {
      try node.checkIsUnambiguous(account.namespace)
      let name = account.name
      let password = try PasswordInput.read(for: name)
      let owned = try node.ownedNamespace()
      // This comes first, because the change can end the client's right to list users: the first admin does, and
      // so does its own new role or password. Asking afterwards would lose the warning, and log a denial.
      let users = try presentUsers()
      // Removing `default` only switches it off.
      let current = users.first { $0.name.utf8.elementsEqual(name.utf8) && ($0.isOn || name != "default") }
      var change = RoleChange(replacingWith: account)
      if let owned {
        change = try RoleChange(of: replace ? nil : current, to: account, byOwnerOf: owned)
      } else if let current, !replace {
        change = try RoleChange(of: current, to: account)
      }
      let reply = try node.ask(UserCommand.change(name, ["reset", "on", ">" + password] + change.rules))
      let place =
        change.namespaces.map { " in \($0.isEmpty ? "no namespace" : TextFormatting.list($0))" } ?? ""
      node.show(reply, "\(name) can log in, with the role \(account.role.rawValue)\(place)")
      let wasOpen = users.contains { $0.name == "default" && $0.isOn && !$0.needsPassword }
      guard wasOpen, name != "default" else { return }
      StandardError.write(
        "raftnode: local and trusted clients can still use data without a password, as the user default; to prevent that "
          + "once there is an admin, log in with --user and \(PasswordInput.variable), and run: raftnode user remove default"
      )
    }

    private func presentUsers() throws(NodeError) -> [UserRow] {
      if let users = try UserCommand.usersIfPermitted(at: node) { return users }
      guard !replace else { return [] }
      throw .senseless(
        "this login may not list users, so it can't see whether \(account.name) exists. To add it regardless, add --replace"
      )
    }
  }

  struct Password: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Change the password of a user, and nothing else.",
      discussion: """
        Asks for the password, or reads it from standard input. It replaces all passwords of the user. Connections that have \
        logged in stay logged in.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The name.") var name: String

    func perform() throws {
      // The change would create a user with a mistyped name.
      let users = try UserRow.list(of: node.ask(UserCommand.listRequest), from: node.ip)
      guard let user = users.first(where: { $0.name.utf8.elementsEqual(name.utf8) }) else {
        throw NodeError.senseless("there is no user \(name); see raftnode user list")
      }
      // A password would lift the limits of anonymous clients, and leave its full rules.
      guard user.needsPassword || name != "default" else {
        throw NodeError.senseless(
          "default has no password, and with one it could become an admin. Choose its role: raftnode user add default --role ROLE"
        )
      }
      let password = try PasswordInput.read(for: name)
      let reply = try node.ask(UserCommand.change(name, ["resetpass", ">" + password]))
      node.show(reply, "\(name) has a new password\(user.isOn ? "" : ", but is switched off")")
    }
  }

  struct Remove: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Remove a user. Open connections of the user lose all access.",
      discussion: "The user default is switched off instead. From then on, all clients have to log in.")

    @OptionGroup var node: NodeConnectionOptions
    @Argument(help: "The name.") var name: String

    func perform() throws {
      guard name == "default" else {
        let reply = try node.ask(NodeRequest("user", [("action", "remove"), ("user", name)]))
        return node.show(reply, "\(name) was removed")
      }
      node.show(try node.ask(UserCommand.change(name, ["off"])), "default is off: all clients have to log in")
    }
  }

  fileprivate static var listRequest: NodeRequest { NodeRequest("user", [("action", "list")]) }

  /// Returns nil for a login that may change users, but not list them.
  static func usersIfPermitted(at node: NodeConnectionOptions) throws(NodeError) -> [UserRow]? {
    do {
      return try UserRow.list(of: node.ask(listRequest), from: node.ip)
    } catch {
      guard case .refused(let failure) = error, failure.code == "bad_user" else { throw error }
      return nil
    }
  }

  static func change(_ name: String, _ rules: [String]) -> NodeRequest {
    var request = NodeRequest("user", [("action", "set"), ("user", name)])
    request.add("rules", rules)
    return request
  }
}

/// A user, as a node reports it.
struct UserRow {
  let name: String
  let isOn: Bool
  let needsPassword: Bool
  let rules: String

  static func list(of reply: NodeReply, from address: String) throws(NodeError) -> [UserRow] {
    guard let users = reply.fields["data"]?.objects else { throw .unreadable(address) }
    return users.map { user in
      UserRow(
        name: user["user"]?.string ?? "", isOn: user["on"]?.bool ?? false,
        needsPassword: user["needs_password"]?.bool ?? true, rules: user["rules"]?.string ?? "")
    }
  }
}

/// The passwords of operators. They aren't arguments, because every user of the machine can see those.
package enum PasswordInput {
  /// The environment variable with the password of `--user`.
  package static let variable = "RAFTNODE_PASSWORD"
  /// The environment variable with the name of the user.
  static let userVariable = "RAFTNODE_USER"

  /// The user and password from the environment; nil without a password.
  package static var login: (user: String, password: String)? {
    Environment.value(of: variable).map {
      (
        Environment.text(of: userVariable) ?? "default",
        firstLine(of: TextFile.text(of: Bytes($0.utf8)) ?? $0)
      )
    }
  }

  /// Returns the password in a file or variable, without what an editor has added. Blanks belong to it.
  package static func firstLine(of text: String) -> String { String(TextFile.lines(of: text).first ?? "") }

  /// Asks twice for a new password on a terminal, or else reads the first line of standard input.
  static func read(for name: String) throws(NodeError) -> String {
    guard isatty(STDIN_FILENO) == 1 else {
      var bytes = Bytes()
      while bytes.count < 1 << 20, bytes.last != 0x0A, let byte = UInt8(exactly: getchar()) {
        bytes.append(byte)
      }
      guard let line = TextFile.text(of: bytes).map(firstLine) else { throw notText }
      guard !line.isEmpty else {
        throw .senseless("standard input has no password for \(name)")
      }
      return try whole(line, of: name)
    }
    let password = ask("Password for \(name): ")
    guard !password.isEmpty, password == ask("Repeat the password: ") else {
      throw .senseless("the password is empty, or the two entries differ")
    }
    return try whole(password, of: name)
  }

  /// Refuses a password whose bytes weren't all text. The user would get another one than its clients send.
  static func whole(_ password: String, of name: String) throws(NodeError) -> String {
    guard !password.unicodeScalars.contains("\u{FFFD}") else { throw notText }
    if let warning = warning(of: password, called: "the password of \(name)") {
      StandardError.write("raftnode: warning: \(warning)")
    }
    return password
  }

  /// Names a blank at either end of a password; nil if there is none. Nobody sees it in a file, and a shell's `read` drops it.
  package static func warning(of password: String, called subject: String) -> String? {
    let ends = [("ends", password.unicodeScalars.last), ("begins", password.unicodeScalars.first)]
    for case (let verb, let scalar?) in ends
    where scalar.properties.isWhitespace || [.control, .format].contains(scalar.properties.generalCategory) {
      let digits = String(scalar.value, radix: 16, uppercase: true)
      let code = String(repeating: "0", count: max(4 - digits.count, 0)) + digits
      let what = scalar == " " ? "a space" : scalar == "\t" ? "a tab" : "the invisible character U+\(code)"
      return "\(subject) \(verb) with \(what), which counts as a part of it"
    }
    return nil
  }

  /// The words to add to the error of a wrong password.
  package static var loginAdvice: String {
    guard let login else { return "" }
    let ofName =
      login.user.contains(":") ? "the colon and what follows it count as a part of the user's name" : nil
    return (warning(of: login.password, called: "the password in \(variable)") ?? ofName).map { "; \($0)" }
      ?? ""
  }

  private static var notText: NodeError {
    .senseless("the password is not valid UTF-8; nothing was changed. For any bytes, use ACL SETUSER")
  }

  private static func ask(_ prompt: String) -> String { getpass(prompt).map { String(cString: $0) } ?? "" }
}
