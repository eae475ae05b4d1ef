import ArgumentParser
import RaftCore
import RaftKVClient
import RaftOperator
import RaftProcess
import RaftStore
import RaftSystem

package struct ImportCommand: OperatorCommand {
  package static let configuration = CommandConfiguration(
    commandName: "import", abstract: "Copy keys from a backup, or from a file or server of Redis or Valkey.",
    discussion: """
      Each key replaces one of the same name, so you can repeat an import that was interrupted. \
      The command names the keys that it can't import, and then exits with status 1.
      """)

  @Argument(
    help: ArgumentHelp(
      "A snapshot file; a backup destination; an RDB or append-only file, also in gzip; an appendonlydir; "
        + "- for standard input; or redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], with rediss:// for TLS. "
        + "The password can also be in \(RedisSourceURL.passwordVariable)."), completion: .file(),
    transform: ArgumentParsing.path)
  var source: String

  @Flag(
    help: "After the copy, follow the server's changes until interrupted, and say when it's safe to switch.")
  var follow = false

  @Flag(help: "Change nothing, but compare the cluster with the source, and name each difference.")
  var compare = false

  @Flag(
    help: "First remove all keys of the cluster's numbered databases, or only those of --into or --database.")
  var flush = false

  @Option(
    help: ArgumentHelp(
      "The namespace or database that gets the source's database 0, or the one that --database or --namespace chooses. "
        + "Other databases aren't imported.",
      valueName: "namespace"))
  var into: String?

  @Option(
    help: ArgumentHelp(
      "Import only this database of a Redis server or file. For a backup, use --namespace.",
      valueName: "number"),
    transform: ImportCommand.database)
  var database: UInt64?

  @Flag(
    help:
      "With --into, as an admin: give the source's libraries to that namespace, instead of sharing them with all."
  )
  var privateFunctions = false

  @Flag(help: "Make a single copy of only the given shard of a Redis Cluster, from its server or its file.")
  var oneShard = false

  @Option(
    help: ArgumentHelp(
      "The certificate authorities that signed the source's certificate. (default: those of the system)",
      valueName: "file"),
    completion: .file(), transform: ArgumentParsing.path)
  var sourceAuthority: String?

  @Option(
    help: ArgumentHelp(
      "A client certificate to present to the source, with its private key.", valueName: "file"),
    completion: .file(), transform: ArgumentParsing.path)
  var sourceCertificate: String?

  @OptionGroup var backup: BackupImport
  @OptionGroup var node: NodeConnectionOptions

  package init() {}

  private static func database(_ text: String) throws -> UInt64 {
    guard let number = UInt32(text) else {
      throw ValidationError("write the number of a database, such as 1")
    }
    return UInt64(number)
  }

  /// Returns the only database of a Redis to import; nil for all.
  func chosenDatabase() throws(UsageError) -> UInt64? {
    guard !BackupImport.takes(source), let named = try RedisSourceURL(source)?.database else {
      return database
    }
    guard database ?? named == named else {
      throw UsageError("the address ends with database \(named), but --database names another")
    }
    return named
  }

  package func validate() throws {
    guard !oneShard || !BackupImport.takes(source) else {
      throw UsageError("--one-shard needs a file or a server of Redis")
    }
    guard !oneShard || !follow && !compare else {
      throw UsageError("--one-shard makes a single copy; --follow and --compare must reach all shards")
    }
    guard into?.isEmpty != true else { throw UsageError("--into needs the name of a namespace, or a number") }
    guard into != nil || !privateFunctions else { throw UsageError("--private-functions needs --into") }
    _ = try chosenDatabase()
    if BackupImport.takes(source) {
      guard database == nil else { throw UsageError("for a backup, choose the database with --namespace") }
      guard !privateFunctions else {
        throw UsageError("--private-functions needs a file or a server of Redis")
      }
      if into != nil { try backup.checkRenaming() }
    }
    let hasRedisOptions = follow || compare || flush || sourceAuthority ?? sourceCertificate != nil
    if try backup.check(source, hasRedisOptions: hasRedisOptions) { return }
    let server = try RedisSourceURL(source)
    guard server != nil || !follow else { throw UsageError("--follow needs a server: redis://HOST:PORT") }
    guard !compare || !follow && !flush else {
      throw UsageError(
        "--compare changes nothing, so it excludes --follow and --flush; --follow compares by itself")
    }
    guard server?.isEncrypted == true || sourceAuthority ?? sourceCertificate == nil else {
      throw UsageError("--source-authority and --source-certificate need a source that starts with rediss://")
    }
  }

  package func perform() throws {
    try node.checkIsUnambiguous(into ?? backup.keys.namespace)
    if BackupImport.takes(source) { return try backup.perform(from: source, into: node, namespace: into) }
    let line = ProgressLine()
    defer { line.end() }
    var server = try RedisSourceURL(source)
    server?.database = try chosenDatabase()
    try server?.secure(authority: sourceAuthority, certificate: sourceCertificate)
    let isComplete: Bool
    if let server {
      isComplete = try ImportRun(self, line).take(server)
    } else {
      let data = try RedisDataFiles(path: source, database: database, line)
      isComplete = try ImportRun(self, line).take(data)
    }
    guard isComplete else { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
  }

  /// Prints a line at once, also into a pipe.
  static func say(_ text: String) {
    print(text)
    fflush(nil)
  }
}
