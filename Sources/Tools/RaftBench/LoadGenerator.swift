import RaftSystem

/// Sends requests to nodes and measures their latency, on the caller's thread.
///
/// The generator shares the machine with the nodes it measures, so it's designed to use few resources. It
/// runs on one thread, copies requests from a template, and only searches answers for their end.
package final class LoadGenerator {
  /// The pause of a client after an error. Without it, fast rejections would take processor time away from
  /// nodes that are about to become available.
  static let pauseNanoseconds: UInt64 = 5_000_000

  let plan: BenchPlan
  let scanner: ReplyBoundaryScanner
  let encoder: BenchRequestEncoder
  var picker: BenchKeyPicker
  var addresses: [BenchAddress] = []
  var connections: [BenchConnection] = []
  var report = BenchReport()
  let sockets = SocketEventQueueFactory.makeQueue()
  /// The number of requests passed to a connection.
  var issued = 0
  var start: UInt64 = 0
  var measuredFrom: UInt64 = 0
  var end = UInt64.max
  private var lastSuccess: UInt64 = 0
  private var processorFrom: Double?
  /// The connections that may take a request at a fixed rate. Each appears once for every request it may have
  /// pending.
  private var slots: [(connection: Int, epoch: Int)] = []
  private var slotsHead = 0
  /// The number of clients that are disconnected or paused.
  var idlers = 0
  var reachedAt: UInt64 = 0

  private let outgoing: UnsafeMutableRawBufferPointer
  let incoming: UnsafeMutableRawBufferPointer

  /// Creates a load generator for a plan.
  package init(_ plan: BenchPlan) {
    self.plan = plan
    scanner = ReplyBoundaryScanner(wireProtocol: plan.wireProtocol)
    encoder = BenchRequestEncoder(plan)
    picker = BenchKeyPicker(
      plan.distribution, keys: min(max(1, plan.keys), BenchKeyPicker.keysMax), seed: plan.seed)
    outgoing = .allocate(byteCount: max(64 << 10, encoder.bytesMax), alignment: 16)
    incoming = .allocate(byteCount: (256 << 10) + 4 * max(0, plan.valueBytes), alignment: 16)
  }

  deinit {
    outgoing.deallocate()
    incoming.deallocate()
    for connection in connections where connection.descriptor >= 0 { sockets.remove(connection.descriptor) }
  }

  /// Generates the load, and returns when it's over.
  ///
  /// - Parameter progress: Called about once a second with the results so far.
  /// - Throws: ``BenchError`` if the plan is invalid. Also if a node can't be reached at the start, rejects
  ///   the first request, or speaks another protocol.
  package func run(_ progress: (BenchReport) -> Void = { _ in }) throws(BenchError) -> BenchReport {
    if let fault = plan.fault { throw BenchError(fault) }
    try connectAll()
    start = Self.now
    reachedAt = start
    measuredFrom = plan.requests == nil ? start + UInt64(plan.warmUpSeconds * 1e9) : start
    lastSuccess = measuredFrom
    end = plan.requests == nil ? measuredFrom + UInt64(plan.seconds * 1e9) : UInt64.max
    for number in connections.indices { try resume(number, at: start) }
    try loop(progress)
    let time = Self.now
    report.seconds = time > measuredFrom ? Double(time - measuredFrom) / 1e9 : 0
    noteGap(until: time)
    for connection in connections where connection.pending > 0 {
      report.longestUnanswered = max(
        report.longestUnanswered, time - min(time, connection.waitingSince))
    }
    report.generatorSeconds = Self.processorSeconds - (processorFrom ?? Self.processorSeconds)
    report.sortFailures()
    return report
  }

  private func loop(_ progress: (BenchReport) -> Void) throws(BenchError) {
    var events: [SocketReadiness] = []
    var nextProgress = start + 1_000_000_000
    var nextCare = start
    while true {
      var time = Self.now
      if isOver(at: time) { return }
      if processorFrom == nil, time >= measuredFrom { processorFrom = Self.processorSeconds }
      if plan.rate != nil { try issueDue(at: time) }
      if time >= nextCare {
        try care(at: time)
        nextCare = time + (idlers > 0 ? 1_000_000 : 50_000_000)
      }
      if time >= nextProgress {
        nextProgress = time + 1_000_000_000
        report.seconds = time > measuredFrom ? Double(time - measuredFrom) / 1e9 : 0
        progress(report)
      }
      // Times in the past don't count. A request that is overdue for lack of a free client has to wait for an
      // answer anyway.
      var wakes = nextCare
      if end > time { wakes = min(wakes, end) }
      if nextDue > time { wakes = min(wakes, nextDue) }
      let rest = wakes > time ? min(50_000_000, wakes - time) : 0
      // Only requests at a fixed rate need a resolution finer than a millisecond.
      let wait = plan.rate == nil ? (rest + 999_999) / 1_000_000 * 1_000_000 : rest
      events.removeAll(keepingCapacity: true)
      sockets.wait(nanoseconds: wait) { events.append($0) }
      time = Self.now
      for event in events { try handle(event, at: time) }
    }
  }

  private func isOver(at time: UInt64) -> Bool {
    if let requests = plan.requests, issued >= requests {
      return connections.allSatisfy { $0.pending == 0 }
    }
    guard time >= end else { return false }
    guard let rate = plan.rate else { return true }
    // Wait for all requests that were due. Those held up by a slow node are the ones that matter.
    if time >= end + UInt64(plan.patienceSeconds * 1e9) {
      let unanswered =
        Int(Double(end - start) / 1e9 * rate) - issued + connections.reduce(0) { $0 + $1.pending }
      if unanswered > 0 { report.fail("timeout", "no answer", count: UInt64(unanswered)) }
      return true
    }
    return nextDue >= end && connections.allSatisfy { $0.pending == 0 }
  }

  private func handle(_ event: SocketReadiness, at time: UInt64) throws(BenchError) {
    let number = Int(event.mark & 0xFFFF_FFFF)
    let connection = connections[number]
    // The event may belong to a connection that an earlier event in the same round has closed.
    guard connection.generation == Int(event.mark >> 32), connection.descriptor >= 0 else { return }
    if connection.state == .connecting {
      try finishConnecting(number, at: time)
      return
    }
    if event.isWritable, connection.isBlocked {
      let error = connection.flush()
      if error != 0 { return lose(number, systemReason(error), at: time) }
      if !connection.isBlocked { watch(number, .reading) }
    }
    guard event.isReadable else { return }
    if connection.state == .opening { try goOn(number, at: time) } else { try receive(number, at: time) }
  }

  // MARK: - Answers

  private func receive(_ number: Int, at time: UInt64) throws(BenchError) {
    let connection = connections[number]
    let kept = connection.incoming.count
    guard let base = incoming.baseAddress, kept < incoming.count else {
      throw BenchError("\(addresses[connection.node].name) sends an answer longer than any value")
    }
    if kept > 0 { connection.incoming.withUnsafeBytes { incoming.copyMemory(from: $0) } }
    let count: Int
    do throws(BenchError) {
      let received = try connection.receive(into: UnsafeMutableRawBufferPointer(rebasing: incoming[kept...]))
      guard let received else { return }
      count = received
    } catch {
      return lose(number, error.description, at: time)
    }
    let bytes = UnsafeRawBufferPointer(start: base, count: kept + count)
    var position = 0
    var succeeded = false
    scanning: while position < bytes.count {
      switch scanner.next(in: bytes, from: position) {
      case .incomplete: break scanning
      case .foreign: throw foreign(at: connection.node)
      case .answer(let end, let isError):
        guard let request = connection.pop() else { throw foreign(at: connection.node) }
        if isError {
          connection.isRefused = true
          refuse(request, UnsafeRawBufferPointer(rebasing: bytes[position..<end]), at: time)
        } else {
          succeeded = true
          succeed(request, at: time)
        }
        if plan.rate != nil, !isError { slots.append((number, connection.epoch)) }
        position = end
      }
    }
    connection.waitingSince = time
    connection.incoming.removeAll(keepingCapacity: true)
    if position < bytes.count { connection.incoming.append(contentsOf: bytes[position...]) }
    if succeeded, time >= measuredFrom {
      noteGap(until: time)
      lastSuccess = time
    }
    if connection.isRefused {
      if connection.pending == 0 { pause(number, at: time) }
    } else if plan.rate == nil, connection.pending == 0 {
      try issueBatch(number, at: time)
    }
  }

  func foreign(at node: Int) -> BenchError {
    BenchError(
      "\(addresses[node].name) sent a reply that is not valid \(plan.wireProtocol == .json ? "JSON" : "RESP")"
    )
  }

  /// Whether a request falls into the measured period. At a fixed rate, the time when it was due counts.
  /// Otherwise, the time of its answer counts.
  func isMeasured(_ request: BenchConnection.Request, at time: UInt64) -> Bool {
    (plan.rate == nil ? time : request.sentAt) >= measuredFrom
  }

  private func succeed(_ request: BenchConnection.Request, at time: UInt64) {
    guard isMeasured(request, at: time) else { return }
    let latency = time - min(time, request.sentAt)
    if request.isRead { report.reads.record(latency) } else { report.writes.record(latency) }
  }

  private func refuse(
    _ request: BenchConnection.Request, _ answer: UnsafeRawBufferPointer, at time: UInt64
  ) {
    guard isMeasured(request, at: time) else { return }
    let (code, text) = scanner.failure(in: answer)
    report.fail(code, text)
  }

  private func noteGap(until time: UInt64) {
    report.longestGap = max(report.longestGap, time - min(time, lastSuccess))
  }

  // MARK: - Requests

  /// Lets a connected client without pending requests send again.
  func resume(_ number: Int, at time: UInt64) throws(BenchError) {
    let connection = connections[number]
    connection.state = .ready
    connection.isRefused = false
    connection.epoch += 1
    guard plan.rate == nil else {
      for _ in 0..<plan.pipeline { slots.append((number, connection.epoch)) }
      return
    }
    try issueBatch(number, at: time)
  }

  private func issueBatch(_ number: Int, at time: UInt64) throws(BenchError) {
    var count = plan.pipeline
    if let requests = plan.requests { count = min(count, requests - issued) }
    guard count > 0, let base = outgoing.baseAddress else { return }
    let connection = connections[number]
    var used = 0
    for _ in 0..<count {
      if used + encoder.bytesMax > outgoing.count {
        guard send(number, used, at: time) else { return }
        used = 0
      }
      used += write(on: connection, connection.issued, due: time, at: time, to: base + used)
    }
    _ = send(number, used, at: time)
  }

  /// Sends all requests that are due, as long as there are free clients.
  private func issueDue(at time: UInt64) throws(BenchError) {
    while nextDue <= min(time, end), let number = takeSlot(), let base = outgoing.baseAddress {
      let size = write(on: connections[number], issued, due: nextDue, at: time, to: base)
      _ = send(number, size, at: time)
    }
  }

  /// The time at which the next request is due. Without a fixed rate, or after the last request, it's the
  /// maximum value.
  private var nextDue: UInt64 {
    guard let rate = plan.rate else { return .max }
    if let requests = plan.requests, issued >= requests { return .max }
    return start + UInt64(Double(issued) / rate * 1e9)
  }

  private func takeSlot() -> Int? {
    while slotsHead < slots.count {
      let slot = slots[slotsHead]
      slotsHead += 1
      if slotsHead > 65_536 {
        slots.removeFirst(slotsHead)
        slotsHead = 0
      }
      let connection = connections[slot.connection]
      if connection.epoch == slot.epoch, connection.state == .ready, !connection.isRefused {
        return slot.connection
      }
    }
    return nil
  }

  /// Whether the request at a position is a read. The position counts a client's requests, or at a fixed
  /// rate all requests.
  private func isRead(_ position: Int) -> Bool {
    guard plan.readShare > 0 else { return false }
    switch plan.order {
    case .random: return picker.chance(plan.readShare)
    case .alternating:
      return Int(Double(position + 1) * plan.readShare) > Int(Double(position) * plan.readShare)
    case .grouped:
      return Double(position % plan.pipeline) >= Double(plan.pipeline) * (1 - plan.readShare)
    }
  }

  private func write(
    on connection: BenchConnection, _ position: Int, due: UInt64, at time: UInt64,
    to place: UnsafeMutableRawPointer
  ) -> Int {
    let isRead = isRead(position)
    connection.push(.init(sentAt: due, isRead: isRead), at: time)
    issued += 1
    connection.issued += 1
    return encoder.encode(picker.key(), isRead: isRead, to: place)
  }

  private func send(_ number: Int, _ count: Int, at time: UInt64) -> Bool {
    let connection = connections[number]
    let wasBlocked = connection.isBlocked
    let error = connection.send(UnsafeRawBufferPointer(rebasing: outgoing[..<count]))
    guard error == 0 else {
      lose(number, systemReason(error), at: time)
      return false
    }
    if connection.isBlocked, !wasBlocked {
      watch(number, [.reading, .writing])
    }
    return true
  }

  // MARK: - Time

  static var now: UInt64 { SystemClock.nanoseconds(CLOCK_MONOTONIC) }

  private static var processorSeconds: Double {
    Double(SystemClock.nanoseconds(CLOCK_PROCESS_CPUTIME_ID)) / 1e9
  }
}
