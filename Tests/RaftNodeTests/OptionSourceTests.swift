import ArgumentParser
import Foundation
import RaftCore
import RaftKV
import RaftKVMachine
import RaftServer
import RaftStore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftOperator
@testable import RaftProcess
@testable import raftnode

@Suite("Options from the environment and from a file")
struct OptionSourceTests {
  private func startup(_ arguments: [String] = [], _ variables: [String: String] = [:], file: Bytes? = nil)
    throws -> ResolvedCommandLine
  {
    let url = FileManager.default.temporaryDirectory.appending(path: "raftnode-\(UUID().uuidString).conf")
    defer { try? FileManager.default.removeItem(at: url) }
    try file.map { try Data($0).write(to: url) }
    return ResolvedCommandLine(
      arguments + (file == nil ? [] : ["--config", url.path]), environment: variables)
  }

  private func node(_ arguments: [String] = [], _ variables: [String: String] = [:], file: Bytes? = nil)
    throws
    -> NodeLaunchConfiguration
  {
    let invocation = try startup(arguments, variables, file: file).invocation
    guard case .run(let options as NodeCommandOptions) = invocation else {
      throw Refusal(line: "\(invocation)")
    }
    return try NodeLaunchConfiguration(options)
  }

  @Test("every option of a node has a variable", .tags(.slow))
  func everyOption() throws {
    let spellings = ManualPage(of: ManPageAndCompletionRoot.self).root.shownArguments.flatMap(\.spellings)
    let names = try MergedNodeOptions(of: NodeCommandOptions.self, [], environment: [:]).names.map {
      "--\($0)"
    }
    #expect(
      Set(spellings.filter { $0.hasPrefix("--") }).subtracting(names) == [
        "--help", "--version", "--check-config",
      ])
  }

  @Test("a limit of the data below 1 MiB causes a warning", arguments: [0, 256, 1_048_576])
  func lowLimit(_ bytes: Int) {
    var settings = InitialClusterSettings()
    settings.changes = [.init(.evictionPolicy, to: 1), .init(.dataLimit, to: bytes)]
    let expected: Bool? = bytes == 256 ? true : nil
    let warns: Bool? = settings.warning?.hasPrefix("--maxmemory is only 256 bytes")
    #expect(warns == expected)
  }

  @Test("every setting of the cluster has an option for its first value")
  func firstSettings() throws {
    let variables = ClusterSetting.ofCluster.map { setting in
      (MergedNodeOptions.variable(of: setting.name), setting.text(of: setting.range.upperBound))
    }
    let plan = try node(["--ip", "a:1"], Dictionary(uniqueKeysWithValues: variables))
    let expected = ClusterSetting.ofCluster.map { SettingChange($0, to: $0.range.upperBound) }
    #expect(Set(plan.settings.firstSettings.changes) == Set(expected))
    let typed = try node(["--ip", "a:1"], file: Bytes("maxmemory 1.5 GB\nmaxmemory-policy ALLKEYS-LRU".utf8))
    #expect(
      typed.settings.firstSettings.changes == [.init(.dataLimit, to: 3 << 29), .init(.evictionPolicy, to: 1)])
    #expect(throws: (any Error).self) { try node(["--ip", "a:1", "--maxmemory-policy", "allkeys-mru"]) }
  }

  @Test("a variable may have a comment, unless a folder has that name, and a switch may be false")
  func comments() throws {
    let plan = try node(
      [], ["RAFTNODE_IP": "'a:1' # mine", "RAFTNODE_VOLUME": "/data  # disk", "RAFTNODE_VERIFY": "false"])
    #expect(plan.settings.volume.path == "/data" && plan.settings.verification == .off)
    let folder = FileManager.default.temporaryDirectory.appending(path: "\(UUID().uuidString)  # disk")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(at: folder) }
    #expect(try node(["--ip", "a:1"], ["RAFTNODE_VOLUME": folder.path]).settings.volume.path == folder.path)
  }

  @Test("RAFTNODE_KEY protects a node, unless the command line has a certificate")
  func key() throws {
    let variables = ["RAFTNODE_IP": "h:1", "RAFTNODE_KEY": "cluster.key\n"]
    #expect(try node([], variables) == plan("--ip", "h:1", "--key", "cluster.key"))
    let own = ["--certificate", "c", "--authority", "a"]
    #expect(try node(own, variables) == plan(["--ip", "h:1"] + own))
    #expect(throws: (any Error).self) { try node(["--ip", "h:1"], ["RAFTNODE_KEY": ""]) }
  }

  @Test("without an authority, a certificate is used beside the key, unless it is from a lower source")
  func certificateForClients() throws {
    let both = try plan("--ip=h:1", "--key=k", "--certificate=c", "--certificate-key=p")
    #expect(try node(["--ip=h:1", "--certificate=c", "--certificate-key=p"], ["RAFTNODE_KEY": "k"]) == both)
    let file = Bytes("certificate = other\ncertificate-key = p\n".utf8)
    #expect(try node(["--ip=h:1"], ["RAFTNODE_KEY": "k", "RAFTNODE_CERTIFICATE": "c"], file: file) == both)
    let leftover = ["RAFTNODE_CERTIFICATE": "c"]
    #expect(try node(["--ip=h:1", "--key=k"], leftover, file: file) == plan("--ip=h:1", "--key=k"))
    let warnings = try startup(["--ip=h:1", "--key=k"], leftover).warnings
    #expect(warnings.count == 1 && warnings[0].contains("RAFTNODE_CERTIFICATE is ignored"))
    let variables = ["RAFTNODE_CERTIFICATE": "c", "RAFTNODE_AUTHORITY": "a"]
    #expect(try node(["--ip=h:1", "--key=k"], variables) == plan("--ip=h:1", "--key=k"))
  }

  @Test("the command line overrides the environment, which overrides the file")
  func order() throws {
    let file = Bytes("ip = f:1\ntimeout = 3\nlog-level = debug\nlease-reads\nleave-on-stop = yes\n".utf8)
    let variables = ["RAFTNODE_IP": "e:1", "RAFTNODE_TIMEOUT": "2", "RAFTNODE_LEASE_READS": "false"]
    #expect(
      try node(["-t", "4"], variables, file: file)
        == plan("--ip=e:1", "-t=4", "--log-level=debug", "--leave-on-stop"))
    #expect(try node(["--ip=h:1", "-d"], ["RAFTNODE_STORE": "memory"]).settings.store == .database)
  }

  @Test(
    "the variables of Kubernetes and of commands are left alone, and a typo is refused unless its option is set"
  )
  func otherVariables() throws {
    var variables = [
      "RAFTNODE_PORT": "tcp://10.0.0.1:5000", "RAFTNODE_SERVICE_HOST": "10.0.0.1", "RAFTNODE_ADDRS": "a:1",
      "RAFTNODE_PORT_5000_TCP_PROTO": "tcp", "RAFTNODE_PEERS_SERVICE_PORT": "5000", "RAFTNODE_PEERS": "",
      "RAFTNODE_SENTINEL_PORT": "tcp://10.0.0.2:26379", "RAFTNODE_TLS_PORT": "tcp://10.0.0.3:6380",
      "RAFTNODE_SOCKETS": "dispatch", "RAFTNODE_TEST_STORE": "database", "RAFTNODE_OPTIONS": "--ip a:1",
    ]
    #expect(try node(["--ip=h:1"], variables) == plan("--ip=h:1"))
    #expect(try startup(["--ip=h:1"], variables).warnings == [])
    variables["RAFTNODE_KEY_FILE"] = "k"
    #expect(throws: (any Error).self) { try node(["--ip=h:1"], variables) }
    #expect(
      try startup(["--ip=h:1", "--key=k"], variables).warnings.first?.hasSuffix("did you mean RAFTNODE_KEY?")
        == true)
  }

  @Test("a number in JSON may have an exponent")
  func exponents() throws {
    let file = try ConfigurationFile(
      #"{"timeout": 1.5E+00, "max-clients": 1e+06, "volume": "1e3"}"#, named: "file")
    #expect(file.entries.map(\.value) == ["1.5", "1000000", "1e3"])
  }

  @Test(
    "the flat forms of common formats mean the same, however they are saved", .tags(.slow),
    arguments: [
      "# one\nip = h:1 # own\npeers = a:1,b:2\n\nvolume = 'my #1'\nlease-reads\n",
      "[raftnode]\nip = \"h:1\"\npeers = [\n  \"a:1\",\n  \"b:2\",\n]\nvolume = \"my #1\"\nlease_reads = true\n",
      "---\nip: h:1\npeers:\n  - a:1\n  - \"b:2\"\nvolume: 'my #1'\nleaseReads: yes\n",
      "{\n\"ip\": \"h:1\", \"peers\": [\"a:1\", \"b:2\"],\n\"volume\": \"my #1\", \"lease-reads\": true}\n",
      "export RAFTNODE_IP=h:1\nRAFTNODE_PEERS=\"a:1 b:2\"\nRAFTNODE_VOLUME='my #1'\nRAFTNODE_LEASE_READS=1",
      "--ip h:1\n\tpeers a:1 b:2  \n; old\n--volume=\"my #1\"\n--lease-reads\n",
    ])
  func formats(_ text: String) throws {
    let expected = try plan("--ip=h:1", "--peers=a:1,b:2", "--volume=my #1", "--lease-reads")
    for file in savedForms(of: text) { #expect(try node(file: file) == expected) }
  }

  @Test("a value that is taken for a comment causes a warning")
  func valueAsComment() throws {
    let warnings = try startup(file: Bytes("ip = h:1 #own\nmaster-name = #1\nlisten = # none".utf8)).warnings
    #expect(warnings.count == 1 && warnings[0].contains(".conf:2: master-name is not set"))
  }

  @Test("stray text that names no new directory causes at most a warning")
  func strayText() throws {
    let directory = FileManager.default.temporaryDirectory.path + "/raftnode-\(UUID().uuidString) ; disk"
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: false)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    for (text, count) in [
      ("volume = \(directory)", 1), ("master-name:\n- a=b", 1), ("volume = /my disk/a=b", 0),
      ("volume = '/none ; disk'", 0), ("restore-from:\n- s3://bucket/a?region=b", 0),
    ] {
      #expect(try ConfigurationFile(text, named: "file").warnings.count == count, "\(text)")
    }
  }

  @Test("an error names the line or the variable")
  func errors() throws {
    for (text, part) in [
      (
        "ip=h:1\nlog-levle=info",
        ".conf:2: 'log-levle' is not a configuration file option; did you mean log-level?"
      ),
      ("ip=h:1\nip=h:2", ".conf:2: ip is already set at"), ("key", ".conf:1: key has no value"),
      ("ip=h:1\n\ntimeout=0", ".conf:3"), ("no-sync=maybe", "it must be true or false"),
      ("[cluster]", ".conf:1: the line is not an option"), ("peers=[a:1", "no closing ]"),
      ("volume = /none --key a", "more than a directory follows volume"),
      ("volume = /none ; the disk", "more than a directory follows volume"),
      ("volume: /none\n- key: a", ".conf:2: '- ' begins an item of a list"),
      ("ip=\"h:1", "no closing quote"), ("{\"ip\":", "not one JSON object"),
    ] {
      let invocation = try startup(file: Bytes(text.utf8)).invocation
      guard case .refuse(let line) = invocation else { throw Refusal(line: "\(text) is taken") }
      #expect(line.contains(part), "\(line)")
    }
    #expect("\(try startup([], ["RAFTNODE_IP": "h"]).invocation)".contains("--ip is from RAFTNODE_IP"))
  }

  @Test(
    "--check-config prints each value as it is understood, with its origin, and reads the key", .tags(.slow))
  func check() throws {
    let invocation = try startup(
      ["--check-config", "--ip", "redis://h:1"], ["RAFTNODE_ELECTION_TIMEOUT": "500ms"],
      file: Bytes("data-bytes-max = 1GB".utf8)
    ).invocation
    guard case .print(let table) = invocation else { throw Refusal(line: "\(invocation)") }
    let rows = table.split(separator: "\n").map { $0.split(separator: " ").joined(separator: " ") }
    for row in ["ip h:1 command line", "election-timeout 0.5 RAFTNODE_ELECTION_TIMEOUT", "timeout 1 default"]
    {
      #expect(rows.contains(row), "\(table)")
    }
    #expect(rows.contains { $0.hasPrefix("data-bytes-max 1073741824 /") && $0.hasSuffix(".conf:1") })
    #expect(
      "\(try startup(["--check-config", "--ip=h:1", "--key=/none"]).invocation)".contains("cannot be read"))
  }

  @Test("buffers follow the memory that the node may use, unless an option sets them")
  func memory() throws {
    func settings(_ memory: Int, _ options: String...) throws -> NodeSettings {
      try NodeLaunchConfiguration(try NodeCommandOptions.parse(["--ip=h:1", "-d"] + options), memory: memory)
        .settings
    }
    let small = try settings(256 << 20)
    #expect(small.replica.logBytesMax == 32 << 20 && small.volume.cacheBytes == 16 << 20)
    #expect(small.replica.requestBytesMax == 16 << 20 && small.replica.raft.uncommittedBytesMax == 16 << 20)
    _ = try small.replica.validated()
    #expect(try settings(256 << 20, "--log-bytes-max=1GB").replica.logBytesMax == 1 << 30)
    #expect(try settings(64 << 30).replica.logBytesMax == 1 << 30)
  }

  @Test(
    "a large machine gets larger buffers, within a quarter of its memory and the room of its disk and log")
  func largeMachine() throws {
    func settings(_ gibibytes: Int, free: UInt64 = 1 << 40, _ options: String...) throws -> NodeSettings {
      let options = try NodeCommandOptions.parse(["--ip=h:1", "-d"] + options)
      return try NodeLaunchConfiguration(options, memory: gibibytes << 30) { _ in (free: free, total: 1 << 40)
      }.settings
    }
    for (memory, cache, buffer) in [(1, 32, 16), (2, 128, 16), (4, 384, 32), (8, 896, 64), (64, 8_064, 64)] {
      let chosen = try settings(memory)
      #expect(chosen.volume.cacheBytes == cache << 20 && chosen.writeBufferBytes == buffer << 20)
      #expect(
        chosen.volume.writeBufferBytes == 16 << 20 && max(chosen.volume.flushBytes, 16 << 20) == buffer << 20)
      #expect(chosen.volume.cacheBytes + 6 * chosen.replica.stateBytes < (memory << 30) / 5)
      #expect(chosen.replica.snapshotBytes >= chosen.replica.stateBytes)
      #expect(min(chosen.replica.flushes.earlyBytes, chosen.replica.stateBytes) == 16 << 20)
    }
    #expect(try settings(3).writeBufferBytes == (2 << 30) / 96)
    #expect(try settings(64, free: 7 << 30).writeBufferBytes == 28 << 20)
    #expect(try settings(64, free: 3 << 30).writeBufferBytes == 16 << 20)
    #expect(try settings(64, "--log-bytes-max=64MB").writeBufferBytes == 16 << 20)
    let given = try settings(64, "--cache-bytes=2MB", "--write-buffer-bytes=32MB")
    #expect(given.volume.cacheBytes == 2 << 20 && given.writeBufferBytes == 32 << 20)
    #expect(given.replica.flushes.earlyBytes == .max)
  }

  @Test("memory is returned after deletions and when the node is idle, but not while the data grows")
  func memoryReturn() {
    var rule = MemoryReleasePolicy()
    let growing = (1...50).map {
      rule.isDue(resident: ($0 * 10 + 20) << 20, data: ($0 * 10) << 20, progress: UInt64($0))
    }
    #expect(!growing.contains(true))
    let deleted = rule.isDue(resident: 520 << 20, data: 0, progress: 51)
    #expect(deleted)
    rule.didReturn(resident: 90 << 20, data: 0)
    let idle = (1...100).filter { _ in rule.isDue(resident: 90 << 20, data: 0, progress: 51) }
    #expect(idle == [1, 2, 15])
  }
}
