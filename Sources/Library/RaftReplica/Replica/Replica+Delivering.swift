import RaftCore
import RaftTransport

extension Replica {
  /// Returns a worker that passes the events of an outbox to `send` while this replica leads. Run one on every replica, in a
  /// `ServiceGroup` or with ``LeaderWorker/work()``. See <doc:TimersAndOutboxes#Deliver-events>.
  ///
  /// Events come in order and at least once. After a change of leader, some may come again, with the same ``EventID``.
  ///
  /// - Parameters:
  ///   - outbox: A stored property of the state machine.
  ///   - batchSize: The maximum number of events in one call of `send`. A batch never waits for more.
  ///   - send: Returns once the receiver has all events of the batch, which then leave the outbox. If it throws, it gets the
  ///     same batch again after a pause, for as long as it takes. It is cancelled when the replica stops leading.
  public func deliver<State: TypedStateMachine, Event>(
    _ outbox: any KeyPath<State, Outbox<Event>> & Sendable, batchSize: Int = 1_000,
    to send: @escaping @Sendable (_ batch: [Outbox<Event>.Entry]) async throws -> Void
  ) -> LeaderWorker where Machine == CodableMachine<State> {
    precondition(batchSize > 0, "deliver needs a batchSize of at least 1")
    let offset = MemoryLayout<State>.offset(of: outbox)
    guard let name = access.initial.nameOfOutbox(at: offset),
      let clock = queueClock
    else { preconditionFailure("deliver needs the key path of a stored property of \(State.self)") }
    let delivery = OutboxDelivery(replica: self, name: name, clock: clock, send: send) { state, last in
      state[keyPath: outbox].entries(after: last, countMax: batchSize)
    }
    return whileLeader { _ in try await delivery.run() }
  }

  /// Calls the handler with everything that this replica does with timers and outboxes from now on.
  package func observeQueues(_ handler: @escaping @Sendable (QueueActivity) -> Void) {
    guard let queueClock else { return }
    queueClock.deliveries.observe(handler)
    observeChanges { [typed = access.initial.typed] change in
      if let activity = typed?.activity(in: change) { handler(activity) }
    }
  }
}

/// The delivery of one outbox by a leader.
private struct OutboxDelivery<State: TypedStateMachine, Event: Codable & Sendable>: Sendable {
  /// The first pause after a failure of the receiver, and the longest, in milliseconds. Each is twice the last.
  private static var pauses: ClosedRange<UInt64> { 100...10_000 }
  /// The number of events that one command removes.
  private static var removalsMax: UInt16 { 4_096 }

  let replica: CodableReplica<State>
  let name: String
  let clock: QueueClock
  let send: @Sendable ([Outbox<Event>.Entry]) async throws -> Void
  let batch: @Sendable (State, _ after: EventID?) -> [Outbox<Event>.Entry]

  /// Sends and removes side by side. Otherwise, each batch would wait for a commit, and the outbox fall behind many callers.
  func run() async throws {
    let (delivered, cursor) = AsyncStream.makeStream(of: EventID.self, bufferingPolicy: .bufferingNewest(1))
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await sendAll { cursor.yield($0) } }
      group.addTask { for await id in delivered { try await remove(through: id) } }
      try await group.next()
      group.cancelAll()
    }
  }

  private func sendAll(didDeliver: (EventID) -> Void) async throws {
    var last: EventID?
    let signals = clock.waitingEvents.lossyStream(buffering: 1, withRecent: false)
    replica.loop.async { [clock] in clock.lookSoon() }
    for await _ in signals {
      while true {
        // All applied events are committed, so even the state of a replaced leader has none that could be undone.
        let entries = try await replica.read(.stale) { [last] (state: State) in batch(state, last) }
        guard let end = entries.last?.id else { break }
        try await sendUntilAccepted(entries)
        if clock.deliveries.isObserved { clock.deliveries.send(.sent(outbox: name, entries.map(\.id))) }
        last = end
        didDeliver(end)
      }
    }
  }

  private func sendUntilAccepted(_ entries: [Outbox<Event>.Entry]) async throws {
    var pause = Self.pauses.lowerBound
    while true {
      try Task.checkCancellation()
      do {
        try await send(entries)
        break
      } catch {
        try Task.checkCancellation()
        report(error, pause: pause)
      }
      await replica.loop.sleep(milliseconds: pause)
      pause = min(2 * pause, Self.pauses.upperBound)
    }
    guard pause > Self.pauses.lowerBound else { return }
    replica.loop.async { [host = replica.host] in host.measurements.board.clear(.deliveryFailing) }
  }

  private func report(_ error: any Error, pause: UInt64) {
    let text =
      "the receiver of the outbox '\(name)' has failed, and gets the batch again in \(pause) ms: \(error)"
    replica.host.observers.checks.send(CheckNotice(kind: .deliveryFailed, description: text))
    // A single failure needs no operator. The error stays out of the status, because it may quote an event.
    guard pause > 1_000 else { return }
    let problem = Problem(
      .deliveryFailing, at: replica.address,
      "\(replica.address) can't deliver the events of the outbox '\(name)': its receiver keeps failing.",
      advice: "The log of that replica has the error. No event is lost, and the replica tries again.")
    replica.loop.async { [host = replica.host] in
      host.reporter.raise(problem, for: 3 * Self.pauses.upperBound)
    }
  }

  private func remove(through id: EventID) async throws {
    let command = OutboxCommand<State>(outbox: name, through: id, countMax: Self.removalsMax)
    let bytes = CodableMachine<State>.Command(AnyTypedCommand(command)).encoded()
    while !Task.isCancelled {
      let answer = await replica.write(.command, .none, bytes, level: FeatureLevel.lowestServed, within: nil)
      // Counter-example to throwing: under overload, the worker starts over, and sends all of its backlog again.
      guard case .success(let outcome) = CodableReplica<State>.outcome(in: answer) else {
        await replica.loop.sleep(milliseconds: Self.pauses.lowerBound)
        continue
      }
      if try outcome.value.reply(to: OutboxCommand<State>.self).count < Self.removalsMax { return }
    }
  }
}
