import RaftCore
import RaftKVSupport
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine

private func bytes(_ text: String) -> Bytes { Bytes(text.utf8) }

@Suite("A Redis client's connection")
struct RESPConnectionTests {
  /// A connection to a state machine that responds when told to.
  struct Client {
    var connection: RESPConnection
    var machine = KeyValueMachine()
    var index: UInt64 = 0
    /// The time in milliseconds.
    var now: UInt64 = 1_000
    var steps: [RESPReplicaOperation] = []
    var facts = NodeInfoFields()
    /// The largest number of bytes sent at once.
    var largestChunk = 0
    var largestHeldBytes = 0
    var knowsUsers = true

    /// Creates a client with small limits.
    init() {
      var options = RESPOptions()
      (options.valueBytesMax, options.transactionCountMax) = (1 << 20, 10_000)
      connection = RESPConnection(id: 7, options: options)
      (machine.settings[.workLimit], machine.settings[.replyLimit]) = (50, 8 << 20)
    }

    /// Sends lines, executes the resulting operations, and returns the replies.
    mutating func send(_ text: String) -> String {
      String(decoding: output(for: text), as: UTF8.self).replacing("\r\n", with: "|")
    }

    mutating func output(for text: String) -> Bytes {
      connection.received(bytes(text.replacing("\n", with: "\r\n")), at: now)
      var output: Bytes = []
      while true {
        connection.state.gate.users =
          machine.users.isOpen && connection.state.session.login.isAnonymous ? nil : machine.users
        let step = connection.next { [facts] in facts }
        let piece = connection.takeOutput()
        largestChunk = max(largestChunk, piece.count)
        output += piece
        if let step {
          steps.append(step)
          answer(step)
          largestHeldBytes = max(largestHeldBytes, connection.heldBytes)
        } else if piece.isEmpty, !connection.hasMore {
          return output
        }
      }
    }

    private mutating func answer(_ step: RESPReplicaOperation) {
      index += 1
      let context = ApplyContext(revision: index, time: 1_000)
      let login = connection.state.session.login
      switch step {
      case .write(let calls):
        var outcome = machine.apply(login.marking(.pipeline(calls)), at: context)
        // The handler retries a step that was postponed.
        if outcome == .replies([]) {
          outcome = machine.apply(login.marking(.run(calls, marks: [.resumable, .retry])), at: context)
        }
        connection.answer(.success(outcome))
      case .transaction(let calls, let watched):
        connection.answer(
          .success(
            machine.apply(login.marking(.run(calls, watched: watched, marks: .transaction)), at: context)))
      case .read(let calls):
        guard case .replies(let replies) = machine.read(login.marking(.run(calls))) else { return }
        connection.answer(.success(.replies(replies)))
      case .readTransaction(let calls, let watched):
        connection.answer(
          .success(machine.read(login.marking(.transaction(calls, watched: watched))).outcome))
      case .watch(let keys):
        guard case .versions(let versions) = machine.read(.versions(keys)) else { return }
        connection.answer(versions: .success(versions))
      case .namespaces:
        guard case .namespaces(let names) = machine.read(.namespaces) else { return }
        connection.answer(namespaces: .success(names))
      case .backup: connection.answer(backup: .ok)
      case .access(let step): connection.answer(access: carryOut(step, at: context))
      }
    }

    /// Logs in without checking passwords. Those of existing users are always accepted.
    private mutating func carryOut(_ step: AuthOrACLOperation, at context: ApplyContext) -> UserTableResult {
      let login = connection.state.session.login
      switch step {
      case .confirm: return knowsUsers ? .confirmed : .unconfirmed
      case .users: return .users(.success(machine.users))
      case .logIn(let credentials):
        guard let user = machine.users[credentials.user]?.user, user.isOn else {
          return .loggedIn(.failure(.wrong))
        }
        return .loggedIn(.success(Login(user: user.name, generation: user.generation)))
      case .change(let name, let rules):
        var user = machine.users[name]?.user ?? User(name: name)
        do throws(CommandError) { try user.apply(rules) } catch {
          return .changed(.failure(.refused(error.text)))
        }
        let change = UserChange(name: name, expected: user.generation, user: user)
        _ = machine.apply(login.marking(.users([change])), at: context)
        return .changed(.success(index))
      case .remove(let names):
        let changes = names.map {
          UserChange(name: $0, expected: machine.users.expectedGeneration(of: $0), user: nil)
        }
        _ = machine.apply(login.marking(.users(changes)), at: context)
        return .removed(.success(changes.count))
      }
    }
  }

  @Test("a node that can't learn the current rights forbids no command on data")
  func unconfirmedPermissions() {
    var client = Client()
    #expect(client.send("ACL SETUSER guest on nopass ~* +get\nAUTH guest x\n") == "+OK|+OK|")
    for (knowsUsers, request, code) in [
      (false, "SET a 1", "-LOADING"), (false, "CLIENT LIST", "-NOPERM"), (true, "SET a 1", "-NOPERM"),
      (true, "GET a", "$-1"),
    ] {
      client.knowsUsers = knowsUsers
      #expect(client.send(request + "\n").hasPrefix(code))
    }
  }

  @Test("replies are in order, and consecutive commands run together")
  func groups() {
    var client = Client()
    #expect(
      client.send("SET a 1\nINCR a\nGET a\nGET b\nPING\nSET b x\nNOSUCH\nGET b\n")
        == "+OK|:2|$1|2|$-1|+PONG|+OK|-ERR unknown command 'NOSUCH', with args beginning with: |$1|x|")
    let sizes = client.steps.map { step in
      switch step {
      case .write(let calls): "w\(calls.count)"
      case .read(let calls): "r\(calls.count)"
      default: "?"
      }
    }
    #expect(sizes == ["w6"])
  }

  @Test("reads between writes see the writes before them and no others, in one step")
  func alternating() {
    var client = Client()
    #expect(client.send("SET a 1\nGET a\nSET a 2\nGET a\n") == "+OK|$1|1|+OK|$1|2|")
    #expect(client.steps.count == 1)
    // Many reads after the last write form a separate step, which runs on one node.
    #expect(client.send("SET a 3\n" + String(repeating: "GET a\n", count: 20)).hasPrefix("+OK|$1|3|"))
    #expect(client.steps.count == 3)
  }

  @Test("transactions run as a unit, with their local replies, or not at all")
  func transactions() {
    var client = Client()
    #expect(
      client.send("MULTI\nSET a 1\nPING\nINCR a\nEXEC\n") == "+OK|+QUEUED|+QUEUED|+QUEUED|*3|+OK|+PONG|:2|")
    #expect(
      client.send("MULTI\nMULTI\nWATCH a\nDISCARD\nDISCARD\nEXEC\n").contains(
        "-ERR MULTI calls can not be nested|-ERR WATCH inside MULTI is not allowed|+OK|-ERR DISCARD without MULTI|-ERR EXEC without MULTI|"
      ))
    #expect(
      client.send("MULTI\nSET a\nSET a 5\nEXEC\nGET a\n")
        == "+OK|-ERR wrong number of arguments for 'set' command|+QUEUED|-EXECABORT Transaction discarded because of previous errors.|$1|2|"
    )
    #expect(client.send("WATCH a b\nMULTI\nSET a 3\nEXEC\n") == "+OK|+OK|+QUEUED|*1|+OK|")
    // A client's own write breaks its watch, just like any other client's.
    #expect(client.send("WATCH a\nSET a 4\nMULTI\nSET a 5\nEXEC\nGET a\n") == "+OK|+OK|+OK|+QUEUED|*-1|$1|4|")
    #expect(
      client.send("WATCH a\nSET a 6\nUNWATCH\nMULTI\nSET a 7\nEXEC\n") == "+OK|+OK|+OK|+OK|+QUEUED|*1|+OK|")
    #expect(
      client.send("SELECT 2\nMULTI\nSET a other\nSELECT 0\nGET a\nEXEC\n")
        == "+OK|+OK|+QUEUED|+QUEUED|+QUEUED|*3|+OK|+OK|$1|7|")
  }

  @Test("connection settings in a transaction take effect when it runs, and only then")
  func settingInTransactions() {
    var client = Client()
    #expect(client.send("MULTI\nSELECT 1\nDISCARD\nSET k v\nSELECT 0\nGET k\n").hasSuffix("+OK|+OK|$1|v|"))
    #expect(client.send("WATCH k\nSET k w\nMULTI\nSELECT 1\nEXEC\nGET k\n").hasSuffix("+QUEUED|*-1|$1|w|"))
    // A transaction can't cancel a watch, because the watch is checked when the transaction starts.
    #expect(client.send("WATCH k\nSET k x\nMULTI\nUNWATCH\nEXEC\n").hasSuffix("+QUEUED|*-1|"))
    #expect(client.send("MULTI\nHELLO 3\nGET none\nDISCARD\nGET none\n").hasSuffix("+OK|$-1|"))
    #expect(client.send("MULTI\nGET none\nHELLO 3\nGET none\nEXEC\nGET none\n").hasSuffix("*0|_|_|"))
    #expect(client.send("MULTI\nCLIENT KILL ID 7 SKIPME no\nDISCARD\nPING\n").hasSuffix("+OK|+PONG|"))
    #expect(
      client.send("MULTI\nEXEC now\nEXEC\n").hasSuffix(
        "-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command|"
          + "-ERR EXEC without MULTI|"))
  }

  @Test(
    "a long transaction waits in bundles, and each command has its reply and statistics"
  )
  func bundles() {
    let mixed = (0..<1_500).map {
      "INCR n\nLPUSH n wrong\nBLPOP none 0\nSET k\($0) \(String(repeating: "v", count: $0 % 300))x\n"
    }
    let unusual = "SELECT 1\nPUBLISH news 1\nOBJECT ENCODING n\nHELLO 3\nGET none\n"
    let text = "MULTI\n" + mixed.joined() + unusual + String(repeating: "SET n 1\n", count: 3_000)
    var client = Client()
    client.machine.settings = ClusterSettings()
    _ = client.send(text)
    #expect(client.connection.heldBytes < 3 * text.utf8.count)
    let replies = client.send("EXEC\nDBSIZE\nSELECT 0\nDBSIZE\n")
    let wrongType = "-WRONGTYPE Operation against a key holding the wrong kind of value"
    let isComplete = replies.hasPrefix("*9005|" + (1...1_500).map { ":\($0)|\(wrongType)|*-1|+OK|" }.joined())
    #expect(isComplete && replies.hasSuffix("+OK|:1|+OK|:1501|"))
    let calls: [KeyValueCall] = if case .transaction(let calls, _) = client.steps[0] { calls } else { [] }
    #expect(calls.contains { $0.isBundle })
    var machine = KeyValueMachine()
    let counts = CommandCounts()
    if case .replies(let replies) = machine.apply(
      .run(calls, marks: .transaction), at: ApplyContext(revision: 1, time: 1))
    {
      counts.note(calls, in: calls.indices, replies, nanoseconds: 1)
    }
    #expect(counts.commands.map { "\($0.name) \($0.calls) \($0.failed)" }.contains("lpush 1500 1500"))
  }

  @Test("an error that quotes the client's input is one reply")
  func injection() {
    var client = Client()
    let request = "*4\n$6\nEXPIRE\n$1\nk\n$1\n1\n$9\na\n+OK\nb\nPING\n"
    #expect(client.send(request) == "-ERR Unsupported option a  +OK  b|+PONG|")
  }

  @Test("a client can turn off replies")
  func silence() {
    var client = Client()
    #expect(client.send("CLIENT REPLY OFF\nSET a 1\nGET a\nCLIENT REPLY ON\nGET a\n") == "+OK|$1|1|")
    #expect(client.send("CLIENT REPLY SKIP\nSET a 2\nGET a\n") == "$1|2|")
  }

  @Test("reads with large replies run in steps, and the replies are the same", .long)
  func largeAnswers() {
    var client = Client()
    let value = String(repeating: "v", count: 1 << 20)
    #expect(client.send("*3\n$3\nSET\n$1\nk\n$\(value.count)\n\(value)\n") == "+OK|")
    client.steps = []
    let answer = client.send(String(repeating: "GET k\n", count: 40))
    #expect(answer.utf8.count == 40 * (value.count + 10))
    #expect(client.steps.count == 10)
    // A chunk is never larger than one step's reads plus the reply that exceeds the limit.
    #expect(client.largestChunk <= ReplySizeLimit.readBytes + value.count + 1_000)
    // The same holds for replies from the connection itself.
    let words = String(repeating: "x", count: 1_000)
    #expect(client.send(String(repeating: "ECHO \(words)\n", count: 4_000)).utf8.count == 4_000 * 1_007)
    #expect(client.largestChunk <= ReplySizeLimit.readBytes + value.count + 1_000)
  }

  @Test("the replies of a transaction are limited, and beyond the limit nothing runs")
  func largeTransactions() {
    var client = Client()
    let value = String(repeating: "v", count: 1 << 20)
    _ = client.send("*3\n$3\nSET\n$1\nk\n$\(value.count)\n\(value)\n")
    let answer = client.send(
      "MULTI\n" + String(repeating: "GET k\n", count: 12) + "GETDEL k\nEXEC\nSTRLEN k\n")
    let refusal = CommandError.over(.replyLimit, of: client.machine.settings)
    #expect(
      answer.hasSuffix("|-EXECABORT Transaction discarded because of: \(refusal.message)|:\(value.count)|"))
    #expect(
      client.send("*41\n$4\nMGET\n" + String(repeating: "$1\nk\n", count: 40))
        == "-\(refusal.text)|")
  }

  @Test(
    "a pipeline of writes with large replies or much work runs in steps, and loses nothing", .long)
  func largePipelines() {
    var client = Client()
    let value = String(repeating: "v", count: 1 << 20)
    let keys = (10..<40).map { "k\($0)" }
    for key in keys { _ = client.send("*3\n$3\nSET\n$3\n\(key)\n$\(value.count)\n\(value)\n") }
    client.steps = []
    let answer = client.send(keys.map { "GETDEL \($0)\n" }.joined() + "SET k10 1\nGETDEL k10\n")
    #expect(answer == String(repeating: "$\(value.count)|\(value)|", count: keys.count) + "+OK|$1|1|")
    // Each MiB of replies ends a step.
    #expect(client.steps.count == 31)
    #expect(client.send("DBSIZE\n") == ":0|")
    // Repeated copies of a long value, of which an entry fits only a few.
    for _ in 0..<16 { _ = client.send("*3\n$6\nAPPEND\n$1\na\n$\(value.count)\n\(value)\n") }
    client.steps = []
    #expect(
      client.send(String(repeating: "COPY a b REPLACE\n", count: 10)) == String(repeating: ":1|", count: 10))
    #expect((3...10).contains(client.steps.count))
  }

  /// A linear search of the watched keys for each new one would take minutes here.
  @Test(
    "any number of keys can be watched, each once, in the state first seen", .long, .realTime,
    .timeLimit(.minutes(1)))
  func manyWatches() {
    var options = RESPOptions()
    options.watchedMax = 100_000
    var client = Client()
    client.connection = RESPConnection(id: 7, options: options)
    for first in stride(from: 100_000, to: 200_000, by: 20) {
      let keys = (first..<first + 20).map { "$7\r\nk\($0)\r\n" }.joined()
      client.connection.received(bytes("*21\r\n$5\r\nWATCH\r\n" + keys), at: client.now)
      #expect(client.send("") == "+OK|")
    }
    #expect(client.send("WATCH one more\n").hasPrefix("-ERR too many keys are watched"))
    #expect(client.connection.pipeline.watched.count == 100_000)
    #expect(client.send("SET k100000 1\nUNWATCH\nWATCH a a\nWATCH a b\n") == "+OK|+OK|+OK|+OK|")
    #expect(client.connection.pipeline.watched.keys.map(\.key) == [bytes("a"), bytes("b")])
  }

  @Test("a few bytes cannot create a long value")
  func shortRequestsForLongValues() {
    var client = Client()
    #expect(
      client.send("SETRANGE k 1048576 x\nSETRANGE k 1048575 x\nSETBIT k 8388608 1\nSETBIT k 8388607 1\n")
        == "-ERR string exceeds maximum allowed size (proto-max-bulk-len)|:1048576|"
        + "-ERR bit offset is not an integer or out of range|:0|")
    #expect(client.send("SETRANGE k 9223372036854775807 x\n").hasPrefix("-ERR string exceeds"))
  }

  @Test("databases are namespaces")
  func databases() {
    var client = Client()
    #expect(
      client.send("SET k 0\nSELECT 1\nGET k\nSET k 1\nSELECT shop\nSET k s\nSELECT 16\nSELECT 0\nGET k\n")
        == "+OK|+OK|$-1|+OK|+OK|+OK|-ERR DB index is out of range|+OK|$1|0|")
    #expect(client.send("NAMESPACES\n") == "*3|$1|1|$7|default|$4|shop|")
  }

  @Test("a client can choose the protocol version")
  func hello() {
    var client = Client()
    #expect(
      client.send("GET none\nHELLO 3\nGET none\nHELLO 4\nHELLO x\n").hasPrefix("$-1|%7|$6|server|$5|redis|"))
    #expect(
      client.send("GET none\nCLIENT ID\nCLIENT GETNAME\nCLIENT SETNAME me\nCLIENT GETNAME\n")
        == "_|:7|_|+OK|$2|me|")
    #expect(client.send("RESET\nGET none\nCLIENT GETNAME\n") == "+RESET|$-1|$-1|")
    #expect(client.send("QUIT\nPING\n") == "+OK|")
    #expect(client.connection.isFinished)
  }

  @Test("cluster errors say whether a command may have run")
  func failures() {
    let client = Client()
    client.connection.received(bytes("SET a 1\r\nSET b 1\r\nGET a\r\n"), at: 0)
    #expect(client.connection.next { NodeInfoFields() } != nil)
    client.connection.answer(.failure(.unknown(.snapshot)))
    #expect(
      client.connection.next { NodeInfoFields() } != nil, "the read behind the writes is asked by itself")
    client.connection.answer(.failure(.notExecuted(.noLeader)))
    let lines = String(decoding: client.connection.takeOutput(), as: UTF8.self).split(separator: "\r\n")
    #expect(lines.map { $0.prefix(9) } == ["-UNKNOWN ", "-UNKNOWN ", "-TRYAGAIN"])
    #expect(
      TransientFailure(.notExecuted(.tooLarge)) == nil && Reply.tooLargeText.hasPrefix("ERR not executed"))
  }

  @Test("oversized keys and values are rejected, and the connection stays open")
  func limits() {
    var client = Client()
    let (key, value) = (String(repeating: "k", count: 5_000), String(repeating: "v", count: 1 << 20 + 1))
    #expect(
      client.send("GET \(key)\nPING\n") == "-ERR key is too long (5000 bytes; the limit is 4096)|+PONG|")
    let long = "*3\n$3\nSET\n$1\nk\n$\(value.utf8.count)\n\(value)\nPING\n"
    #expect(client.send(long).hasPrefix("-ERR string exceeds maximum allowed size"))
  }

  @Test("a value of many megabytes is rejected with the limit, and the connection stays open", .long)
  func hugeValue() {
    var client = Client()
    let start = "*3\n$3\nSET\n$1\nk\n$20000000\n"
    #expect(client.send(start) == "")
    for _ in 0..<20 {
      #expect(client.send(String(repeating: "v", count: 1_000_000)) == "")
      #expect(client.connection.heldBytes < 1_000)
    }
    let answer = client.send("\nPING\n")
    #expect(answer.contains("(20000000 bytes; the limit is 1048576, set by --value-bytes-max)|+PONG|"))
  }

  @Test("an incomplete request times out, and idle connections stay open")
  func deadline() {
    var client = Client()
    #expect(client.send("PING\nMULTI\n") == "+PONG|+OK|")
    #expect(client.connection.nextDeadline == nil)
    client.now = 5_000
    _ = client.send("*2\n$4\n")
    // An occasional byte doesn't help.
    client.now = 14_000
    _ = client.send("E")
    #expect(client.connection.nextDeadline == 15_000)
    // The client isn't late if the node has paused reading.
    client.connection.advance(to: 15_000, isReading: false)
    #expect(client.connection.nextDeadline == 25_000)
    client.connection.advance(to: 24_999, isReading: true)
    #expect(!client.connection.isFinished)
    client.connection.advance(to: 25_000, isReading: true)
    #expect(client.send("CHO\n") == "-ERR the request did not arrive whole within 10000 milliseconds|")
    #expect(client.connection.isFinished)
    #expect(client.connection.heldBytes < 100)
  }

  @Test(
    "a client with many commands lets others take turns", arguments: ["", "CLIENT REPLY OFF\r\n"])
  func turns(_ first: String) {
    let connection = RESPConnection(id: 7)
    connection.received(Bytes((first + String(repeating: "PING\r\n", count: 1_000)).utf8), at: 0)
    var (turns, answers) = (0, 0)
    repeat {
      #expect(connection.next { NodeInfoFields() } == nil)
      let output = connection.takeOutput()
      #expect(output.count <= 64 * 7)
      (turns, answers) = (turns + 1, answers + output.count / 7)
    } while connection.hasMore
    #expect(turns == 16 && answers == (first.isEmpty ? 1_000 : 0))
  }

  @Test("after a request that arrives in time, piece by piece, the next one has the full time")
  func deadlineOfEach() {
    var client = Client()
    for _ in 0..<3 {
      _ = client.send("*1\n$4\nPI")
      let deadline = client.now + 10_000
      #expect(client.connection.nextDeadline == deadline)
      client.now += 9_000
      #expect(client.send("NG\n") == "+PONG|")
      #expect(client.connection.nextDeadline == nil)
    }
  }

  @Test("time in which the node didn't read doesn't count for a request, and a large one has longer")
  func deadlineAfterPause() {
    var client = Client()
    client.connection.noteNotReading(at: 60_000)
    _ = client.send("*3\n$3\nSET\n$1\nk\n$1048576\n" + String(repeating: "v", count: 1 << 20))
    #expect(client.connection.nextDeadline == 70_000)
    client.connection.advance(to: 70_000, isReading: true)
    #expect(client.connection.nextDeadline == 71_000)
    client.connection.advance(to: 71_000, isReading: true)
    #expect(client.send("").hasPrefix("-ERR the request did not arrive whole"))
  }

  @Test("the memory that a client uses is counted: watches, queued commands, names")
  func held() {
    var client = Client()
    #expect(client.connection.heldBytes < 10)
    let key = String(repeating: "k", count: 4_000)
    _ = client.send("WATCH" + (0..<10).map { " \($0)\(key)" }.joined() + "\n")
    #expect(client.connection.heldBytes > 40_000)
    _ = client.send("UNWATCH\nMULTI\n" + String(repeating: "MGET a b c d\n", count: 1_000))
    #expect(client.connection.heldBytes > 1_000 * 110)
    _ = client.send("DISCARD\nCLIENT SETNAME \(String(repeating: "n", count: 50_000))\n")
    #expect(client.connection.heldBytes > 50_000)
    _ = client.send("RESET\n")
    #expect(client.connection.heldBytes < 10)
  }

  @Test("a transaction of commands with large local replies has a limit, too", .long)
  func commandsInTransactions() {
    var client = Client()
    let answer = client.send(
      "MULTI\n" + String(repeating: "COMMAND\n", count: 1_000) + "SELECT 1\nEXEC\nSET k 1\nNAMESPACES\n")
    #expect(answer.utf8.count < 2 * ReplySizeLimit.entryBytes)
    #expect(answer.contains("-" + CommandError.answersTooLong.text))
    #expect(answer.hasSuffix("+OK|*1|$1|1|"))
    let words = String(repeating: "$3\nget\n", count: 250_000)
    #expect(
      client.send("*250002\n$7\nCOMMAND\n$4\nINFO\n" + words).hasPrefix("-ERR the answer would have more"))
  }
}
