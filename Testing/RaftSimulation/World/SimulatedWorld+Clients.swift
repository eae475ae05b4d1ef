import RaftCore
import RaftReplica

// The clients of a simulated cluster.

extension SimulatedWorld {
  /// Lets a client retry its current operation or begin the next one.
  func act(_ client: Int) {
    if let operation = clients[client].operation {
      // Without a session, the client must not retry an operation that is still under way.
      if operation.attempts.isEmpty { attempt(client) }
      return
    }
    guard !isFinale || isServing else { return }
    begin(client)
    attempt(client)
  }

  private func begin(_ client: Int) {
    // Occasionally, a client forgets its session, as a restarted client does.
    if Int.random(in: 0..<50, using: &clientRandom) == 0 { clients[client].session = 0 }
    if clients[client].usesSession, clients[client].session == 0 {
      clients[client].operation = .init(kind: .open, record: nil, floor: reference.answered)
      return
    }
    let operation = program.next(client, &clientRandom)
    // A replica wouldn't propose it.
    if case .write(let command) = operation, (try? Machine.validate(command)) == nil {
      return comeBack(client, within: 1)
    }
    var record = RecordedOperation<Machine>(client: client, operation: operation, start: now)
    let kind: SimulatedClient<Machine>.Operation.Kind
    switch operation {
    case .read(let query):
      kind = .read(query)
      reference.begin(read: operations.count, query)
    case .write(let command):
      var stamp = SessionStamp.none
      if clients[client].usesSession {
        clients[client].lastSequence += 1
        let sequence = clients[client].lastSequence
        stamp = SessionStamp(
          session: clients[client].session, sequence: sequence, lowestUnacknowledged: sequence)
        record.command = (stamp.session, sequence)
      }
      inspectVersion(of: command)
      kind = .write(command, stamp)
    }
    clients[client].operation = .init(kind: kind, record: operations.count, floor: reference.answered)
    operations.append(record)
  }

  /// Sends the client's operation to a random node.
  private func attempt(_ client: Int) {
    guard var operation = clients[client].operation,
      let slot = reachable.randomElement(using: &clientRandom)
    else { return }
    let node = nodes[slot]
    guard node.process != nil, node.pausedUntil <= now else { return comeBack(client, within: 20) }
    operation.tries += 1
    tellTime(slot)
    let limit = UInt64.random(in: 30...400, using: &clientRandom)
    let deadline = node.ticks(at: now) + Int(limit)
    let ticket: UInt64?
    switch operation.kind {
    case .open:
      ticket = node.process?.driver.submit(.openSession, session: .none, operation: [], deadline: deadline)
      if let ticket { didAccept(ticket, .none, at: slot) }
    case .write(let command, let stamp):
      ticket = node.process?.driver.submit(
        .command, session: stamp, operation: command.encoded(), version: Machine.version(of: command),
        deadline: deadline)
      if let ticket { didAccept(ticket, stamp, at: slot) }
    case .read(let query): ticket = submit(query, at: slot, deadline: deadline)
    }
    if let ticket { operation.attempts.append((slot, node.life, ticket)) }
    operation.lastSlot = slot
    clients[client].operation = operation
    if let record = operation.record {
      recorder.note(
        now, slot, .asked(client: client, operation: UInt64(record), text: "\(operations[record].operation)"))
      if Int.random(in: 0..<20, using: &clientRandom) == 0 {
        wheel.schedule(.impatience(client, operation: record), at: now + limit / 3 + 1)
      }
    }
  }

  private func comeBack(_ client: Int, within ticks: UInt64) {
    wheel.schedule(.client(client), at: now + UInt64.random(in: 1...max(1, ticks), using: &clientRandom))
  }

  /// Lets a client that has waited too long send the same operation to another node.
  func repeatImpatiently(_ client: Int, _ record: Int) {
    guard let operation = clients[client].operation, operation.record == record, !operation.attempts.isEmpty,
      clients[client].usesSession
    else { return }
    attempt(client)
  }

  // MARK: - Endings

  /// Ends an attempt, and returns its client; nil if no client is waiting for it.
  private func endAttempt(_ ticket: UInt64, at slot: Int) -> Int? {
    let attempt = (slot, nodes[slot].life, ticket)
    let client = clients.firstIndex { $0.operation?.attempts.contains { $0 == attempt } ?? false }
    if let client { clients[client].operation?.attempts.removeAll { $0 == attempt } }
    return client
  }

  func finish(read ticket: UInt64, _ result: Result<Machine.Answer, ReplicaError>, at slot: Int) {
    guard let client = endAttempt(ticket, at: slot) else { return }
    if case .success(let answer) = result { return didRead(client, answer) }
    coverage.count(.clientReadFailed)
    failed(client, isUncertain: false)
  }

  /// Handles the end of a write.
  func finish(_ completion: FinishedWriteResult<Machine>, at slot: Int) {
    guard case .write(let ticket, let result) = completion else { return }
    judge(ticket, result, at: slot)
    guard let client = endAttempt(ticket, at: slot) else {
      // Either the client got its answer from another node, or this is the end of a membership change.
      if case .failure(.notExecuted(.leaderChanged)) = result,
        changeTickets.contains(where: { $0 == (slot, nodes[slot].life, ticket) })
      {
        coverage.count(.membershipChangeOverwritten)
      }
      return
    }
    switch result {
    case .success(.outcome(let outcome)): didWrite(client, outcome)
    case .success(.opened(let session)): didOpen(client, session)
    case .success: break
    case .failure(.unknown(.sessionExpired)): didExpire(client)
    case .failure(.unknown):
      coverage.count(.clientUnknown)
      failed(client, isUncertain: true)
    case .failure(.notExecuted(let reason)):
      if reason == .notSupportedYet, nodes[slot].isUpgraded { heldBack += 1 }
      coverage.count(.clientNotExecuted)
      failed(client, isUncertain: false)
    }
  }

  private func didOpen(_ client: Int, _ session: UInt64) {
    coverage.count(.clientSessionOpened)
    clients[client].session = session
    clients[client].lastSequence = 0
    end(client, .unknown)
  }

  private func didRead(_ client: Int, _ answer: Machine.Answer) {
    guard let operation = clients[client].operation, let record = operation.record else { return }
    coverage.count(.clientReadAnswered)
    var faults: [String] = []
    reference.judge(read: record, answer: answer, floor: operation.floor) { faults.append($0) }
    for fault in faults { report("current reads", fault) }
    end(client, .read(answer))
  }

  private func didWrite(_ client: Int, _ outcome: Machine.Outcome) {
    guard let operation = clients[client].operation, let record = operation.record else { return }
    coverage.count(.clientWriteAnswered)
    if operation.tries > 1 { coverage.count(.clientRetryAnsweredFromTheTable) }
    if let id = operations[record].command, case .write(let command) = operations[record].operation {
      var faults: [String] = []
      reference.judge(
        .init(session: id.session, sequence: id.sequence), command, outcome: outcome, floor: operation.floor
      ) { faults.append($0) }
      for fault in faults { report("answers", fault) }
      if isNew(command) { didAcknowledge(new: command) }
    }
    end(client, .written(outcome))
  }

  private func didExpire(_ client: Int) {
    coverage.count(.clientSessionExpired)
    clients[client].session = 0
    end(client, .unknown)
  }

  /// Handles a failed attempt. If no other attempt is under way, the client retries or gives up.
  private func failed(_ client: Int, isUncertain: Bool) {
    guard var operation = clients[client].operation else { return }
    operation.isUncertain = operation.isUncertain || isUncertain
    clients[client].operation = operation
    guard operation.attempts.isEmpty else { return }
    let mayRepeat: Bool
    switch operation.kind {
    case .open, .read: mayRepeat = true
    case .write: mayRepeat = clients[client].usesSession
    }
    // If a client knows that nothing has happened, it may give up.
    let givesUp = !operation.isUncertain && Int.random(in: 0..<3, using: &clientRandom) == 0
    if mayRepeat, operation.tries < 60, !givesUp { return comeBack(client, within: 30) }
    end(client, operation.isUncertain ? .unknown : .notExecuted)
  }

  private func end(_ client: Int, _ ending: RecordedOperation<Machine>.Ending) {
    guard let operation = clients[client].operation else { return }
    clients[client].operation = nil
    if let record = operation.record {
      operations[record].end = now
      operations[record].ending = ending
      if case .read = operation.kind { reference.forget(read: record) }
      recorder.note(
        now, operation.lastSlot,
        .answered(client: client, operation: UInt64(record), text: "\(ending)"))
    }
    comeBack(client, within: plan.thinkTicksMax)
  }

  /// Ends the attempts at a process that died, because they won't be answered.
  func abandonClients(of slot: Int) {
    for client in clients.indices {
      guard let operation = clients[client].operation, operation.attempts.contains(where: { $0.slot == slot })
      else { continue }
      clients[client].operation?.attempts.removeAll { $0.slot == slot }
      if case .write = operation.kind { clients[client].operation?.isUncertain = true }
      failed(client, isUncertain: false)
    }
  }
}
