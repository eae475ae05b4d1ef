import RaftCore
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("Pipelines of JSON requests")
struct JSONPipelineTests {
  private let put = #"{"type":"put","key":"k","value":1}"#
  private let get = #"{"type":"get","key":"k"}"#

  /// Returns a client that has sent requests, whose operations wait for the test.
  private func holding(_ requests: [String], after first: String = "") -> TestClient {
    var client = TestClient()
    _ = client.ask(first + "\n")
    (client.joinsReads, client.isHolding) = (true, true)
    client.send(requests.map { $0 + "\n" }.joined())
    return client
  }

  @Test(
    "100 short requests start together, and get the answers that they get one by one",
    arguments: 1...20 as ClosedRange<UInt64>)
  func mixed(seed: UInt64) {
    var random = RandomSource(seed: seed)
    let between: [String] =
      (0..<98).map { number in
        let key = #""key":"k\#(random.next() % 5)","namespace":"n\#(random.next() % 3)""#
        let forms = [
          #""put","value":\#(number)"#, #""put","value":"é\n","ttl":9"#,
          #""put","value":[],"if_absent":true"#,
          #""incr""#, #""delete""#, #""get""#, #""get","version":true,"ttl":true"#,
          #""get","consistency":"stale""#,
          #""scan","limit":2,"version":true"#, #""scan","to":"k3","values":false"#,
          #""namespaces","limit":2"#, #""ping""#,
        ]
        return #"{"type":\#(forms[Int(random.next() % UInt64(forms.count))]),\#(key)}"#
      }
    // A stale read before the first write would be answered first, by the node alone.
    let requests = [put] + between + [put]
    var (client, single) = (holding(requests), TestClient())
    #expect(client.held.count == 100)
    while !client.held.isEmpty { client.release() }
    let expected = requests.map { single.ask($0 + "\n") }
    #expect(client.takeLines() == expected)
  }

  @Test("reads without writes stay out of the log")
  func onlyReads() {
    let client = holding(Array(repeating: get, count: 100))
    #expect(client.held.count == 100)
    #expect(!client.held.contains { client.connection.pipeline.isLogged($0.number) })
  }

  @Test(
    "reads of a long value wait for writes, and few of them run together",
    arguments: [#"{"type":"get","key":"k"}"#, #"{"type":"scan"}"#])
  func longValues(read: String) {
    let long = #"{"type":"put","key":"k","value":"\#(String(repeating: "x", count: 200_000))"}"#
    #expect(holding([put, read, put], after: long).held.count == 1)
    #expect(holding(Array(repeating: read, count: 100), after: long).held.count == 16)
  }

  @Test(
    "a read that fails in the log runs again only if no later write can have run",
    arguments: [nil, ReplicaError.unknown(.deadline), .notExecuted(.busy)])
  func failedRead(later: ReplicaError?) {
    var client = holding([get, put])
    client.connection.pipeline.postpone(client.held[0].operation, 0)
    client.send(put + "\n")
    let early = client.connection.pipeline.resume()
    #expect(early == nil)
    if let later { client.fail(later, at: 1) } else { client.release(at: 1) }
    let resumed = client.connection.pipeline.resume()
    #expect(resumed?.0 == 0)
    #expect(client.connection.pipeline.mayRetry(0) == (later?.mayHaveRun == false))
    #expect(client.held.count == 1, "the last put waits for the read")
  }

  @Test("a stale read before the writes stays out of the log")
  func leadingStaleRead() {
    let client = holding([#"{"type":"get","key":"k","consistency":"stale"}"#, put])
    #expect(client.held.count == 1)
    #expect(!client.connection.pipeline.isLogged(0))
  }

  @Test(
    "the size of the members decides whether a read is short, and whether the log runs it",
    arguments: ["SET k", "HSET k f", "RPUSH k", "XADD k * f"], [1_000, 200_000, 600_000])
  func largeMembers(command: String, size: Int) throws {
    var client = TestClient()
    let words = command.utf8.split(separator: 0x20).map { Bytes($0) } + [Bytes(repeating: 0x61, count: size)]
    _ = client.apply(.run([KeyValueCall(namespace: NumberedDatabases.first, arguments: words)]))
    let page = PageQuery(namespace: NumberedDatabases.first, from: [], to: nil, limit: 1, bytesMax: 1)
    for query in [KeyValueQuery.get(namespace: NumberedDatabases.first, key: words[1]), .page(page)] {
      #expect(client.machine.expectsShortAnswer(to: query) == (size == 1_000))
      let read = try #require(LoggedReadQuery(query))
      let answer = read.answer(in: client.apply(read.command))
      #expect(answer == (size == 600_000 ? nil : client.machine.read(query)))
    }
  }

  @Test("from level 9, the rank of a logged read decides how much its value may have grown")
  func grownValues() throws {
    var client = TestClient()
    _ = client.apply(.run([MachineLog.call("SETRANGE k 1048576 v")]))
    var read = try #require(
      LoggedReadQuery(.lookup(namespace: NumberedDatabases.first, key: Bytes("k".utf8))))
    for rank in [1, 64, 65, 255] as [UInt8] {
      read.rank = rank
      let isAnswered = client.apply(read.command) != .changed
      #expect(isAnswered == (rank <= 64))
      #expect(KeyValueMachine.level(of: read.command) == 9)
    }
  }

  @Test("a long pipeline survives a packet that ends between a request and its newline")
  func splitBeforeNewline() {
    var client = TestClient()
    client.send(Array(repeating: get, count: 20).joined(separator: "\n"))
    client.send("\n" + get)
    #expect(client.takeLines().count == 21)
    client.wait(client.connection.options.singleUseMilliseconds)
    #expect(client.connection.isFinished)
  }

  @Test("a read in the log needs level 8, and the rights of its user")
  func levelAndPermissions() throws {
    let read = try #require(LoggedReadQuery(.get(namespace: [1], key: [2])))
    #expect(KeyValueMachine.level(of: read.command) == 8)
    var machine = KeyValueMachine()
    let stranger = Login(user: [3], generation: 1)
    let outcome = machine.apply(.by(stranger, read.command), at: ApplyContext(revision: 1, time: 0))
    #expect(read.answer(in: outcome) == .forbidden(needsLogin: true))
  }

  @Test("a plain run ends at the first special byte, wherever that is", arguments: [false, true])
  func plainRuns(isASCII: Bool) {
    for byte in UInt8.min...UInt8.max {
      let isSpecial = byte < 0x20 || byte == 0x22 || byte == 0x5C || isASCII && byte >= 0x80
      let ends = (0..<19).map { place in
        (0..<19).map { $0 == place ? byte : 0x20 }.endOfPlainRun(in: 0..<19, isASCII: isASCII)
      }
      #expect(ends == (0..<19).map { isSpecial ? $0 : 19 })
    }
  }
}
