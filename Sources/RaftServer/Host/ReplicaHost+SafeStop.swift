import RaftCore
import RaftTransport

// The timer and the frames of ``SafeStop``.

extension ReplicaHost {
  /// Announces that this node will stop, and calls the handler once it may. The node serves meanwhile.
  func whenSafeToStop(_ done: @escaping @Sendable () -> Void) {
    loop.preconditionOnLoop()
    guard options.automation.safeStopMilliseconds != nil, shutdown.safeStop.phase == nil else {
      return done()
    }
    cluster.isStopping = true
    shutdown.safeStop.begin(at: loop.milliseconds)
    continueSafeStop(then: done)
  }

  /// - Parameter done: The handler; nil once it was called.
  private func continueSafeStop(then done: (@Sendable () -> Void)?) {
    guard !isStopped else { return done?() ?? () }
    let status = status
    let before = shutdown.safeStop
    shutdown.safeStop.advance(to: loop.milliseconds, status, options: options)
    guard let phase = shutdown.safeStop.phase else { return }
    if let obstacle = shutdown.safeStop.obstacle, obstacle != before.obstacle || phase != before.phase {
      let action = phase == .going ? "--safe-stop has expired, stopping although" : "waiting to stop, because"
      observers.notable.send("\(action) \(obstacle)")
    }
    tellFellows(.stopPhase) { phase.encode(into: &$0) }
    scheduleFlush()
    if phase == .resigning { withCluster { $0.takeVote(of: status.id) } }
    let pending = phase == .going ? nil : done
    loop.schedule(after: SafeStop.intervalMilliseconds) { [weak self] in self?.continueSafeStop(then: pending)
    }
    if phase == .going { done?() }
  }

  func receiveStopPhase(_ frame: Frame, from peer: NodeID) {
    do throws(MalformedBytes) {
      let phase = try StopPhase(decoding: frame.body)
      shutdown.safeStop.note(phase, of: peer, boot: frame.header.boot)
      if phase == .resigning { withCluster { $0.takeVote(of: peer) } }
    } catch {
      report(.violation(from: "\(peer)", reason: error.description))
    }
  }
}
