import RaftCore
import RaftReplica

// The shell's part of reads. The driver decides, and the simulation draws how long each query takes.

extension SimulatedWorld {
  /// Gives a process a client's query, and returns its ticket.
  func submit(_ query: Machine.Query, at slot: Int, deadline: Ticks) -> UInt64? {
    guard let process = nodes[slot].process else { return nil }
    let ticket = process.driver.submitRead(deadline: deadline, isShared: isSlowRead(oneIn: 8))
    process.queries[ticket] = query
    return ticket
  }

  private func isSlowRead(oneIn count: Int) -> Bool {
    hasSlowReads && !isFinale && Int.random(in: 0..<count, using: &readRandom) == 0
  }

  /// Carries out the driver's actions for one turn, and ends the reads on views whose time is over.
  func carryOutReads(at slot: Int) {
    guard let process = nodes[slot].process else { return }
    while let place = process.views.firstIndex(where: { $0.end <= now || isFinale }) {
      let view = process.views.remove(at: place)
      if process.driver.didReadOnView(view.ticket) { endRead(view.ticket, .success(view.answer), at: slot) }
    }
    var milliseconds: UInt64 = 0
    while let action = process.driver.takeReadAction(after: milliseconds) {
      switch action {
      case .fail(let ticket, let error): endRead(ticket, .failure(error), at: slot)
      case .answer(let ticket):
        var job = process.driver.makeJob()
        process.driver.lend(forQuery: &job)
        // Planted differences reach into the machine at any time.
        if !plan.checksStates, isSlowRead(oneIn: 8) {
          process.slowQuery = (job, ticket, now + UInt64.random(in: 1...20, using: &readRandom))
        } else {
          endQuery(ticket, in: job, at: slot)
        }
        if isSlowRead(oneIn: 4) { milliseconds += 5 }
      case .answerOnView(let ticket):
        guard let query = query(for: ticket, at: slot) else { return }
        let answer = process.driver.freeApplier.typed(as: Machine.self).read(query)
        // The answer may be wrong, and the process stops in its next turn.
        guard process.driver.failure == nil else { return }
        process.views.append((ticket, answer, now + UInt64.random(in: 1...60, using: &readRandom)))
        coverage.count(.readOnView)
      }
    }
    if process.slowQuery != nil, process.queries.count > process.views.count + 1 {
      coverage.count(.readMetBusyMachine)
    }
  }

  /// Takes the state machine back from a slow query whose time is over.
  func endSlowQuery(at slot: Int) {
    guard let process = nodes[slot].process, let (job, ticket, end) = process.slowQuery else { return }
    // The node can't answer, and can't store its state.
    hinder(slot)
    process.watch.overtakingWrites = 0
    guard now >= end || isFinale else { return }
    process.slowQuery = nil
    endQuery(ticket, in: job, at: slot)
  }

  private func endQuery(_ ticket: UInt64, in lent: ApplyJob, at slot: Int) {
    guard let process = nodes[slot].process else { return }
    var job = lent
    let answer =
      isSlowRead(oneIn: 8)
      ? nil : process.queries[ticket].map { job.applier.typed(as: Machine.self).read($0) }
    // A read that has failed meanwhile has no query. It counts as answered, to show if the driver still wants that.
    let hasAnswer = answer != nil || process.queries[ticket] == nil
    guard process.driver.takeBack(&job, hasAnswer: hasAnswer), query(for: ticket, at: slot) != nil, let answer
    else { return }
    endRead(ticket, .success(answer), at: slot)
  }

  private func query(for ticket: UInt64, at slot: Int) -> Machine.Query? {
    if let query = nodes[slot].process?.queries[ticket] { return query }
    report("reads", "\(nodes[slot].address) goes on with read \(ticket), which has ended")
    return nil
  }

  private func endRead(_ ticket: UInt64, _ result: Result<Machine.Answer, ReplicaError>, at slot: Int) {
    guard query(for: ticket, at: slot) != nil else { return }
    nodes[slot].process?.queries[ticket] = nil
    finish(read: ticket, result, at: slot)
  }
}
