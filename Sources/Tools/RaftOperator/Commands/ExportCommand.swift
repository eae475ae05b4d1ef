import ArgumentParser
import RaftCore
import RaftKVClient
import RaftKVExport
import RaftProcess
import RaftRDB
import RaftServer
import RaftStore
import RaftSystem
import RaftText

struct ExportCommand: OperatorCommand {
  static let configuration = CommandConfiguration(
    commandName: "export", abstract: "Save the data to a file that Redis 7 and Valkey load.",
    discussion: """
      The file has the numbered databases and the shared functions, as they were at one moment after the command started. \
      The command names what Redis can't store, and then exits with status 1.
      """)

  @Argument(
    help: "The file, which must not exist yet, or - for standard output.", completion: .file(),
    transform: ArgumentParsing.path)
  var file: String

  @Option(
    help: ArgumentHelp(
      "Export only this namespace, as database 0, with its own functions.", valueName: "name"))
  var namespace: String?

  @Flag(
    help: "Write streams for Redis 8.8, Valkey 9.1 and later. The command says when this matters.")
  var newStreams = false

  @Flag(help: "Keep what IDMP, XCFGSET and XNACK have stored in streams. Only Redis 8.8 and later read that.")
  var wholeStreams = false

  @Flag(help: "Write JSON arrays and objects as strings, for a Redis or Valkey without the JSON module.")
  var jsonAsStrings = false

  @OptionGroup var node: NodeConnectionOptions

  func perform() throws {
    let isPiped = file == "-"
    guard isPiped || access(file, F_OK) != 0 else {
      throw StoppedNodeDirectoryError.noVolume("\(file) already exists; choose another name")
    }
    if isPiped { try StandardOutput.checkIsRedirected() }
    try node.checkIsUnambiguous(namespace)
    let line = ProgressLine()
    let draft = isPiped ? nil : try Self.onDisk { try SequentialFileWriter(draft: "\(file).partial") }
    defer {
      line.end()
      if let draft { unlink(draft.path) }
    }
    func omit(_ what: String) { line.warn("not exported: \(what)") }
    var bytes = 0
    let only = namespace.map { NumberedDatabases.namespace(named: Bytes($0.utf8)) ?? Bytes($0.utf8) }
    func output(_ piece: Bytes) throws {
      try Self.onDisk { try draft?.append(piece[...]) ?? Self.pipe(piece) }
      bytes += piece.count
      line.tell("writing \(file): \(bytes >> 20) MiB")
    }
    if let owned = try node.ownedNamespace() {
      let export = OwnerExport(
        RDBExportPolicy(hasDocuments: !jsonAsStrings, hasWholeStreams: wholeStreams),
        omit: { omit("\($0.title): \($1)") },
        output: output)
      try checkOptions(ofOwnerOf: owned)
      try export.run(at: node, on: line)
      try Self.onDisk { try draft?.finish(as: file, needsDirectorySync: false) }
      line.end()
      return try conclude(
        (export.policy.keys, export.policy.documents, export.libraries, export.omissions), bytes: bytes)
    }
    try checkOwners(of: only, on: line)
    let export = try RDBExport(
      try download(line), only: only, isForLaterServers: newStreams || wholeStreams,
      hasWholeStreams: wholeStreams, hasDocuments: !jsonAsStrings
    ) {
      key, reason in
      omit("\(key.title): \(reason)")
    } output: { piece in
      try output(piece)
    }
    try Self.onDisk { try draft?.finish(as: file, needsDirectorySync: false) }
    for (name, keys) in export.otherNamespaces {
      omit(
        "\(TextFormatting.count(keys, "key")) of the namespace \(RDBKey(name, in: 0).quoted), which has no number; see --namespace"
      )
    }
    tell(export.functions, on: line)
    line.end()
    tell(disputedStream: export.disputedStream)
    try conclude((export.keys, export.documents, export.libraries, export.omissions), bytes: bytes)
  }

  private func checkOptions(ofOwnerOf owned: String) throws {
    guard [nil, "0", owned].contains(namespace) else {
      throw NodeError.senseless("an owner can export only its own namespace; remove --namespace")
    }
    guard !newStreams else { throw NodeError.senseless("--new-streams needs a snapshot, and so an admin") }
  }

  /// Names the namespaces that a split has closed. In the file, they would look like namespaces without keys.
  private func checkOwners(of only: Bytes?, on line: ProgressLine) throws {
    guard let only else {
      for text in (try? node.ask(.usage)).map(NamespaceOwners.init)?.lines ?? [] { line.warn(text) }
      return
    }
    let owners = NamespaceOwners(try node.ask(.usage))
    guard let owner = owners.owner(of: String(decoding: only, as: UTF8.self)) else { return }
    throw NodeError.senseless(
      "the namespace \(only.quotedName) belongs to the site '\(owner)' since a split; export it there")
  }

  /// Names the libraries that the file lacks.
  private func tell(_ libraries: ExportedLibraries, on line: ProgressLine) {
    for (namespace, name) in libraries.ofNamespaces {
      line.warn(
        "not exported: the library \(name.quotedName) of the namespace \(namespace.quotedName), "
          + "because all clients of Redis would share it; see --namespace")
    }
    for name in libraries.shadowed {
      line.warn(
        "not exported: the shared library \(name.quotedName), because the namespace has a function of the same name"
      )
    }
    for name in libraries.replaced {
      line.warn(
        "left out: the shared library \(name.quotedName), because the namespace has its own of that name")
    }
    guard libraries.hiddenCount > 0 else { return }
    let count = TextFormatting.count(libraries.hiddenCount, "shared library", "shared libraries")
    line.warn("left out: \(count), because the namespace has an owner, who sees only its own")
  }

  private func tell(disputedStream: RDBKey?) {
    if let key = disputedStream {
      let advice =
        newStreams || wholeStreams
        ? "only Redis 8.8, Valkey 9.1 and later can read it. For earlier ones, leave out"
        : "Redis 8.8, Valkey 9.1 and later cannot read it. For them, add"
      StandardError.write(
        "raftnode: the stream \(key.quoted) in database \(key.database) has a length that servers encode "
          + "in two ways: \(advice) --new-streams")
    }
  }

  private func conclude(_ export: (keys: Int, documents: Int, libraries: Int, omissions: Int), bytes: Int)
    throws
  {
    if export.documents > 0 {
      StandardError.write(
        "raftnode: the file has \(TextFormatting.count(export.documents, "JSON document")), so only a server with the JSON "
          + "module loads it, such as Redis 8. For others, add --json-as-strings")
    }
    let omitted = export.omissions
    let name = file == "-" ? "exported" : file
    let summary =
      node.json
      ? JSONLine.text([
        "file": file, "keys": export.keys, "libraries": export.libraries, "bytes": bytes,
        "not_exported": omitted,
      ])
      : "\(name): \(TextFormatting.count(export.keys, "key")), \(TextFormatting.count(export.libraries, "library", "libraries")), \(bytes) bytes; not exported: \(omitted)"
    if file == "-" { StandardError.write(summary) } else { print(summary) }
    guard omitted == 0 else { throw ArgumentParser.ExitCode(ExitStatus.negative.rawValue) }
  }

  private static func pipe(_ piece: Bytes) throws(StoppedNodeDirectoryError) {
    guard FileSystemCalls.write(piece[...], to: STDOUT_FILENO) else {
      throw .failed("standard output cannot be written: \(systemReason())")
    }
  }

  private static func onDisk<Value>(_ body: () throws -> Value) throws(StoppedNodeDirectoryError) -> Value {
    do { return try body() } catch { throw .failed("\(error)") }
  }

  /// Has a node make a copy of its state, and fetches it.
  private func download(_ line: ProgressLine) throws -> IndexedSnapshotFile {
    let copy = try SnapshotDownload(from: node.addresses, seconds: max(node.patience, 600), on: line)
    defer { copy.release() }
    return try IndexedSnapshotFile { offset in
      line.tell("receiving the data: \(offset >> 20) of \(copy.bytes >> 20) MiB")
      return try copy.chunk(from: offset, seconds: node.patience)
    }
  }
}
