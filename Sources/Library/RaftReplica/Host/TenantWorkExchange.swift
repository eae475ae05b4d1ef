import RaftCore
import RaftTransport

extension FrameKind {
  /// The position of a node that has done a step of the ``MemberPacer``.
  static let workStep = FrameKind(rawValue: 57)
}

/// Charges the state machine's work to its tenants, and exchanges what the members must know about that.
final class TenantWorkExchange {
  private let context: HostComponentContext
  private let measurements: ReplicaMetricsStorage
  private let machine: any AnyMachineAdapter
  private var pacer: MemberPacer
  private var charges: [TenantCharge] = []
  private var holdTimer: LoopTimer?

  init(_ context: HostComponentContext, measurements: ReplicaMetricsStorage, machine: any AnyMachineAdapter) {
    (self.context, self.measurements, self.machine) = (context, measurements, machine)
    pacer = MemberPacer(unitsPerMillisecond: context.options.workUnitsPerMillisecond)
  }

  /// Call this after the machine has applied entries.
  @inline(__always)
  func didApply(_ running: DriverBox, in milliseconds: UInt64) {
    if machine.takeCharges(into: &charges) { charge(running, in: milliseconds) }
  }

  @inline(never)
  private func charge(_ running: DriverBox, in milliseconds: UInt64) {
    defer { charges.removeAll(keepingCapacity: true) }
    running.driver.charge(charges)
    let (units, index) = (charges.reduce(0) { $0 + $1.units }, running.driver.appliedIndex)
    guard
      let position = pacer.didApply(units, in: milliseconds, through: index, at: context.loop.milliseconds)
    else { return }
    context.broadcast(.workStep) {
      $0.write(position.index.rawValue)
      $0.write(position.milliseconds)
    }
    updateHold()
  }

  private func updateHold() {
    holdTimer.take()?.cancel()
    let end = pacer.holdsUntil(at: context.loop.milliseconds)
    if context.running?.driver.holdWork(end != nil) == true { context.scheduleFlush() }
    holdTimer = end.map { context.loop.schedule(at: $0) { [weak self] in self?.updateHold() } }
  }

  func receive(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    do throws(MalformedBytes) {
      let position = MemberPacer.Position(
        index: LogIndex(try reader.readUInt64()), milliseconds: try reader.readUInt64())
      // No request waits for a learner.
      guard context.running?.driver.configuration.voters.contains(peer) == true else { return }
      let roundTrip = measurements.health.peer(peer)?.recent.current ?? 0
      pacer.note(peer, isAt: position, roundTrip: roundTrip)
      updateHold()
    } catch {
      context.report(error, from: peer)
    }
  }
}
