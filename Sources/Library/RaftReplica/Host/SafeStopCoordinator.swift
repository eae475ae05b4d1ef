import RaftCore
import RaftTransport

/// The timer and the frames of ``SafeStopPolicy``, the wait that precedes the drain.
final class SafeStopCoordinator {
  private var safeStop = SafeStopPolicy()
  private var currentStatus: () -> NodeStatus? = { nil }
  private let context: HostComponentContext
  private let notable: ObserverBroadcaster<String>

  init(_ context: HostComponentContext, notable: ObserverBroadcaster<String>) {
    self.context = context
    self.notable = notable
  }

  /// Whether the node is configured to wait, and hasn't begun to.
  var canBegin: Bool { context.options.automation.safeStopMilliseconds != nil && safeStop.phase == nil }

  var problem: Problem? { safeStop.problem(at: context.address) }

  /// Announces that this node will stop, and calls the handler once it may. The node serves meanwhile.
  ///
  /// - Parameter status: Returns the node's current status; nil if the host is gone.
  func begin(status: @escaping () -> NodeStatus?, then done: @escaping @Sendable () -> Void) {
    currentStatus = status
    safeStop.begin(at: context.loop.milliseconds)
    advance(then: done)
  }

  /// Handles a connection from a peer, which may have restarted.
  func noteProcess(of peer: RemotePeer) { safeStop.noteProcess(of: peer.node, boot: peer.boot) }

  /// - Parameter done: The handler; nil once it was called.
  private func advance(then done: (@Sendable () -> Void)?) {
    guard !context.isStopped else { return done?() ?? () }
    guard let status = currentStatus() else { return }
    let before = safeStop
    safeStop.advance(to: context.loop.milliseconds, status, options: context.options)
    guard let phase = safeStop.phase else { return }
    if let obstacle = safeStop.obstacle, obstacle != before.obstacle || phase != before.phase {
      let action = phase == .going ? "--safe-stop has expired, stopping although" : "waiting to stop, because"
      notable.send("\(action) \(obstacle)")
    }
    context.broadcast(.stopPhase) { phase.encode(into: &$0) }
    context.scheduleFlush()
    if phase == .resigning { context.withCluster { $0.takeVote(of: status.id) } }
    let pending = phase == .going ? nil : done
    context.loop.schedule(after: SafeStopPolicy.intervalMilliseconds) { [weak self] in
      self?.advance(then: pending)
    }
    if phase == .going { done?() }
  }

  func receive(_ frame: Frame, from peer: NodeID) {
    do throws(MalformedBytes) {
      let phase = try SafeStopPhase(decoding: frame.body)
      safeStop.note(phase, of: peer, boot: frame.header.boot)
      if phase == .resigning { context.withCluster { $0.takeVote(of: peer) } }
    } catch {
      context.report(error, from: peer)
    }
  }
}
