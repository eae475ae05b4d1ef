import RaftCore
import RaftKV
import RaftServer
import RaftTwin

/// The connection of a JSON client, with puts, gets and deletes behind it.
struct JSONFuzzTarget: FuzzTarget {
  static var ownSeeds: [Bytes] { [] }

  private var machine = KeyValueMachine()
  private var index: UInt64 = 0
  /// The size of the answers produced so far. They may have to wait behind unanswered requests.
  private var answeredBytes = 0

  init() {}

  mutating func take(_ pieces: [Bytes]) throws(FuzzFailure) {
    var connection = JSONConnection()
    var arrived = 0
    var steps = 0
    answeredBytes = 0
    for piece in pieces {
      arrived += piece.count
      connection.received(piece, at: UInt64(arrived))
      try pump(&connection, &steps)
      guard connection.heldBytes <= 4 * arrived + 4_096 + answeredBytes else {
        throw FuzzFailure(reason: "it holds \(connection.heldBytes) bytes of \(arrived)")
      }
    }
    connection.inputEnded()
    try pump(&connection, &steps)
  }

  private mutating func pump(_ connection: inout JSONConnection, _ steps: inout Int) throws(FuzzFailure) {
    while true {
      while let (number, operation) = connection.nextOperation() {
        steps += 1
        guard steps < stepsMax else { throw FuzzFailure(reason: "it takes steps for ever") }
        carryOut(operation, number, on: &connection)
      }
      guard !connection.takeOutput(unsentBytes: 0, at: 0).isEmpty else { return }
    }
  }

  private mutating func carryOut(
    _ operation: ClientOperation, _ number: UInt64, on connection: inout JSONConnection
  ) {
    switch operation {
    case .write(let command), .writeOnce(let command, _):
      index += 1
      let outcome = machine.apply(command, at: ApplyContext(revision: index, time: index))
      connection.answer(number, with: .written(.success(outcome)))
    case .read(let query):
      let answer = ClientAnswer.read(.success(machine.read(query)))
      answeredBytes += answer.bytes
      connection.answer(number, with: answer)
    case .session: connection.answer(number, with: .session(.success(17)))
    // Requests that don't concern data stay unanswered.
    default: break
    }
  }
}
