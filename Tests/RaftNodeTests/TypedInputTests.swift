import ArgumentParser
import Foundation
import Logging
import RaftCore
import RaftKV
import RaftServer
import RaftStore
import RaftSystem
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftImport
@testable import RaftOperator
@testable import RaftProcess
@testable import raftnode

/// Returns a text in the forms in which editors and shells save it.
func savedForms(of text: String) -> [Bytes] {
  let windows = text.replacing("\n", with: "\r\n")
  let wide = ("\u{FEFF}" + windows).utf16
  return [text, windows, "\u{FEFF}" + text, text.replacing("\n", with: "\r")].map { Bytes($0.utf8) } + [
    wide.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }, wide.flatMap { [UInt8($0 >> 8), UInt8($0 & 255)] },
  ]
}

@Suite("Input as people type or save it")
struct TypedInputTests {
  private func node(_ options: String...) throws -> NodeLaunchConfiguration {
    try plan(["--ip", "h:1"] + options)
  }

  private func command<Command>(_ words: String...) throws -> Command {
    try #require(try RaftNodeCommand.parseAsRoot(words) as? Command)
  }

  @Test("sizes have units")
  func sizes() throws {
    for (text, bytes) in [
      ("1GB", 1 << 30), ("512m", 512 << 20), ("1 GiB", 1 << 30), ("1.5Gi", 3 << 29), ("1,048,576", 1 << 20),
      ("2_000_000", 2_000_000), (" 2048 kb\n", 2 << 20), ("2000000", 2_000_000), ("1PiB", 1 << 50),
    ] {
      #expect(try node("--data-bytes-max", text).settings.replica.dataBytesMax == bytes, "\(text)")
    }
    #expect(try node("--snapshot-bandwidth", "10MB/s").settings.replica.snapshotBytesPerSecond == 10 << 20)
    #expect(try node("--max-clients", "20k").settings.replica.transport.clientConnectionsMax == 20_000)
  }

  @Test("times have units, in every command")
  func times() throws {
    #expect(try node("--election-timeout", "300ms").settings.replica.electionMilliseconds == 300)
    #expect(try node("--remove-dead-after", "1h").settings.replica.removeAbsentMilliseconds == 3_600_000)
    for text in ["1.5h", "90min", "1h30m", "1 hour 30 minutes", "5400s", "90m"] {
      #expect(BackupScheduleArguments.seconds(text) == 5_400, "\(text)")
    }
    #expect(BackupScheduleArguments.seconds("90") == nil)
    let status: StatusCommand = try command("status", "--patience", "2m", "--watch", "500ms")
    #expect(status.node.patience == 120 && status.watch == 1)
    let bench: BenchCommand = try command(
      "bench", "--duration=1m", "--value-bytes=1KB", "--keys=1M", "--protocol=JSON")
    #expect(bench.duration == 60 && bench.valueBytes == 1_024 && bench.keys == 1_000_000)
    let client: ClusterKeyCommand.Client = try command("key", "client", "--key=k", "--days=2y", "app")
    #expect(client.days == 730)
  }

  @Test("a time that is written in parts is their sum, and no text traps")
  func generated() throws {
    var random = RandomSource(seed: 36)
    for _ in 0..<2_000 {
      let total = Int(random.next() % 1_000_000_000)
      let text = "\(total / 3_600_000)h\(total / 60_000 % 60)m \(total / 1_000 % 60)s\(total % 1_000)ms"
      #expect(try QuantityParser.milliseconds(text) == total)
      let parts = [
        "9999999999", "0", "1", ".", ",", "_", " ", "y", "p", "s", "-", ":", "[", "]", "/", "\"", "é",
      ]
      let noise = (0..<random.next() % 7).map { _ in parts[Int(random.next() % UInt64(parts.count))] }
        .joined()
      #expect(
        (try? QuantityParser.bytes(noise)) ?? 0 >= 0 && (try? QuantityParser.milliseconds(noise)) ?? 0 >= 0)
      for item in ArgumentParsing.list(noise) {
        guard let endpoint = try? ArgumentParsing.endpoint(item) else { continue }
        #expect(try Endpoint(endpoint.description) == endpoint)
      }
    }
  }

  @Test("an error names the cause", .tags(.slow))
  func causes() {
    for (option, cause) in [
      ("--data-bytes-max=1,5GB", "ambiguous"), ("--data-bytes-max=1,500GB", "ambiguous"),
      ("--data-bytes-max=1XB", "'XB' is not a known unit"), ("--data-bytes-max=1KB", "which is 1024;"),
      ("--data-bytes-max=10s", "'s' is not a known unit"), ("--max-clients=10.000", "not a whole number"),
      ("--timeout=1M", "minutes or months"), ("--timeout=1m30", "'30' has no unit"),
      ("--timeout=-1", "negative"),
      ("--timeout=1,500", "ambiguous"), ("--peers=[::1]", "has no port"),
      ("--peers=s3://a:1", "not a supported URL scheme"),
      ("--peers=redis://a:1/3", "has a path"), ("--listen=a:1 b:2", "not one address"),
      ("--volume=~no-such-user/x", "no home directory"),
    ] {
      #expect(refusal("--ip", "h:1", option)?.contains(cause) == true, "\(option)")
    }
    for option in ["--peers=redis://u:secret@a:1", "--key=-----BEGIN PRIVATE KEY-----secret"] {
      #expect(refusal("--ip", "h:1", option)?.contains("secret") == false)
    }
  }

  @Test("addresses may be URLs, and lists may come from templates")
  func addresses() throws {
    for text in [
      "a:1,b:2,", "a:1 b:2", "a:1, b:2\n", "a:1;b:2", ",a:1,,b:2", #"["a:1", "b:2"]"#, "[a:1 b:2]",
      "redis://a:1/0,HTTP://b:2/", "'a:1,b:2'",
    ] {
      #expect(try node("--peers", text).peers.map(\.description) == ["a:1", "b:2"], "\(text)")
    }
    #expect(try node("--peers", "").peers.isEmpty && node("--peers", "[]").peers.isEmpty)
    #expect(try node("--peers", "[[::1]:1, [::2]:2]").peers == node("--peers", "[::1]:1,[::2]:2").peers)
    #expect(try plan("--ip", "redis://db.example.:6379").address.description == "db.example:6379")
    #expect(try node("--listen", ":7").listen.description == "0.0.0.0:7")
    let list: MemberCommand.List = try command("member", "list", "--ip", "tcp://a:1 b:2,")
    #expect(list.node.addresses == ["a:1", "b:2"])
  }

  @Test("words may have capitals, and paths a tilde")
  func words() throws {
    #expect(try node("--store", "Database").settings.store == .database)
    #expect(try node("--log-level", "INFO").settings.logLevel.rawValue == "info")
    #expect(try node("--log-level", "warn").settings.logLevel.rawValue == "warning")
    let add: UserCommand.Add = try command("user", "add", "--role", "Admin", "root")
    #expect(add.account.role == .admin)
    let home = try ArgumentParsing.path("~")
    #expect(try home.hasPrefix("/") && node("--volume=~/data").settings.volume.path == "\(home)/data")
    #expect(try node("--key=~/k").settings.security?.proof == .key("\(home)/k"))
    let check: OfflineDataCheckCommand = try command("check", "~/data")
    #expect(check.volume == "\(home)/data")
  }

  @Test("the commands for members, keys and files read their values in the same way")
  func commands() throws {
    let home = try ArgumentParsing.path("~")
    let status: StatusCommand = try command("status", "--can-stop", "redis://a:1")
    let repair: MemberCommand.Repair = try command("member", "repair", "tcp://a:1/", "--from", " b:2\n")
    #expect(status.canStop == "a:1" && repair.member == "a:1" && repair.from == "b:2")
    let verify: VerifyCommand = try command("verify", "--limit", "1k")
    let scan: ScanCommand = try command("scan", "-l", "10,000")
    #expect(verify.limit == 1_000 && scan.limit == 10_000)
    let inspect: SnapshotCommand.Inspect = try command("snapshot", "inspect", "~/s")
    let restore: SnapshotCommand.Restore = try command("snapshot", "restore", "~/s", "-v", "v", "--ip", "a:1")
    let load: ImportCommand = try command("import", "~/s")
    let export: ExportCommand = try command("export", "~/s")
    #expect([inspect.file, restore.source, load.source, export.file].allSatisfy { $0 == "\(home)/s" })
    let secure: ImportCommand = try command("import", "rediss://a", "--source-authority=~/s")
    #expect(secure.sourceAuthority == "\(home)/s")
    #expect(try RedisSourceURL("'redis://db.example.'\n")?.endpoint.description == "db.example:6379")
    let line = refusal("import", "rediss://a", "--source-certificate=-----BEGIN PRIVATE KEY-----secret")
    #expect(line?.contains("secret") == false)
  }

  @Test("every option and argument names its parser, unless it is plain text")
  func declarations() throws {
    let plain = """
      key value ifValue prefix match namespace name user by shell masterName writeCommand readCommand seed reads
      WatchCommand.command LockCommand.command RegisterCommand.command RegisterCommand.check
      NamespacesCommand+Create.owner ImportCommand.into SiteSplitCommand.namespaces library KeyCommands.path WriteCommands.path
      """
    // Their types parse them, or their commands do, to name the option or a range in an error.
    let later = """
      role wireProtocol distribution order givenIP ip listen peers address new hosts store database config every place
      NodeCommandOptions.join NodeCommandOptions.site NodeCommandOptions.clusterName NodeCommandOptions.volume NodeCommandOptions.certificate
      NodeCommandOptions.authority NodeCommandOptions.revoked NodeCommandOptions.clientAddress
      NodeCommandOptions.certificateNames NodeCommandOptions.otherPeers NodeCommandOptions.provision
      NodeCommandOptions.restoreFrom NodeCommandOptions.restoreAt unixsocket unixsocketperm tlsPort sentinelPort
      OperatorCommand.certificate OperatorCommand.authority NodeCommandOptions.certificateKey OperatorCommand.certificateKey
      NamespacesCommand+Create.maxmemory NamespacesCommand+Create.maxmemoryPolicy
      logLag PointInTimeOptions.at PointInTimeOptions.before PointInTimeOptions.command HistoryCommand.since HistoryCommand.until
      """
    let exempt = Set("\(plain) \(later)".split(whereSeparator: \.isWhitespace).map(String.init))
    let sources = URL(filePath: #filePath).appending(path: "../../../Sources").standardized
    var count = 0
    for folder in ["raftnode", "Tools"].map({ sources.appending(path: $0) }) {
      for path in try FileManager.default.subpathsOfDirectory(atPath: folder.path)
      where path.hasSuffix(".swift") {
        let file = folder.appending(path: path)
        let text = try String(contentsOf: file, encoding: .utf8)
        for match in text.matches(of: /(?s)@(?:Option|Argument)\((.*?)\)\s+(?:package )?var\s+(\w+)/) {
          count += 1
          let names = ["\(match.2)", "\(file.deletingPathExtension().lastPathComponent).\(match.2)"]
          let hasParser = ["transform:", "read:", "\\."].contains { match.1.contains($0) }
          #expect(
            hasParser || !exempt.isDisjoint(with: names),
            "\(names[1]) needs ArgumentParsing or QuantityParser")
        }
      }
    }
    #expect(count > 100)
  }

  @Test("a size is shown in a unit, and read back the same")
  func shownSizes() throws {
    #expect(ConfigCommand.words("536870912", of: .workMemoryLimit) == "512MiB")
    #expect(
      ConfigCommand.words("0", of: .dataLimit) == "0" && ConfigCommand.words("5s", of: .workLimit) == "5s")
    for bytes in (0...61).flatMap({ [1 << $0, 3 << $0, 1 << $0 + 1] }) {
      #expect(try QuantityParser.bytes(QuantityParser.text(bytes: bytes)) == bytes)
    }
  }

  @Test("a password keeps its blanks, and loses what an editor has added")
  func passwords() throws {
    for bytes in savedForms(of: " pä ss \n") {
      #expect(PasswordInput.firstLine(of: try reading(bytes, WholeFileReader.text)) == " pä ss ")
    }
  }

  @Test("a file in an unknown encoding is refused, and not misread")
  func encodings() {
    // "pä" in Latin-1, and "pa" in UTF-16 without a mark.
    for bytes in [[0x70, 0xE4], [0x70, 0, 0x61, 0]] as [Bytes] {
      let error = #expect(throws: UsageError.self) { try reading(bytes, WholeFileReader.text) }
      #expect(error?.description.hasSuffix("is not UTF-8 text; save it as UTF-8") == true)
    }
  }

  private func reading<Value>(_ bytes: Bytes, _ read: (String) throws -> Value) throws -> Value {
    let file = FileManager.default.temporaryDirectory.appending(path: "raftnode-\(UUID().uuidString)")
    try Data(bytes).write(to: file)
    defer { try? FileManager.default.removeItem(at: file) }
    return try read(file.path)
  }

  @Test("a key may be indented or saved on Windows, and an authority may be in DER")
  func keys() throws {
    let key = try ClusterKey()
    let text = String(decoding: try key.text, as: UTF8.self)
    let changed = [text, "  " + text.replacing("\n", with: " \t\n  "), text.replacing("-\n-", with: "--")]
    for bytes in changed.flatMap(savedForms) {
      #expect(try ClusterKey(reading(bytes, WholeFileReader.certificates)).name == key.name)
    }
    let lines = String(decoding: try key.authorities, as: UTF8.self).split(separator: "\n")
    let binary = Bytes(try #require(Data(base64Encoded: lines.filter { !$0.hasPrefix("-") }.joined())))
    _ = try TLSContext(authority: reading(binary, WholeFileReader.certificates))
    #expect(throws: TLSError.self) { try RevokedCertificates(Bytes(binary.dropLast(9))) }
  }

  @Test("a file without an end is refused")
  func endless() {
    #expect(WholeFileReader.bytes(of: "/dev/zero", upTo: 100_000) == nil && errno == EFBIG)
  }

  @Test("suggested commands can be pasted, and keep the cluster protected")
  func advice() {
    let text = StartupInstructions.text(address: "[::1]:1", volume: "my data", key: "k")
    #expect(text.contains("raftnode --ip '[::1]:1' --store database --volume 'my data' --key k\n"))
    #expect(StartupInstructions.text(address: "a:1", volume: "v", key: nil).contains("add --key FILE"))
  }
}
