import ArgumentParser
import RaftCore
import RaftJSON
import RaftKVMachine
import RaftKVSupport
import RaftProcess
import RaftServer
import RaftSystem
import RaftText

// The subcommands that concern a single namespace.

extension NamespacesCommand {
  struct NamespaceArgument: ParsableArguments {
    @Argument(help: "The namespace, or the number of a database.") var namespace: String

    func validate() throws {
      guard NamespaceName.isValid(namespace) else {
        throw ValidationError("a namespace \(NamespaceName.requirement)")
      }
    }

    /// The name as nodes store it.
    var name: String { namespace == "0" ? "default" : namespace }
    var title: String { "namespace \(Bytes(name.utf8).legibleWord)" }

    func contents(at node: NodeConnectionOptions) throws -> NamespaceContents {
      try NamespaceContents(node.ask(.namespace("show", name)), from: node.ip)
    }

    /// Returns the settings that the namespace has instead of the cluster's.
    func settings(at node: NodeConnectionOptions) throws -> [(setting: ClusterSetting, text: String)] {
      try node.ask(NodeRequest("config", [("namespace", name)])).ownSettings
    }
  }

  private static func json(
    _ contents: NamespaceContents, _ settings: [(setting: ClusterSetting, text: String)], of name: String
  ) -> String {
    let own = JSONValue.object(settings.map { JSONValue.Member($0.setting.name, $0.text.json) })
    let members = (contents.json.members ?? []) + [JSONValue.Member("settings", own)]
    return String(decoding: JSONValue.object([.init("namespace", name.json)] + members).text, as: UTF8.self)
  }

  private static func text(
    _ contents: NamespaceContents, _ settings: [(setting: ClusterSetting, text: String)]
  )
    -> String
  {
    let libraries = contents.libraries.map {
      "\($0.name.legibleWord) (\(TextFormatting.count($0.functions.count, "function")))"
    }
    let lists = [
      ("users", contents.users.map(\.legibleWord)),
      ("settings", settings.map { "\($0.setting.name) \(ConfigCommand.words($0.text, of: $0.setting))" }),
      ("libraries", libraries),
    ]
    let lines = lists.map { "\($0): \($1.isEmpty ? "none" : $1.joined(separator: ", "))" }
    return (["keys: \(contents.keys)"] + lines).joined(separator: "\n")
  }

  struct Show: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Show the number of keys, the users, the settings and the libraries of a namespace.",
      discussion:
        "The users are those who may use no other namespace. With --json, the libraries have their code.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceArgument

    func perform() throws {
      try node.checkIsUnambiguous(scope.namespace)
      let (contents, settings) = (try scope.contents(at: node), try scope.settings(at: node))
      print(node.json ? json(contents, settings, of: scope.name) : text(contents, settings))
    }
  }

  struct Remove: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Remove a namespace with its keys, functions, scripts, settings and users.",
      discussion: """
        Users who may also use other namespaces stay, and the user default is switched off instead. With scheduled backups, \
        raftnode import --undo brings the namespace back.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceArgument
    @OptionGroup var confirmation: ConfirmationPrompt

    private static let provisionNote =
      "If a --provision file declares these users or settings, it brings them back; remove them there too."

    func perform() throws {
      try node.checkIsUnambiguous(scope.namespace)
      let settings = try scope.settings(at: node)
      if confirmation.isNeeded {
        let contents = try scope.contents(at: node)
        let question = ["This removes the \(scope.title), with its scripts and:", text(contents, settings)]
        try confirmation.ask((question + notes(on: contents, settings)).joined(separator: "\n"))
      }
      let removed = try NamespaceContents(
        node.ask(.namespace("remove", scope.name)), from: node.ip)
      if node.json {
        print(json(removed, settings, of: scope.name))
      } else if removed.isEmpty, settings.isEmpty {
        print("the \(scope.title) had no keys, users, settings or libraries")
      } else {
        print("the \(scope.title) was removed, with:\n\(text(removed, settings))")
      }
      guard !confirmation.isNeeded else { return }
      fflush(nil)
      for note in notes(on: removed, settings) { StandardError.write("raftnode: \(note)") }
    }

    private func notes(on contents: NamespaceContents, _ settings: [(setting: ClusterSetting, text: String)])
      -> [String]
    {
      let login =
        contents.users.contains(User.defaultName) ? ["The user default is switched off instead."] : []
      return login + (contents.users.isEmpty && settings.isEmpty ? [] : [Self.provisionNote])
    }
  }

  struct Reopen: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Open a namespace that a split has closed, or that has lost its last owner.",
      discussion: """
        After a split, the other cluster goes on serving its namespace of that name, and the two have nothing in common from then on. The namespace \
        is empty here, unless this cluster has kept its copy, as after a restore. A cluster that has split off needs this for each \
        new namespace. A namespace that has lost its last owner is opened to clients without a login.
        """)

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceArgument
    @OptionGroup var confirmation: ConfirmationPrompt

    func perform() throws {
      try node.checkIsUnambiguous(scope.namespace)
      if confirmation.isNeeded {
        try confirmation.ask(
          "This opens the \(scope.title) here. After a split, a client that has missed it then gets other data instead of an error. "
            + "After the removal of its last owner, clients without a login can then use its keys."
        )
      }
      let reply = try node.ask(.namespace("reopen", scope.name))
      let contents = try NamespaceContents(reply, from: node.ip)
      node.show(reply, "the \(scope.title) is open, and has \(TextFormatting.count(contents.keys, "key"))")
    }
  }

  struct PrintLibrary: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Print the code of one of a namespace's libraries of functions.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceArgument
    @Argument(help: "The name of the library.") var library: String

    func perform() throws {
      try node.checkIsUnambiguous(scope.namespace)
      guard
        let found = try scope.contents(at: node).libraries.first(where: { $0.name == Bytes(library.utf8) })
      else {
        StandardError.write("raftnode: the \(scope.title) has no library \(Bytes(library.utf8).legibleWord)")
        throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue)
      }
      guard !node.json else { return print(String(decoding: found.json.text, as: UTF8.self)) }
      guard isatty(STDOUT_FILENO) == 1 else { return try StandardOutput.write(found.code) }
      // The namespace's users have written the code, and must not control the operator's terminal.
      let code = String(decoding: found.code, as: UTF8.self)
      print(code.escapingControls { $0 == "\n" || $0 == "\t" ? String($0) : $0.escaped(asASCII: true) })
    }
  }

  struct LoadLibrary: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Load a library of functions into a namespace, or replace the one of the same name.",
      discussion: "Only the users who may use no other namespace can call its functions.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceArgument
    @Argument(
      help: "The file with the code, as FUNCTION LOAD takes it; - for standard input.", completion: .file(),
      transform: ArgumentParsing.path)
    var file: String

    func perform() throws {
      try node.checkIsUnambiguous(scope.namespace)
      let code = try file == "-" ? WholeFileReader.smallInput() : WholeFileReader.smallFile(at: file)
      node.show(
        try node.ask(.load(library: code, into: scope.name)), "the library was loaded into the \(scope.title)"
      )
    }
  }

  struct DeleteLibrary: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Delete one of a namespace's libraries of functions.")

    @OptionGroup var node: NodeConnectionOptions
    @OptionGroup var scope: NamespaceArgument
    @Argument(help: "The name of the library.") var library: String

    func perform() throws {
      try node.checkIsUnambiguous(scope.namespace)
      let name = Bytes(library.utf8)
      node.show(
        try node.ask(.unload(library: name, from: scope.name)),
        "the library \(name.legibleWord) was deleted from the \(scope.title)")
    }
  }
}
