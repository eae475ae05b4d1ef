import RaftCore
import RaftKV
import RaftServer
import RaftTwin

/// The connection of a Redis client, with the commands behind it.
struct RESPFuzzTarget: FuzzTarget {
  static var ownSeeds: [Bytes] { [] }

  private var machine = KeyValueMachine.withSmallLimits
  private var index: UInt64 = 0

  init() {}

  mutating func take(_ pieces: [Bytes]) throws(FuzzFailure) {
    var options = RESPOptions()
    options.valueBytesMax = 1 << 20
    let connection = RESPConnection(id: 7, options: options)
    var arrived = 0
    var steps = 0
    for piece in pieces {
      arrived += piece.count
      connection.received(piece, at: UInt64(arrived))
      try pump(connection, &steps)
      // A one-byte word takes 7 bytes on the wire and 57 in memory. Each command of a transaction also stores
      // the name of its namespace.
      guard connection.heldBytes <= 32 * arrived + 2 * connection.options.requestBytesMax else {
        throw FuzzFailure(reason: "it holds \(connection.heldBytes) bytes of \(arrived)")
      }
    }
    connection.inputEnded()
    try pump(connection, &steps)
    guard connection.isFinished else { throw FuzzFailure(reason: "the connection does not end") }
  }

  private mutating func pump(_ connection: RESPConnection, _ steps: inout Int) throws(FuzzFailure) {
    while true {
      let step = connection.next { NodeInfoFields() }
      let output = connection.takeOutput()
      guard output.count < 64 << 20 else { throw FuzzFailure(reason: "it answers without end") }
      if let step {
        steps += 1
        guard steps < stepsMax else { throw FuzzFailure(reason: "it takes steps for ever") }
        carryOut(step, on: connection)
      } else if output.isEmpty, !connection.hasMore {
        return
      }
    }
  }

  private mutating func carryOut(_ step: RESPReplicaOperation, on connection: RESPConnection) {
    index += 1
    let context = ApplyContext(revision: index, time: 1_700_000_000_000 + index)
    switch step {
    case .write(let calls):
      var outcome = machine.apply(.run(calls), at: context)
      // The handler retries a step that was postponed.
      if outcome == .replies([]) {
        outcome = machine.apply(.run(calls, marks: [.resumable, .retry]), at: context)
      }
      connection.answer(.success(outcome))
    case .transaction(let calls, let watched):
      connection.answer(
        .success(machine.apply(.run(calls, watched: watched, marks: .transaction), at: context)))
    case .read(let calls):
      guard case .replies(let replies) = machine.read(.run(calls)) else { return }
      connection.answer(.success(.replies(replies)))
    case .readTransaction(let calls, let watched):
      connection.answer(.success(machine.read(.transaction(calls, watched: watched)).outcome))
    case .watch(let keys):
      guard case .versions(let versions) = machine.read(.versions(keys)) else { return }
      connection.answer(versions: .success(versions))
    case .namespaces:
      guard case .namespaces(let names) = machine.read(.namespaces) else { return }
      connection.answer(namespaces: .success(names))
    case .backup: connection.answer(backup: .ok)
    case .access(let step):
      switch step {
      case .confirm: connection.answer(access: .confirmed)
      case .logIn: connection.answer(access: .loggedIn(.failure(.wrong)))
      case .users:
        guard case .users(let users) = machine.read(.users) else { return }
        connection.answer(access: .users(.success(users)))
      case .change: connection.answer(access: .changed(.success(index)))
      case .remove: connection.answer(access: .removed(.success(1)))
      }
    }
  }
}

extension KeyValueMachine {
  /// A machine with the limits of an operator who distrusts the clients.
  fileprivate static var withSmallLimits: KeyValueMachine {
    var machine = KeyValueMachine()
    let changes = [SettingChange(.workLimit, to: 50), SettingChange(.replyLimit, to: 8 << 20)]
    _ = machine.apply(.set(changes), at: ApplyContext(revision: 0, time: 0))
    return machine
  }
}
