import RaftCore
import RaftTransport

extension FrameKind {
  /// The position of a node that has done a step of the ``MemberPacer``.
  static let workStep = FrameKind(rawValue: 57)
  /// A server's figures about its tenants, once a second.
  static let tenantFigures = FrameKind(rawValue: 58)
}

/// Charges the state machine's work to its tenants, and exchanges what the members must know about that.
package final class TenantWorkExchange {
  private static var figureBytesMax: Int { 64 << 10 }

  private let context: HostComponentContext
  private let measurements: ReplicaMetricsStorage
  private let machine: any AnyMachineAdapter
  private var pacer: MemberPacer
  private var charges: [TenantCharge] = []
  private var holdTimer: LoopTimer?
  private var figures: [(member: NodeID, bytes: Bytes, until: UInt64)] = []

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
      guard frame.header.kind == .workStep else { return take(figures: try reader.readBytes(), from: peer) }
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

  // MARK: - Figures

  /// Sends a server's figures to the other members.
  package func share(figures bytes: Bytes) {
    guard bytes.count <= Self.figureBytesMax else { return }
    context.broadcast(.tenantFigures) { $0.write(bytes) }
    context.scheduleFlush()
  }

  /// The figures that the other members have sent in the last seconds.
  package var figuresOfMembers: [Bytes] {
    figures.compactMap { context.loop.milliseconds < $0.until ? $0.bytes : nil }
  }

  private func take(figures bytes: Bytes, from peer: NodeID) {
    let now = context.loop.milliseconds
    figures.removeAll { $0.member == peer || $0.until <= now }
    if bytes.count <= Self.figureBytesMax { figures.append((peer, bytes, now + 2_500)) }
  }
}
