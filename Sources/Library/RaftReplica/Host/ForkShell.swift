import RaftCore
import RaftTransport

/// The timers, frames and callers around a ``ForkParticipant``.
///
/// `@unchecked Sendable`: confined to the replica's loop.
final class ForkShell: @unchecked Sendable {
  private let context: HostComponentContext
  private let log: (String) -> Void
  private let splits: SplitSupervisor
  private var participant = ForkParticipant()
  private var handlers: [SiteAdministration.Handler] = []

  init(_ context: HostComponentContext, log: @escaping (String) -> Void) {
    (self.context, self.log, splits) = (context, log, SplitSupervisor(context))
  }

  var absentWitness: String? { participant.absentWitness(view) }
  var problems: [Problem] { participant.problems(besides: splits.problems, view) }

  func resume() {
    if let standing = context.identity.fork {
      context.running?.driver.follow(standing, isLeaving: standing.phase == .fenced)
    }
    input(view) { $0.resume($1) }
  }

  func didDial(_ address: String, isAnswered: Bool) {
    participant.didDial(address, isAnswered: isAnswered)
    carryOutEffects()
  }

  /// Handles a refused handshake. Returns whether a fork explains it.
  func note(_ refusal: Refusal, at address: String) -> Bool {
    splits.note(refusal, at: address)
      || input(advancedView()) { $0.note(refusalBy: refusal.peer, at: address, $1) }
  }

  func note(_ peer: RemotePeer) { input(view) { $0.note(linkTo: peer, $1) } }

  func note(committed configuration: Configuration?) {
    splits.note(committed: configuration)
    guard let sites = configuration?.sites, sites.split != nil || !sites.forks.isEmpty else { return }
    input(view) { $0.note(committed: sites, $1) }
  }

  func receive(_ frame: Frame, from peer: NodeID) {
    do throws(MalformedBytes) {
      let message = try FailoverMessage(decoding: frame.body)
      input(advancedView()) { $0.receive(message, from: peer, $1) }
    } catch {
      context.report(error, from: peer)
    }
  }

  /// Makes this node's site take over, and calls the handler once that is committed.
  func failOver(to site: String, then handler: @escaping SiteAdministration.Handler) {
    context.loop.preconditionOnLoop()
    let view = advancedView()
    do { try participant.failOver(to: site, view) } catch { return handler(.failure(error)) }
    handlers.append(handler)
    carryOutEffects()
  }

  private var view: ForkView {
    var view = ForkView(
      now: context.loop.milliseconds, identity: context.identity, address: context.address,
      site: context.options.site, tickMilliseconds: UInt64(context.options.tickMilliseconds),
      electionTimeoutTicksMax: UInt64(context.options.raft.electionTimeoutTicksMax),
      linkedPeers: context.linkedPeers, hasJoined: context.inputs?.isJoining == false,
      isStopped: context.isStopped)
    view.log = context.running?.driver.withNode { ForkView.Log($0) }
    return view
  }

  /// Returns the view for a decision that depends on the time without a leader.
  private func advancedView() -> ForkView {
    _ = context.withDriver { _ in }
    return view
  }

  private func input<Value>(_ view: ForkView, _ body: (inout ForkParticipant, ForkView) -> Value) -> Value {
    defer { carryOutEffects() }
    return body(&participant, view)
  }

  private func carryOutEffects() {
    for effect in participant.takeEffects() {
      switch effect {
      case .take(let standing): context.inputs?.take(standing)
      case .holdCampaigns(let holds): _ = context.withDriver { $0.holdsCampaigns = holds }
      case .campaign(let fork, let term): _ = context.withDriver { $0.takeOver(fork, after: term) }
      case .send(let message, let peer):
        context.send(.failover, to: peer) { message.encode(into: &$0) }
        context.scheduleFlush()
      case .remind(let reminder, 0): context.loop.async { [self] in wake(for: reminder) }
      // This long timer must not keep a stopped replica alive.
      case .remind(.endStart, let delay):
        context.loop.schedule(after: delay) { [weak self] in self?.wake(for: .endStart) }
      case .remind(let reminder, let delay):
        context.loop.schedule(after: delay) { [self] in wake(for: reminder) }
      case .answer(let failure):
        let waiting = handlers
        handlers = []
        for handler in waiting { handler(failure.map { .failure($0) } ?? .success(())) }
      case .log(let line): log(line)
      }
    }
  }

  private func wake(for reminder: ForkParticipant.Reminder) {
    input(advancedView()) { $0.wake(for: reminder, $1) }
  }
}
