import RaftCore
import RaftTransport

/// Lets a leader propose a command for each timer that is due, and wakes its deliveries while events wait. It only reads the
/// state, so it proposes nothing while no timer is due.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class QueueClock: @unchecked Sendable {
  /// The minimum time between two looks at the state, and the pause after a failed proposal, in milliseconds.
  private static var times: (period: UInt64, retry: UInt64) { (4, 100) }
  /// The number of timers whose commands may be under way. In a burst, other commands wait for no more than these.
  private static var timersMax: Int { 512 }

  /// Gets a value whenever this replica leads and has seen events in an outbox.
  let waitingEvents = ObserverBroadcaster<Void>()
  /// The batches that receivers have accepted, for a simulator.
  let deliveries = ObserverBroadcaster<QueueActivity>()
  private let command: Bytes
  private var task: ThrottledTask?
  private var isLooking = false
  private var proposals = 0
  /// The time of the loop before which nothing is proposed.
  private var nextProposal: UInt64 = 0

  /// Returns nil for a machine without timers and outboxes.
  init?(for machine: any HostedMachine) {
    guard machine.hasQueues else { return nil }
    command = machine.timerCommand
  }

  func start<Machine>(on replica: Replica<Machine>) {
    replica.loop.async { [weak self, weak replica] in
      guard let self, let replica else { return }
      task = ThrottledTask(following: replica, period: Self.times.period) { [weak self, weak replica] in
        if let replica { self?.look(at: replica) }
      }
    }
  }

  func lookSoon() { task?.runSoon() }

  private func look<Machine>(at replica: Replica<Machine>) {
    let host = replica.host
    guard host.leadingTerm != nil else { return }
    guard !isLooking else { return lookSoon() }
    isLooking = true
    let (now, time) = (replica.loop.milliseconds, replica.proposalTime)
    if now < nextProposal { task?.run(by: nextProposal) }
    // While commands are under way, their timers would be counted again.
    let timersMax =
      proposals > 0 || now < nextProposal ? 0 : max(min(Self.timersMax, host.options.requestsMax / 4), 1)
    replica.inspectMachineSoon { machine in
      machine.hosted.agenda(at: time, timersMax: timersMax)
    } then: { [self] agenda in
      isLooking = false
      guard let agenda else { return task?.run(by: now + Self.times.retry) ?? () }
      if agenda.hasEvents { waitingEvents.send(()) }
      if let next = agenda.nextTimer { task?.run(by: now + (next - time)) }
      for _ in 0..<agenda.dueTimers { propose(on: host) }
    }
  }

  private func propose(on host: ReplicaHost) {
    proposals += 1
    host.write(
      .command, session: .none, level: FeatureLevel.lowestServed, within: nil, isSurelyReadable: true,
      command: { $0.writeRaw(command) },
      then: { [self, loop = host.loop] result in
        proposals -= 1
        if case .failure = result { nextProposal = loop.milliseconds + Self.times.retry }
        if proposals == 0 { lookSoon() }
      })
  }
}
