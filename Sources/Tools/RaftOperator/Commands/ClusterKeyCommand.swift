import ArgumentParser
import RaftCore
import RaftProcess
import RaftServer
import RaftStore
import RaftTransport

/// Creates and renews the key with which nodes authenticate each other.
struct ClusterKeyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "key", abstract: "Create and renew the key that protects a cluster.",
    discussion: """
      Copy the key file to every node, and start all of them with --key FILE. They then encrypt all connections, and accept \
      only nodes with the same key. Anyone who has the file has full access to the cluster.
      """,
    subcommands: [New.self, Renew.self, Retire.self, Authority.self, Node.self, Client.self])

  struct New: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "Create a key in a new file.")

    @Argument(
      help: "The file, or - for standard output.", completion: .file(), transform: ArgumentParsing.path)
    var file: String

    func perform() throws {
      guard file != "-" else { return try StandardOutput.write(try ClusterKey().text) }
      try PrivateFile.create(file, with: String(decoding: try ClusterKey().text, as: UTF8.self))
      print("\(file) is the key of a new cluster. Copy it to every node, and start the nodes with --key")
    }
  }

  struct Renew: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Replace a key with a new one that the running nodes accept.",
      discussion: """
        Copy the file to all nodes, in any order. They read it within ten seconds. Once all of them have it, retire the old key.
        """)

    @Argument(
      help: "The file, or - to read standard input and write standard output.", completion: .file(),
      transform: ArgumentParsing.path) var file: String

    func perform() throws {
      try ClusterKey(file: file).renewed().replace(file)
      guard file != "-" else { return }
      print(
        "\(file) is renewed. Copy it to every node, give clients its new CA certificate, then run: \(Words.command("raftnode", "key", "retire", file))"
      )
    }
  }

  struct Retire: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Stop trusting the old key, once all nodes have the renewed one.",
      discussion:
        "Checks the cluster first. If a member still has the old key, or does not answer, nothing changes.")

    @OptionGroup var node: NodeConnectionOptions
    @Flag(help: "Do not check the cluster. Nodes with the old key will be locked out.") var unchecked = false
    @Argument(
      help: "The file, or - to read standard input and write standard output.", completion: .file(),
      transform: ArgumentParsing.path) var file: String

    func perform() throws {
      let key = try ClusterKey(file: file)
      let retired = try key.retired()
      if !unchecked { try check(key) }
      try retired.replace(file)
      guard file != "-" else { return }
      print("\(file) no longer trusts the old key. Copy it to every node")
    }

    /// Checks that all members present certificates of the renewed key.
    private func check(_ key: ClusterKey) throws {
      let context = try key.context(hosts: [])
      NodeTLSSettings { [context] in context }.use()
      let view = try node.statusOfMember().view
      for address in view.members.map(\.address) {
        let issuer = try NodeRequestClient.issuer(at: address, seconds: node.patience)
        guard issuer == key.name else {
          throw NodeError.notInTime(
            "\(address) still has the old key; copy \(file) there first, and wait ten seconds. Nothing was changed"
          )
        }
      }
    }
  }

  struct Authority: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Print the certificates that clients need to verify the nodes. They are not secret.")

    @Argument(help: "The key file.", completion: .file(), transform: ArgumentParsing.path) var file: String

    func perform() throws { print(String(decoding: try ClusterKey(file: file).authorities, as: UTF8.self)) }
  }

  struct Node: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Print a certificate, with its private key, for a node without the key of the cluster.",
      discussion:
        "Start the node with --certificate, and with the output of raftnode key authority as --authority.")

    @Option(help: "The key file.", completion: .file(), transform: ArgumentParsing.path) var key: String
    @Option("The number of days for which it is valid; 1 to 3650.", read: QuantityParser.days) var days = 365
    @Argument(help: "The host names and addresses of the node.") var hosts: [String]

    func validate() throws {
      try ClusterKeyCommand.check(days)
      guard try !hosts.flatMap(ArgumentParsing.certificateNames).isEmpty else {
        throw ValidationError("name at least one host")
      }
    }

    func perform() throws {
      let names = try hosts.flatMap(ArgumentParsing.certificateNames)
      print(String(decoding: try ClusterKey(file: key).issue(nodeAt: names, days: days), as: UTF8.self))
    }
  }

  struct Client: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Print a certificate, with its private key, for a client.")

    @Option(help: "The key file.", completion: .file(), transform: ArgumentParsing.path) var key: String
    @Option("The number of days for which it is valid; 1 to 3650.", read: QuantityParser.days) var days = 365
    @Argument(help: "The name of the client.") var name: String

    func validate() throws {
      try ClusterKeyCommand.check(days)
      guard (1...64).contains(name.utf8.count) else {
        throw ValidationError("the name must have 1 to 64 bytes")
      }
    }

    func perform() throws {
      print(String(decoding: try ClusterKey(file: key).issue(client: name, days: days), as: UTF8.self))
    }
  }

  fileprivate static func check(_ days: Int) throws {
    guard (1...3_650).contains(days) else {
      throw ValidationError("--days is '\(days)'; it must be 1 to 3650")
    }
  }
}

extension ClusterKey {
  fileprivate init(file: String) throws(UsageError) {
    let bytes = try WholeFileReader.certificates(at: file)
    do { self = try ClusterKey(bytes) } catch { throw UsageError("\(file): \(error)") }
  }

  fileprivate func replace(_ file: String) throws {
    guard file != "-" else { return try StandardOutput.write(try text) }
    try PrivateFile.replace(file, with: String(decoding: try text, as: UTF8.self), isOperators: true)
  }
}
