import RaftCore

/// The shell around the driver's ``AdmissionController``, for a server of clients. It holds the handlers of the requests that
/// wait. Use it on the replica's loop.
///
/// A node without a driver admits everything, because it rejects each request afterwards anyway.
package final class AdmissionGate {
  /// The share of an admitted request. Its holder must ``AdmissionGate/release(_:)`` it.
  package struct Grant {
    fileprivate let request: AdmissionRequest
    /// The number of the driver that has granted it.
    fileprivate let driver: Int
  }

  package typealias Handler = (Result<Grant, ReplicaError>) -> Void

  /// Returns the server's part of the load. Call ``conditionsChanged()`` when it has fallen.
  package var sampleServer: () -> DataMemoryPressure = { DataMemoryPressure() }
  /// The reason for which the write whose handler is running has waited until its deadline.
  package internal(set) var expiredWait: AdmissionWaitReason?
  /// The time at which the state machine began the request whose handler is running, or at which that failed, in nanoseconds.
  package internal(set) var startOfWork: UInt64 = 0
  /// The time for which commands and reads have run so far.
  package internal(set) var busyNanoseconds: UInt64 = 0
  private let context: HostComponentContext
  private var running: DriverBox?
  private var driverNumber = 0
  private var waiting: [UInt64: (grant: Grant, handler: Handler)] = [:]
  private var lastClient: UInt64 = 0

  init(_ context: HostComponentContext) { self.context = context }

  /// Returns a number for ``AdmissionClientID/client``.
  package func newClient() -> UInt64 {
    lastClient += 1
    return lastClient
  }

  /// The current time for ``RequestClientAndStartTime/start``.
  package var clock: Ticks { running?.driver.requestClock ?? .zero }
  package var figures: [AdmissionWaitTotals] { running?.driver.waitFigures ?? AdmissionWaitTotals.initial }
  /// Whether no request waits, and every grant has been returned.
  package var isIdle: Bool { waiting.isEmpty && running?.driver.isAdmissionIdle ?? true }
  /// The progress of the large write that has its turn; nil if none has.
  package var largeWriteProgress: LargeWriteProgress? { running?.driver.largeWriteProgress }

  /// Returns the milliseconds by which the ``clock`` has advanced since a time.
  package func milliseconds(since start: Ticks) -> UInt64 {
    (max(clock, start).rawValue - start.rawValue) * UInt64(context.options.tickMilliseconds)
  }

  /// Returns the ``clock`` if a small write that needs no room for data may be submitted now, without a grant.
  package func admitSmallWrite(of client: UInt64) -> Ticks? {
    guard let running else { return .zero }
    return running.driver.admitsSmallWrite(of: client) ? running.driver.requestClock : nil
  }

  /// Returns whether a request would be admitted at once.
  package func admits(_ kind: AdmissionRequest.Kind, of client: UInt64) -> Bool {
    let server = sampleServer()
    return running?.driver.admits(kind, of: client, under: server) ?? true
  }

  /// Calls the handler exactly once: before this returns if the request is admitted at once, and otherwise later.
  ///
  /// - Returns: The ticket for ``withdraw(_:)``; nil if the handler has run.
  @discardableResult
  package func request(
    _ request: AdmissionRequest, on terms: RequestClientAndStartTime, then handler: @escaping Handler
  )
    -> UInt64?
  {
    let (grant, server) = (Grant(request: request, driver: driverNumber), sampleServer())
    guard let ticket = context.withDriver({ $0.requestTurn(for: request, on: terms, under: server) }) ?? nil
    else {
      handler(.success(grant))
      return nil
    }
    waiting[ticket] = (grant, handler)
    return ticket
  }

  package func release(_ grant: Grant) {
    guard grant.driver == driverNumber else { return }
    running?.driver.release(grant.request)
    conditionsChanged()
  }

  /// Drops a waiting request. Its handler doesn't run.
  package func withdraw(_ ticket: UInt64) {
    if waiting.removeValue(forKey: ticket) != nil { running?.driver.withdraw(ticket) }
  }

  /// Ends the waiting requests of a connection that has closed, so that their memory is freed.
  package func withdrawRequests(of client: UInt64) {
    guard running?.driver.hasWaitingRequests == true else { return }
    _ = context.withDriver { $0.withdrawWaitingRequests(of: client) }
  }

  /// Lets the controller look at the waiting requests again.
  package func conditionsChanged() { if hasWaiters { context.scheduleFlush() } }

  // MARK: - For the host

  var hasWaiters: Bool { !waiting.isEmpty }

  func driverDidChange(to running: DriverBox?) { (self.running, driverNumber) = (running, driverNumber + 1) }

  /// Starts the requests whose turn has come. Each gets a fresh sample, which includes the one before it.
  func admitWaiting() {
    while hasWaiters, let running, case let server = sampleServer(),
      let ticket = running.driver.admitNext(under: server)
    {
      guard let (grant, handler) = waiting.removeValue(forKey: ticket) else {
        preconditionFailure("each request in the controller has a handler")
      }
      handler(.success(grant))
    }
  }

  /// Passes on an error if its ticket is that of a waiting request.
  func reject(_ ticket: UInt64, with error: ReplicaError) {
    waiting.removeValue(forKey: ticket)?.handler(.failure(error))
  }
}
