import ArgumentParser
import RaftCore
import RaftProcess
import RaftServer
import RaftSystem
import RaftTransport

/// Creates and renews the key with which nodes authenticate each other.
struct ClusterKeyCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "key", abstract: "Create and renew the key that protects a cluster.",
    discussion: """
      Copy the key file to every node, and start all of them with --key FILE. They then encrypt all connections, and accept \
      only nodes with the same key. Anyone who has the file has all rights in the cluster.
      """,
    subcommands: [New.self, Renew.self, Retire.self, Authority.self, Node.self, Client.self])

  struct New: OperatorCommand {
    static let configuration = CommandConfiguration(abstract: "Create a key in a new file.")

    @Argument(help: "The file.", completion: .file(), transform: TypedText.path) var file: String

    func perform() throws {
      try SecretFile(file).create(try ClusterKey().text)
      print("\(file) is the key of a new cluster. Copy it to every node, and start the nodes with --key")
    }
  }

  struct Renew: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Replace a key with a new one that the running nodes accept.",
      discussion: """
        Copy the file to all nodes, in any order. They read it within ten seconds. Once all of them have it, retire the old key.
        """)

    @Argument(help: "The file.", completion: .file(), transform: TypedText.path) var file: String

    func perform() throws {
      let secret = SecretFile(file)
      try secret.replace(try secret.key().renewed().text)
      print(
        "\(file) is renewed. Copy it to every node, then run: \(Words.command("raftnode", "key", "retire", file))"
      )
    }
  }

  struct Retire: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Stop trusting the old key, once all nodes have the renewed one.",
      discussion:
        "Checks the cluster first. If a member still has the old key, or does not answer, nothing changes.")

    @OptionGroup var node: NodeOptions
    @Flag(help: "Do not check the cluster. Nodes with the old key will be locked out.") var unchecked = false
    @Argument(help: "The file.", completion: .file(), transform: TypedText.path) var file: String

    func perform() throws {
      let secret = SecretFile(file)
      let key = try secret.key()
      let retired = try key.retired()
      if !unchecked { try check(key) }
      try secret.replace(try retired.text)
      print("\(file) no longer trusts the old key. Copy it to every node")
    }

    /// Checks that all members present certificates of the renewed key.
    private func check(_ key: ClusterKey) throws {
      let context = try key.context(hosts: [])
      NodeSecurity(context: context).use()
      let view = try NodeStatus(try node.ask(.status), of: node.ip)
      for address in view.members.map(\.address) {
        let issuer = try NodeLink.issuer(at: address, seconds: node.patience)
        guard issuer == key.name else {
          throw NodeError.notInTime(
            "\(address) still has the old key; copy \(file) there first. Nothing was changed")
        }
      }
    }
  }

  struct Authority: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Print the certificates that clients need to verify the nodes. They are not secret.")

    @Argument(help: "The key file.", completion: .file(), transform: TypedText.path) var file: String

    func perform() throws { print(String(decoding: try SecretFile(file).key().authorities, as: UTF8.self)) }
  }

  struct Node: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract:
        "Print a certificate, with its private key, for a node without the key of the cluster.",
      discussion:
        "Start the node with --certificate, and with the output of raftnode key authority as --authority.")

    @Option(help: "The key file.", completion: .file(), transform: TypedText.path) var key: String
    @Option("The number of days for which it is valid; 1 to 3650.", read: Quantity.days) var days = 365
    @Argument(help: "The host names and addresses of the node.") var hosts: [String]

    func validate() throws {
      try ClusterKeyCommand.check(days)
      for host in hosts { _ = try Endpoint(host: host, port: 1) }
    }

    func perform() throws {
      print(String(decoding: try SecretFile(key).key().issue(nodeAt: hosts, days: days), as: UTF8.self))
    }
  }

  struct Client: OperatorCommand {
    static let configuration = CommandConfiguration(
      abstract: "Print a certificate, with its private key, for a client.")

    @Option(help: "The key file.", completion: .file(), transform: TypedText.path) var key: String
    @Option("The number of days for which it is valid; 1 to 3650.", read: Quantity.days) var days = 365
    @Argument(help: "The name of the client.") var name: String

    func validate() throws {
      try ClusterKeyCommand.check(days)
      guard (1...64).contains(name.utf8.count) else {
        throw ValidationError("the name must have 1 to 64 bytes")
      }
    }

    func perform() throws {
      print(String(decoding: try SecretFile(key).key().issue(client: name, days: days), as: UTF8.self))
    }
  }

  fileprivate static func check(_ days: Int) throws {
    guard (1...3_650).contains(days) else {
      throw ValidationError("--days is '\(days)'; it must be 1 to 3650")
    }
  }
}

/// A key file, which only its owner can read.
struct SecretFile {
  let path: String

  init(_ path: String) { self.path = path }

  func key() throws(NodeError) -> ClusterKey {
    let bytes: Bytes
    do { bytes = try FileContent.smallFile(at: path) } catch { throw .senseless("\(error)") }
    do { return try ClusterKey(bytes) } catch { throw .senseless("\(path): \(error)") }
  }

  /// Creates the file, which must not exist yet.
  func create(_ text: Bytes) throws(NodeError) { try write(text, to: path) }

  /// Replaces the whole file in one step.
  func replace(_ text: Bytes) throws(NodeError) {
    let draft = "\(path).new"
    unlink(draft)
    try write(text, to: draft)
    guard rename(draft, path) == 0 else { throw failure(path) }
  }

  private func write(_ text: Bytes, to path: String) throws(NodeError) {
    let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw failure(path) }
    defer { close(descriptor) }
    guard text.withUnsafeBytes({ RaftSystem.write(descriptor, $0.baseAddress, $0.count) }) == text.count,
      SystemDisk.sync(descriptor) == 0
    else {
      defer { unlink(path) }
      throw failure(path)
    }
  }

  private func failure(_ path: String) -> NodeError {
    .senseless("\(path) cannot be written: \(String(cString: strerror(errno)))")
  }
}
