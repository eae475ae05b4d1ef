import ArgumentParser
import RaftCore
import RaftKV
import RaftProcess
import RaftStore
import RaftSystem

struct ImportCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "import", abstract: "Copy keys from a backup, or from a file or server of Redis or Valkey.",
    discussion: """
      Each key replaces one of the same name, so you can repeat an import that was interrupted. \
      The command names the keys that it can't take, and then ends with status 1.
      """)

  @Argument(
    help: ArgumentHelp(
      "A snapshot file, a backup place, an RDB file, - for standard input, or redis://[[USER]:PASSWORD@]HOST[:PORT]; rediss:// for TLS. "
        + "The password can also be in \(RedisSource.passwordVariable)."), completion: .file(),
    transform: TypedText.path)
  var source: String

  @Flag(
    help: "After the copy, follow the server's changes until interrupted, and say when it's safe to switch.")
  var follow = false

  @Flag(help: "First remove all keys of the cluster's numbered databases.")
  var flush = false

  @Option(
    help: ArgumentHelp(
      "The authorities that signed the source's certificate. (default: those of the system)",
      valueName: "file"),
    completion: .file(), transform: TypedText.path)
  var sourceAuthority: String?

  @Option(
    help: ArgumentHelp("A certificate to show to the source, with its private key.", valueName: "file"),
    completion: .file(), transform: TypedText.path)
  var sourceCertificate: String?

  @OptionGroup var backup: BackupImport
  @OptionGroup var node: NodeOptions

  func validate() throws {
    let hasRedisOptions = follow || flush || sourceAuthority ?? sourceCertificate != nil
    if try backup.check(source, hasRedisOptions: hasRedisOptions) { return }
    let server = try RedisSource(source)
    guard server != nil || !follow else { throw UsageError("--follow needs a server: redis://HOST:PORT") }
    guard server?.isEncrypted == true || sourceAuthority ?? sourceCertificate == nil else {
      throw UsageError("--source-authority and --source-certificate need a source that starts with rediss://")
    }
  }

  func perform() throws {
    if BackupImport.takes(source) { return try backup.perform(from: source, into: node) }
    let line = ProgressLine()
    defer { line.end() }
    var server = try RedisSource(source)
    try server?.secure(authority: sourceAuthority, certificate: sourceCertificate)
    let file = server == nil ? try Self.open(source) : nil
    let loader = KeyLoader(try ImportTarget(node), line)
    if let file { try load(file, named: source, with: loader, line, databases: nil) }
    if let server { try copy(server, with: loader, line) }
    guard loader.isComplete else { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
  }

  private func copy(_ server: RedisSource, with loader: KeyLoader, _ line: ProgressLine) throws {
    let probe = follow ? try SourceProbe(server, seconds: node.patience) : nil
    // A key that the source has deleted since an earlier import would otherwise stay.
    for database in follow && !flush ? ImportTarget.databases(probe?.databaseCount) : 0..<0 {
      let state = try loader.target.state(of: database)
      guard state.refusal == nil, !state.wasEmpty else { continue }
      throw NodeError.senseless(
        "database \(database) of the cluster has keys, and --follow makes an exact copy. To remove them, add --flush"
      )
    }
    var feed: ReplicaFeed? = try ReplicaFeed(server, seconds: node.patience)
    guard let file = try feed?.receiveFile(line) else { return }
    if !follow { feed = nil }
    var following: Following?
    if let feed, let probe {
      following = Following(feed, probe, loader, line, isJSON: node.json)
      loader.target.meanwhile = feed.receive
    }
    let name = "the data of \(server.endpoint)"
    try load(
      { try file.read(1 << 20, at: $0) }, named: name, with: loader, line, databases: probe?.databaseCount)
    try file.removeAll()
    guard let changes = try following?.run() else { return }
    Self.say(
      node.json
        ? JSONLine.text(["state": "stopped", "changes": changes, "not_imported": loader.missing.count])
        : "stopped following after \(changes) changes; later writes to the source are not copied")
  }

  private func load(
    _ file: @escaping KeyLoader.Source, named name: String, with loader: KeyLoader, _ line: ProgressLine,
    databases count: UInt64?
  ) throws {
    let survey = try KeyLoader.survey(name, file) { offset in
      line.tell("checking \(name): \(offset >> 20) MiB")
      try loader.target.meanwhile()
    }
    for database in flush ? ImportTarget.databases(count) : 0..<0
    where try loader.target.state(of: database).refusal == nil {
      guard let failure = try loader.target.run([(database, [Bytes](command: "FLUSHDB"))]).first?.failure
      else { continue }
      throw NodeError.notInTime("database \(database) can't be flushed: \(failure)")
    }
    do { try loader.load(file, survey) } catch {
      line.end()
      StandardError.write("raftnode: the import is incomplete; run it again\(follow ? " with --flush" : "")")
      throw error
    }
    line.end()
    let (keys, failures) = (loader.keys - loader.missing.count, loader.missing.count + loader.failedLibraries)
    Self.say(
      node.json
        ? JSONLine.text([
          "keys": keys, "libraries": loader.libraries, "expired": loader.expired, "not_imported": failures,
        ])
        : "imported: \(keys) keys, \(loader.libraries) libraries; already expired: \(loader.expired); "
          + "not imported: \(failures)")
    // Only in the mode `mixed` do both commands succeed.
    guard !node.json,
      let kinds = try? loader.target.run(
        ["CLUSTER MYID", "SENTINEL MYID"].map { (0, [Bytes](command: $0)) }),
      kinds.allSatisfy({ $0.failure == nil })
    else { return }
    StandardError.write(
      "raftnode: if the source is a single Redis, run `raftnode config set redis-mode standalone`; "
        + "otherwise, some programs take the nodes for a Redis Cluster, and look for other keys")
  }

  /// Prints a line at once, also into a pipe.
  static func say(_ text: String) {
    print(text)
    fflush(nil)
  }

  /// Opens a file for reading twice. What comes from a pipe is first saved.
  private static func open(_ path: String) throws(VolumeRefusal) -> KeyLoader.Source {
    let descriptor = path == "-" ? STDIN_FILENO : RaftSystem.open(path, O_RDONLY | O_CLOEXEC)
    func piece(at offset: UInt64?) throws(VolumeRefusal) -> Bytes {
      if descriptor >= 0, let bytes = Bytes(upTo: 1 << 20, at: offset, of: descriptor) { return bytes }
      throw .noVolume("the file \(path) cannot be read: \(String(cString: strerror(errno)))")
    }
    if descriptor >= 0, lseek(descriptor, 0, SEEK_CUR) >= 0 { return { try piece(at: $0) } }
    var next = try piece(at: nil)
    let copy = try ScratchFile()
    while !next.isEmpty {
      try copy.append(next[...])
      next = try piece(at: nil)
    }
    return { try copy.read(1 << 20, at: $0) }
  }
}
