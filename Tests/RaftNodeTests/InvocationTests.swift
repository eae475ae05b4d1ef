import Logging
import RaftCore
import RaftKV
import RaftOperator
import RaftServer
import RaftStore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftProcess
@testable import raftnode

/// Returns the plan for a command line.
///
/// - Throws: ``Refusal`` if the command line has no plan.
func plan(_ arguments: [String]) throws -> NodeLaunchConfiguration {
  switch ParsedCommandLine(arguments, of: RaftNodeCommand.self) {
  case .run(let options as NodeCommandOptions): try NodeLaunchConfiguration(options)
  case .refuse(let line): throw Refusal(line: line)
  case let other: throw Refusal(line: "\(other)")
  }
}

func plan(_ arguments: String...) throws -> NodeLaunchConfiguration { try plan(arguments) }

struct Refusal: Error {
  let line: String
}

/// Returns the error message for a command line, or nil if it's valid.
func refusal(_ arguments: [String]) -> String? {
  guard case .refuse(let line) = ParsedCommandLine(arguments, of: RaftNodeCommand.self) else { return nil }
  return line
}

func refusal(_ arguments: String...) -> String? { refusal(arguments) }

/// Returns the text that a command line prints, or nil if it does something else.
func printed(_ arguments: [String]) -> String? {
  guard case .print(let text) = ParsedCommandLine(arguments, of: RaftNodeCommand.self) else { return nil }
  return text
}

@Suite("The original's command line works")
struct OriginalCommandLineTests {
  @Test("a single address starts a cluster of one, with the documented defaults")
  func defaults() throws {
    let plan = try plan("--ip", "127.0.0.1:5000")
    #expect(plan.address.description == "127.0.0.1:5000")
    #expect(plan.peers.isEmpty)
    #expect(plan.settings.volume.path == "./data")
    #expect(plan.settings.store == .log && plan.settings.volume.isSynced)
    #expect(plan.settings.replica.unreachableMilliseconds == 1_000)
    #expect(plan.settings.replica.requestMilliseconds == 10_000)
    #expect(plan.settings.clients.valueBytesMax == 64 << 20)
    #expect(plan.settings.replica.transport.clientConnectionsMax == 10_000)
    #expect(plan.settings.logLevel == .info)
  }

  @Test("peers are separated by commas, and may include the node's own address")
  func peers() throws {
    let plan = try plan(
      "--ip", "10.0.0.1:5000", "--peers", "10.0.0.1:5000,10.0.0.2:5000, node-3.local:5000,[::1]:7")
    #expect(plan.peers.map(\.description) == ["10.0.0.2:5000", "node-3.local:5000", "[::1]:7"])
  }

  @Test("a node may listen at a different address than the one it advertises")
  func listening() throws {
    #expect(try plan("--ip", "h:1").listen.description == "h:1")
    let plan = try plan("--ip", "203.0.113.7:5000", "--listen", "0.0.0.0:5001", "--peers", "h:1")
    #expect(plan.address.description == "203.0.113.7:5000")
    #expect(plan.listen.description == "0.0.0.0:5001")
    #expect(
      refusal("--ip", "h:1", "--listen", "0.0.0.0:0")?.contains("--listen: '0' is not a valid port") == true)
    #expect(refusal("--ip", "0.0.0.0:1", "--peers", "h:1")?.contains("--listen 0.0.0.0:1") == true)
  }

  @Test("both forms of each option are equivalent, with a space or an equals sign")
  func shortAndLong() throws {
    let long = try plan("--ip", "h:1", "--timeout", "0.25", "--volume", "/tmp/d", "--store", "memory")
    #expect(try plan("--ip=h:1", "-t", "0.25", "-v", "/tmp/d", "--store", "memory") == long)
    #expect(try plan("run", "-t=0.25", "--ip=h:1", "-v=/tmp/d", "--store=memory") == long)
    #expect(long.settings.replica.unreachableMilliseconds == 250)
  }

  @Test(
    "every spelling of the database store is accepted",
    arguments: [
      ["--store", "database"], ["--store=database"], ["-d"], ["--database"], ["--store", "database", "-d"],
      ["--store", "database", "--database"], ["--store", "database", "--database", "name"],
      ["--store", "database", "--database=name"], ["--store", "database", "--volume", "./data"],
      ["-d", "--volume", "./data"],
    ])
  func database(_ spelling: [String]) throws {
    let plan = try plan("--ip", "h:1", "-d")
    #expect(plan.settings.store == .database)
    #expect(plan.settings.volume.isSynced)
    // A node may start empty in a directory that its options name, so naming the default one makes a difference.
    let expected =
      spelling.contains("--volume")
      ? try RaftNodeTests.plan(["--ip", "h:1", "-d", "--volume", "./data"]) : plan
    #expect(expected.settings.volume == plan.settings.volume)
    #expect(try RaftNodeTests.plan(["--ip", "h:1"] + spelling) == expected)
    #expect(try RaftNodeTests.plan(spelling + ["--ip", "h:1"]) == expected)
  }

  @Test("a key or certificates protect a node, and contradictory security options are rejected", .tags(.slow))
  func security() throws {
    let plan = try plan("--ip", "h:1", "--key", "k", "--revoked", "r", "--plain-clients", "local")
    #expect(plan.settings.security?.proof == .key("k"))
    #expect(plan.settings.security?.revoked == "r")
    #expect(plan.settings.plainClients == .local)
    #expect(plan.settings.replica.joiningNeedsPermission)
    #expect(
      try !RaftNodeTests.plan("--ip", "h:1", "--key", "k", "--admission", "open").settings.replica
        .joiningNeedsPermission)
    #expect(try RaftNodeTests.plan("--ip", "h:1").settings.replica.joinAdmission == .ask)
    #expect(
      try RaftNodeTests.plan("--ip", "h:1", "--admission=ask").settings.replica.joinAdmission == .askAlways)
    #expect(
      try RaftNodeTests.plan("--ip", "h:1", "--peers", "h:2", "-d", "--elastic").settings.replica
        .joinAdmission == .open)
    for options in [
      ["--key", "k", "--authority", "a"], ["--certificate", "c"], ["--authority", "a"], ["--revoked", "r"],
      ["--plain-clients", "all"], ["--plain-peers", "--timeout=1"],
      ["--key", "k", "--plain-clients", "some"], ["--admission", "closed"],
    ] {
      let line = try #require(refusal(["--ip", "h:1"] + options), "\(options) are not refused")
      #expect(line.contains(options[options.count - 2]), "\(line)")
    }
  }

  @Test(
    "database options are rejected for the memory store",
    arguments: [["--no-sync"], ["--cache-bytes", "1048576"], ["--write-buffer-bytes", "1048576"]])
  func databaseOptions(_ option: [String]) throws {
    let line = try #require(refusal(["--ip", "h:1", "--store", "memory"] + option))
    let needsDatabase = option[0] == "--cache-bytes"
    #expect(line.contains("\(option[0]) requires --store \(needsDatabase ? "" : "log or ")database"))
    #expect((refusal(["--ip", "h:1"] + option) != nil) == needsDatabase)
    _ = try plan(["--ip", "h:1", "-d"] + option)
  }
}

@Suite("Times and sizes")
struct OptionValueTests {
  @Test(
    "seconds may have decimals",
    arguments: [("1", 1_000), ("0.5", 500), (".5", 500), ("2.", 2_000), ("0.0109", 10), ("3600", 3_600_000)])
  func seconds(_ text: String, _ milliseconds: Int) throws {
    #expect(
      try plan("--ip", "h:1", "--timeout", text).settings.replica.unreachableMilliseconds
        == UInt64(milliseconds))
  }

  @Test(
    "times out of range are rejected, and the error names the range", .long,
    arguments: [
      "0", "0.009", "3600.001", "-1", "1e3", "inf", "nan", "0x1", "1,5", ".", "2h", "1x",
      "99999999999999999999",
    ])
  func badSeconds(_ text: String) {
    let line = refusal("--ip", "h:1", "--timeout=\(text)") ?? ""
    #expect(line.hasPrefix("raftnode: --timeout is '\(text)'"))
    #expect(line.contains("; it must be 0.01 to 3600 seconds"))
  }

  @Test(
    "sizes and counts are whole numbers within their range",
    arguments: ["0", "-1", "1.5", "67108865", "1t", "+5"])
  func badSize(_ text: String) {
    #expect(refusal("--ip", "h:1", "--value-bytes-max=\(text)")?.contains("1 to 67108864 bytes") == true)
  }

  @Test("the maximum request size follows the maximum value size, unless it is specified")
  func requestFollowsValue() throws {
    #expect(try plan("--ip", "h:1").settings.clients.requestBytesMax == 128 << 20)
    #expect(
      try plan("--ip", "h:1", "--value-bytes-max", "16777216").settings.clients.requestBytesMax == 64 << 20)
    #expect(
      try plan("--ip", "h:1", "--request-bytes-max", "2000000").settings.clients.requestBytesMax == 2_000_000)
  }

  @Test("a maximum request size without room for the maximum value is rejected")
  func noRoom() {
    #expect(refusal("--ip", "h:1", "--request-bytes-max", "1048576")?.contains("leaves no room") == true)
  }

  @Test(
    "every plan at the limits of the ranges has valid options",
    arguments: [
      ["--value-bytes-max", "1", "--key-bytes-max", "1"],
      ["--value-bytes-max", "16777216", "--key-bytes-max", "1048576", "--request-bytes-max", "134217728"],
      ["--election-timeout", "0.1"], ["--election-timeout", "60"], ["--election-timeout", "0.109"],
      ["--timeout", "0.01"], ["--timeout", "3600"], ["--request-timeout", "0.01"],
      ["--request-timeout", "3600"], ["--log-bytes-max", "67108864"], ["--log-bytes-max", "1099511627776"],
      ["--max-clients", "1"], ["--max-clients", "1000000"],
    ])
  func soundOptions(_ options: [String]) throws {
    let settings = try plan(["--ip", "h:1"] + options).settings
    _ = try settings.replica.validated()
    _ = try settings.clients.validated()
  }
}

@Suite("Wrong options")
struct RefusalTests {
  @Test(
    "an error is one line that names the option and the help to read", .long,
    arguments: [
      ([], "--ip is missing"),
      (["--peers", "a:1"], "--ip is missing"),
      (["--ip"], "--ip"),
      (["--ip", "nonsense"], "--ip: 'nonsense' has no port"),
      (["--ip", "h:0"], "--ip: '0' is not a valid port"),
      (["--ip", "h:65536"], "--ip: '65536' is not a valid port"),
      (["--ip", "999.0.0.1:5"], "--ip: '999.0.0.1' is not a valid host"),
      (["--ip", "h:1", "--peers", "a"], "--peers: 'a' has no port"),
      (["--ip", "h:1", "--peers", "a:1,a:1"], "--peers names a:1 twice"),
      (["--ip", "h:1", "--peers", "a:1", "b:1"], "Unexpected argument 'b:1'"),
      (["--ip", "0.0.0.0:1", "--peers", "a:1"], "--ip 0.0.0.0:1 is not an address that peers can dial"),
      (["--ip", "h:1", "--ip", "i:1"], "--ip is given more than once"),
      (["--ip", "h:1", "-t", "1", "--timeout", "2"], "--timeout is given more than once"),
      (["--ip", "h:1", "--store", "disk"], "--store is 'disk'; it must be log, database or memory"),
      (["--ip", "h:1", "--store", "memory", "-d"], "--store memory and -d contradict each other"),
      (
        ["--ip", "h:1", "--store", "memory", "--database"],
        "--store memory and --database contradict each other"
      ),
      (
        ["--ip", "h:1", "--database", "name"],
        "--database takes a name ('name') only with --store database"
      ),
      (["--ip", "h:1", "-d", "name"], "Unexpected argument 'name'"),
      (["--ip", "h:1", "--volume", ""], "--volume is empty"),
      (
        ["--ip", "h:1", "--log-level", "loud"], "--log-level is 'loud'; it must be trace, debug, info"
      ),
      (["--ip", "h:1", "--timeout="], "Missing value for '--timeout <seconds>'"),
      (["--ip", "h:1", "--frobnicate"], "Unknown option '--frobnicate'"),
      (
        ["--ip", "h:1", "--max-clients", "none"],
        "--max-clients is 'none'; it must be 1 to 1000000 connections"
      ),
    ])
  func oneLine(_ arguments: [String], _ part: String) throws {
    let line = try #require(refusal(arguments))
    #expect(line.hasPrefix("raftnode: "))
    #expect(line.contains(part))
    #expect(!line.contains("\n"))
    #expect(line.hasSuffix("(see raftnode \(arguments.first?.hasPrefix("-") == true ? "run " : "")--help)"))
  }

  @Test("more than 63 other nodes are rejected")
  func tooManyPeers() {
    let peers = (1...64).map { "10.0.0.\($0):5000" }.joined(separator: ",")
    #expect(refusal("--ip", "10.0.1.1:5000", "--peers", peers)?.contains("at most 64") == true)
  }
}

@Suite("Help")
struct HelpTests {
  @Test(
    "the long help shows all options, examples and exit statuses", .tags(.slow),
    arguments: [["run", "--help"], ["help", "run"]])
  func help(_ arguments: [String]) throws {
    let text = try #require(printed(arguments))
    for option in [
      "--ip <host:port>", "--peers", "--store", "-d", "--database", "-v, --volume", "-t, --timeout",
      "--log-level",
      "--election-timeout", "--request-timeout", "--key-bytes-max", "--value-bytes-max",
      "--request-bytes-max",
      "--max-clients", "--log-bytes-max", "EXAMPLES", "EXIT STATUS",
    ] {
      #expect(text.contains(option), "the help does not name \(option)")
    }
    for status in ExitStatus.allCases { #expect(text.contains("\(status.rawValue)")) }
  }

  @Test("the version is one line")
  func version() {
    #expect(printed(["--version"]) == "raftnode 0.11.0")
  }
}
