import RaftCore
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("No reply makes a library repeat a write")
struct PipelineRetryTests {
  private static let frozen = Reply.error("TRYAGAIN not executed: namespace '2' is moving to the site 'west'")

  /// A connection whose groups end as a test chooses.
  private struct Client {
    let connection = RESPConnection(id: 1)
    /// The number of writes that have run, or may have.
    var writeCount = 0
    /// Whether the node sends the client away, as it does once it has long had no leader.
    var isDismissed = false

    /// Returns the first word of each reply.
    ///
    /// - Parameters:
    ///   - failure: Chooses the end of each group.
    ///   - isFrozen: Chooses whether a command, or a transaction, is rejected in a group that runs.
    mutating func send(
      _ requests: String, at now: UInt64 = 0, failure: () -> ReplicaError? = { nil },
      isFrozen: () -> Bool = { false }
    ) -> [String] {
      connection.received(Bytes(requests.utf8), at: now)
      while true {
        let operation = connection.next { NodeInfoFields() }
        switch operation {
        case .write(let calls)?, .read(let calls)?:
          if let error = isDismissed ? .notExecuted(.noLeader) : failure() {
            if error.mayHaveRun { writeCount += calls.count { $0.info?.isWrite == true } }
            isDismissed = error.reason == .noLeader
            connection.answer(.failure(error))
          } else {
            connection.answer(.success(.replies(replies(to: calls, isFrozen: isFrozen))))
          }
        default: break
        }
        if isDismissed { connection.dismiss(because: "no leader") }
        if operation == nil, !connection.hasMore { break }
      }
      let lines = String(decoding: connection.takeOutput(), as: UTF8.self).split(separator: "\r\n")
      return lines.map { String($0.prefix { $0 != " " }) }
    }

    private mutating func replies(to calls: [KeyValueCall], isFrozen: () -> Bool) -> [Reply] {
      var replies: [Reply] = []
      while replies.count < calls.count {
        let unit = calls[replies.count...].prefix(1 + (calls[replies.count].transactionCount ?? 0))
        let isRejected = isFrozen()
        if !isRejected { writeCount += unit.count { $0.info?.isWrite == true } }
        replies += unit.map { _ in isRejected ? PipelineRetryTests.frozen : .ok }
      }
      return replies
    }
  }

  @Test("random pipelines under random failures", .tags(.slow))
  func randomPipelines() {
    // CONFIG RESETSTAT waits for the commands before it, and so begins another group.
    let requests = ["INCR a\n", "GET a\n", "PING\n", "CONFIG RESETSTAT\n", "MULTI\nINCR a\nEXEC\n"]
    let errors: [ReplicaError] =
      [ReplicaError.Reason.noLeader, .deadline, .stopping].flatMap { [.notExecuted($0), .unknown($0)] }
    var (random, retryCount) = (RandomSource(seed: 1), 0)
    func number(below limit: Int) -> Int { Int(random.next() % UInt64(limit)) }
    for _ in 0..<3_000 {
      var client = Client()
      let pipeline = (0...number(below: 6)).map { _ in requests[number(below: requests.count)] }.joined()
      let replies = client.send(
        pipeline, failure: { number(below: 3) == 0 ? errors[number(below: errors.count)] : nil },
        isFrozen: { number(below: 4) == 0 })
      let isCutShort = replies.count { !$0.hasPrefix("*") } < pipeline.count { $0 == "\n" }
      // redis-py retries after LOADING anywhere, and go-redis goes by the first reply.
      guard isCutShort || replies.contains("-LOADING") || replies.first == "-TRYAGAIN" else { continue }
      retryCount += 1
      #expect(client.writeCount == 0, "\(pipeline) got \(replies)")
    }
    #expect(retryCount > 500)
  }

  @Test("only the writes of the same pipeline count")
  func nextPipeline() {
    var client = Client()
    var isFirst = true
    let replies = client.send("INCR a\nTIME\nINCR a\n", isFrozen: { !exchange(&isFirst, with: false) })
    #expect(replies.first == "+OK" && replies.last == "-TRYAGAIN")
    #expect(client.send("INCR a\n", isFrozen: { true }) == ["-LOADING"])
    #expect(client.send("INCR a\n") == ["+OK"])
  }

  @Test("a rejected pipeline is answered at once, so that a shared connection recovers")
  func sharedConnection() {
    let connection = RESPConnection(id: 1)
    connection.received(Bytes("GET a\nINCR a\nGET a\n".utf8), at: 0)
    #expect(connection.next { NodeInfoFields() } != nil)
    connection.answer(.failure(.notExecuted(.busy)))
    #expect(connection.next { NodeInfoFields() } == nil)
    #expect(connection.takeOutput().count { $0 == UInt8(ascii: "\n") } == 3)
    connection.received(Bytes("INCR a\n".utf8), at: 1)
    #expect(connection.next { NodeInfoFields() } != nil)
  }

  @Test("a long pipeline delays the closing of its connection only for a second")
  func idleAfterChunk() {
    var client = Client()
    #expect(client.send(String(repeating: "INCR a\n", count: 600)).count == 600)
    #expect(client.connection.mayRepeatWrite)
    client.connection.state.progress.advance(to: 1_000)
    #expect(!client.connection.mayRepeatWrite)
  }

  @Test("a long pipeline goes on in its next chunk, even if that arrives after the replies")
  func chunks() {
    let chunk = String(repeating: "SET a \(String(repeating: "x", count: 3_000))\n", count: 2)
    var (begun, rejected) = (Client(), Client())
    #expect(begun.send(chunk) == ["+OK", "+OK"])
    #expect(begun.send(chunk, at: 5, isFrozen: { true }) == ["-TRYAGAIN", "-TRYAGAIN"])
    #expect(begun.send(chunk, at: 1_000, isFrozen: { true }) == ["-LOADING", "-LOADING"])
    #expect(rejected.send(chunk, isFrozen: { true }) == ["-LOADING", "-LOADING"])
    #expect(rejected.send(chunk, at: 999) == ["-LOADING", "-LOADING"] && rejected.writeCount == 0)
    #expect(rejected.send(chunk, at: 1_000) == ["+OK", "+OK"])
  }

  @Test(
    "a stopping node closes in the middle of a pipeline only if the library sends just the rest again",
    arguments: ["ioredis", "redis-py"])
  func stopping(library: String) {
    var (client, isFirst) = (Client(), true)
    #expect(client.send("CLIENT SETINFO LIB-NAME \(library)\n") == ["+OK"])
    let replies = client.send(
      "INCR a\nTIME\nINCR a\n", failure: { exchange(&isFirst, with: false) ? nil : .notExecuted(.stopping) })
    #expect(client.connection.isFinished == (library == "ioredis"))
    #expect(replies.contains("-TRYAGAIN") == (library == "redis-py"))
  }

  @Test("before a stop, a write runs without the blocking pop that follows it")
  func beforeStop() {
    var (client, isFirst) = (Client(), true)
    client.connection.pipeline.splitsAtWaits = true
    let replies = client.send(
      "HSET taken a 1\nBRPOP jobs 0\n",
      failure: { exchange(&isFirst, with: false) ? nil : .notExecuted(.stopping) })
    #expect(replies == ["+OK", "-TRYAGAIN"] && client.writeCount == 1)
  }
}
