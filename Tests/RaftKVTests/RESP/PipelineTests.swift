import RaftCore
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("The steps of a Redis pipeline")
struct PipelineTests {
  private typealias Client = RESPConnectionTests.Client

  private static let cachedRead = "CLIENT CACHING YES\nMULTI\nPTTL k\nGET k\nEXEC\n"
  private static let reads = [
    cachedRead, "SELECT 1\nGET k\nSELECT 0\n", "XREAD STREAMS s 0\n", "GET k\nPING\nNOSUCH\nCLIENT ID\n",
    "WATCH k\nGET k\nUNWATCH\n", "WATCH k\nMULTI\nGET k\nEXEC\n", "WATCH k\nGET k\n",
  ]
  private static let writes = [
    "MULTI\nINCR n\nPING\nEXEC\n", "GET k\nINCR n\nECHO e\n", "RPUSH q e\nBLPOP q 0\n",
    "EVAL return(1) 0\nGET\n",
    "WATCH n\nGET n\nMULTI\nINCR n\nEXEC\n", "CLIENT REPLY SKIP\nINCR n\n",
  ]

  @Test("fifty repetitions take at most two steps, and reads take no entry", arguments: reads + writes)
  func fewSteps(lines: String) {
    var client = Client()
    _ = client.send("CLIENT TRACKING ON OPTIN\n" + String(repeating: lines, count: 50))
    #expect((1...2).contains(client.steps.count))
    #expect(client.steps.contains(where: \.isLogged) == Self.writes.contains(lines))
  }

  @Test(
    "a reply with the time or the log's position is made after the requests before it",
    arguments: ["TIME", "ROLE", "CLUSTER SHARDS", "SENTINEL REPLICAS mymaster", "INFO"],
    ["EVAL return(1) 0", "GET k"])
  func progress(reader: String, earlier: String) {
    let connection = Client().connection
    connection.received(Bytes("\(earlier)\r\n\(reader)\r\n".utf8), at: 0)
    var readingCount = 0
    func facts() -> NodeInfoFields {
      readingCount += 1
      return NodeInfoFields()
    }
    #expect(connection.next(facts) != nil && readingCount == 0)
    connection.answer(.success(.replies([.ok])))
    #expect(connection.next(facts) == nil && readingCount > 0)
  }

  @Test("any pipeline has the replies of its requests one by one", arguments: 1...8)
  func sameAsOneByOne(seed: Int) {
    let pieces =
      Self.reads + Self.writes + [
        "MULTI\n", "EXEC\n", "EXEC\n", "DISCARD\n", "WATCH n\n", "UNWATCH\n", "SELECT 1\n", "SELECT 0\n",
        "HELLO 3\n",
        "HELLO 2\n", "GET k\n", "GETEX k\n", "MULTI\nINCR n\nGET k\nGET k\nGET k\nEXEC\n",
      ]
    var (random, together, single) = (RandomSource(seed: UInt64(seed)), Client(), Client())
    // Two replies with the value fit into a step, so steps end at all kinds of places.
    (together.machine.settings[.replyLimit], single.machine.settings[.replyLimit]) = (1_024, 1_024)
    var text = "SET k \(String(repeating: "v", count: 400))\n"
    for _ in 0..<25 {
      let expected = text.split(separator: "\n").map { single.send("\($0)\n") }.joined()
      #expect(together.send(text) == expected, "\(text)")
      text = (0..<10).compactMap { _ in pieces.randomElement(using: &random) }.joined()
    }
    #expect(together.steps.count < single.steps.count)
  }

  @Test(
    "wherever long replies stop a step, each request runs once, and little output waits", arguments: 1...4)
  func longReplies(seed: Int) {
    let pieces =
      Self.writes + ["GETEX k\n", "MULTI\nINCR n\nGET k\nEXEC\n", "WATCH n\nGET k\nMULTI\nINCR n\nEXEC\n"]
    var random = RandomSource(seed: UInt64(seed))
    let lines = (0..<24).compactMap { _ in pieces.randomElement(using: &random) }.joined()
    let text = "SETRANGE k 600000 v\n" + lines + "GET n\n"
    var (together, single) = (Client(), Client())
    let expected = text.split(separator: "\n").flatMap { single.output(for: "\($0)\n") }
    let isSame = together.output(for: text) == expected
    #expect(isSame, "\(text)")
    #expect(together.largestHeldBytes < 3 << 20)
  }

  @Test("steps shrink after a long reply, and grow again")
  func portions() {
    var client = Client()
    _ = client.output(for: "SETRANGE k 1048575 v\nGET k\n" + String(repeating: "INCR n\n", count: 60))
    let counts = client.steps.map { step -> Int in if case .write(let calls) = step { calls.count } else { 0 }
    }
    #expect(counts == [62, 4, 8, 16, 32])
  }

  @Test("commands after one that waits run once, when it has its element")
  func waiting() {
    var (client, other) = (Client(), Client())
    #expect(client.send("INCR n\nBLPOP q 0\nPING\nINCR n\n") == ":1|")
    (other.machine, other.index) = (client.machine, client.index)
    #expect(other.send("GET n\nRPUSH q e\n") == "$1|1|:1|")
    (client.machine, client.index) = (other.machine, other.index)
    client.connection.wake()
    #expect(client.send("") == "*2|$1|q|$1|e|+PONG|:2|")
  }

  @Test("if a step ends between WATCH and EXEC, the keys are watched before they are read again")
  func interruptedWatch() {
    var client = Client()
    begin("WATCH k\nGET k\nMULTI\nINCR k\nEXEC\n", on: client)
    let refusal = Reply.error(CommandError.tooMuchWork.text)
    client.connection.answer(.success(.replies([.bulk("old"), refusal, refusal])))
    #expect(client.send("") == "+OK|$-1|+OK|+QUEUED|*1|:1|")
    #expect(client.steps.map(\.isLogged) == [false, false, true])
  }

  @Test("a pipeline that arrives in two parts takes two steps", arguments: ["", "INCR n\n"])
  func twoParts(write: String) {
    var client = Client()
    begin("GET n\n" + write, on: client)
    client.connection.received(Bytes("GET k\nINCR k\n".utf8), at: 0)
    client.connection.answer(.success(.replies([.null])))
    #expect(client.send("").hasSuffix("|$-1|:1|"))
    #expect(client.steps.count == 1)
  }

  @Test("if the data fills up before a step, only the request that adds data fails")
  func filledUp() {
    var client = Client()
    begin("SET a 1\nGET a\nDEL b\n", on: client)
    client.connection.answer(.failure(.notExecuted(.dataFull)))
    begin("", on: client)
    client.connection.answer(.failure(.notExecuted(.dataFull)))
    #expect(client.send("") == "-\(Reply.dataFullText)|$-1|:0|")
  }

  @Test("a transaction of reads fails as a whole if its user has lost a right", arguments: ["", "WATCH a\n"])
  func revoked(watch: String) {
    var (client, other) = (Client(), Client())
    _ = client.send("ACL SETUSER u on nopass ~* +@all\nAUTH u x\n" + watch + "MULTI\nGET a\nSTRLEN a\n")
    (other.machine, other.index) = (client.machine, client.index)
    #expect(other.send("ACL SETUSER u -strlen\n") == "+OK|")
    (client.machine, client.index) = (other.machine, other.index)
    #expect(client.send("EXEC\n").hasPrefix("-EXECABORT Transaction discarded because of: NOPERM"))
  }

  @Test("if a step fails, the replies between its calls stay in place")
  func failure() {
    var client = Client()
    begin("INCR n\nPING\nGET n\nMULTI\nINCR n\nEXEC\nPING\nGET n\n", on: client)
    client.connection.answer(.failure(.unknown(.snapshot)))
    let codes = client.send("").split(separator: "|").map { $0.prefix(4) }.joined(separator: " ")
    #expect(codes == "-UNK +PON -TRY +OK +QUE -UNK +PON $-1")
  }

  @Test("CLIENT CACHING marks only the next command or transaction of a step")
  func caching() {
    let client = Client()
    begin("CLIENT TRACKING ON OPTIN\nEXISTS a\n" + Self.cachedRead + "TYPE b\n", on: client)
    let names = client.connection.cachedCalls?.compactMap { $0.info?.name }
    #expect(names == ["pttl", "get"])
  }

  @Test("one confirmation of the users serves the requests that had arrived, and no later ones")
  func denials() {
    var client = Client()
    _ = client.send("ACL SETUSER guest on nopass ~* +get\nAUTH guest x\n")
    client.steps = []
    for _ in 0..<2 { _ = client.send(String(repeating: "DEL a\nGET a\n", count: 50)) }
    let confirmations = client.steps.map { $0 == .access(.confirm) }
    #expect(confirmations == [true, false, true, false])
  }

  private func begin(_ text: String, on client: Client) {
    client.connection.received(Bytes(text.utf8), at: 0)
    #expect(client.connection.next { NodeInfoFields() } != nil)
  }
}

extension RESPReplicaOperation {
  fileprivate var isLogged: Bool {
    switch self {
    case .write, .transaction: true
    case .read, .readTransaction, .watch, .namespaces, .backup, .access: false
    }
  }
}
