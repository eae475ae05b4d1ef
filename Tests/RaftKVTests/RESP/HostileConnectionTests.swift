import RaftCore
import RaftKVSupport
import RaftServer
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

private func split(_ line: String) -> [Bytes] { line.split(separator: " ").map { Bytes($0.utf8) } }
private func times(_ count: Int, _ text: String) -> String { String(repeating: text, count: count) }

@Suite("Connections of a hostile client")
struct HostileConnectionTests {
  /// Returns a connection whose first step is in progress.
  private func started(_ text: String) -> RESPConnection {
    let connection = RESPConnection(id: 1)
    connection.received(Bytes(text.utf8), at: 0)
    _ = connection.next { NodeInfoFields() }
    return connection
  }

  @Test("A woken move has no deadline once it's late, and reports a destination of the wrong type")
  func wokenMove() {
    let connection = started("BLMOVE a b LEFT LEFT 1\r\n")
    connection.answer(.success(.replies([.null])))
    connection.wake()
    _ = connection.next { NodeInfoFields() }
    connection.advance(to: 2_000, isReading: true)
    #expect(connection.nextDeadline == nil)
    connection.answer(.success(.replies([.wrongType])))
    let output = String(decoding: connection.takeOutput(), as: UTF8.self)
    #expect(output.hasPrefix("-WRONGTYPE"))
  }

  @Test("Deleting a stream wakes only the readers of its groups")
  func deletedStream() {
    let clients = BlockedClients()
    var woken: [Bool] = []
    for isForGroup in [false, true] {
      let keys = AwaitedKeys(
        namespace: Bytes("n".utf8), keys: split("s s"), kind: .stream, group: isForGroup ? [1] : nil)
      _ = clients.begin(keys) { woken.append(isForGroup) }
    }
    let deletion = KeyEvent(index: 1, namespace: Bytes("n".utf8), key: Bytes("s".utf8), content: .deleted)
    clients.tell([deletion], from: 1, through: 1)
    #expect(woken == [true])
  }

  @Test("A wait in a pipeline gets its full time, and its memory counts")
  func lateWait() {
    let connection = started("BLPOP \(times(2_000, "a")) 1\r\n")
    connection.answerTime = 5_000
    connection.answer(.success(.replies([.nullArray])))
    #expect(connection.nextDeadline == 6_000)
    #expect(connection.heldBytes > 2_000)
  }

  @Test("BITFIELD can't create a value beyond the limit")
  func longBitField() {
    let connection = started("BITFIELD k SET u8 #70000000 1\r\n")
    let output = String(decoding: connection.takeOutput(), as: UTF8.self)
    #expect(output.hasPrefix("-ERR bit offset"))
  }

  @Test("Patterns can be removed in any order")
  func removedPatterns() {
    let connection = started("PSUBSCRIBE a b c\r\nPUNSUBSCRIBE a c x\r\n")
    let counts: [Int] = split("a b c").map { connection.channels.receiverCount(of: PubSubChannelName($0)) }
    #expect(counts == [0, 1, 0])
    #expect(connection.state.subscriptions.bytes == 292)
  }

  @Test("A transaction describes the node only so often")
  func describingTransaction() {
    let connection = started("MULTI\r\n" + times(513, "SLOWLOG LEN\r\n") + "EXEC\r\n")
    while connection.hasMore { _ = connection.next { NodeInfoFields() } }
    connection.answer(.success(.replies([.ok])))
    let output = String(decoding: connection.takeOutput(), as: UTF8.self)
    #expect(output.hasSuffix(":0\r\n-\(CommandError.tooMuchWork.text)\r\n"))
  }

  @Test("A client that has left doesn't start to wait")
  func departedClient() {
    let connection = started("BLPOP a 0\r\n")
    connection.inputEnded()
    connection.answer(.success(.replies([.nullArray])))
    #expect(connection.isFinished)
    #expect(connection.takeOutput() == Bytes("*-1\r\n".utf8))
  }

  @Test("A write after reads with large answers still goes through the log")
  func writeAfterLargeReads() {
    let connection = started("SET a 1\r\nGET a\r\nGET a\r\nSET b 1\r\n")
    let refusal = Reply.error(CommandError.answersTooLong.text)
    connection.answer(.success(.replies([.ok, refusal, refusal, refusal])))
    for _ in 0..<2 {
      _ = connection.next { NodeInfoFields() }
      connection.answer(.success(.replies([.null])))
    }
    guard case .write? = connection.next({ NodeInfoFields() }) else {
      Issue.record("the last step is no write")
      return
    }
  }

  @Test("Many reads after a write in doubt still run")
  func readsAfterFailure() {
    let connection = started("SET a 1\r\n" + times(20, "GET a\r\n"))
    connection.answer(.failure(.unknown(.noLeader)))
    let step = connection.next { NodeInfoFields() }
    var count = 0
    if case .read(let calls)? = step { count = calls.count }
    #expect(count == 20)
  }
}
