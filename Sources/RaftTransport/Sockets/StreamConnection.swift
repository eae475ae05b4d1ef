import Dispatch
import RaftCore
import RaftSystem

/// One connection, accepted or dialed, with an output buffer.
///
/// Incoming data goes to the ``handler`` until ``pauseReading()`` is called. Writing never blocks. Data that
/// the system does not accept yet waits in memory, so the writer should watch ``pendingBytes``.
///
/// `@unchecked Sendable` because it is confined to its loop, which every entry point checks.
public final class StreamConnection: PollTarget, @unchecked Sendable {
  enum Phase {
    case connecting
    case open
    /// No more output is accepted, and the remaining data is being sent.
    case flushing
    /// Everything has been sent, including the end of the stream. The connection is waiting for the other
    /// side to close.
    case lingering
    case closed
  }

  /// The loop that the connection is confined to.
  public let loop: EventLoop
  /// The address of the other side, for display.
  public let remoteAddress: String
  /// The number of the other side's network, for limits that are shared between networks. It is the IPv4
  /// address or the first half of the IPv6 address, or 0 if this side dialed.
  public let origin: UInt64
  /// The turn of the loop in which data last arrived.
  private(set) var lastInput: UInt64
  /// The maximum time for which the other side may accept none of the waiting data, in milliseconds, or nil
  /// for no limit. After that, the connection is closed.
  var unreadMillisecondsMax: UInt64?
  /// The machine that this side has dialed; a loopback address if that is its own.
  var dialedMachine: IPAddress?
  /// Whether the other side is known to be a client.
  var isClient = false
  /// Its entry among the clients that a transport has accepted; nil for any other connection.
  weak var accepted: AcceptedConnection?
  /// The further listener that has accepted it; nil for the main port, or if this side dialed.
  package internal(set) var listener: ClientListener?
  /// The address from which it was accepted; nil for a Unix socket, inside a process, or if this side dialed.
  package internal(set) var remoteIP: IPAddress?
  /// The handler of the connection. It is retained until ``StreamHandler/closed(_:reason:)``.
  public var handler: (any StreamHandler)?
  /// Called when the connection is closed, before the handler is notified.
  var onClosed: (() -> Void)?
  /// Called at most once, when this side drops an accepted connection.
  var onDropped: ((ClientDropReason) -> Void)?
  /// Whether the other side has accepted none of the waiting data for ``unreadMillisecondsMax``.
  package private(set) var isOutputStalled = false

  private(set) var phase: Phase
  private let descriptor: Int32
  private let isDialed: Bool
  private var output = OutputBuffer() { didSet { countPending() } }
  private var token: SocketPoller.Token?
  private var interest: SocketInterest = []
  private var isReadingPaused = false
  private var hasInputEnded = false
  private var isAwaitingWritability = false
  private var closeReason = ""
  private var lingerTimer: LoopTimer?
  private var unreadTimer: LoopTimer?
  private var sentBytes: UInt64 = 0
  /// The urgency of the next part of the TLS handshake. It rises once this side has answered.
  private var handshakeUrgency = TLSHandshakeQueue.Priority.answered
  private var session: TLSSession?
  private var handshakes: TLSHandshakeQueue?
  /// Whether another thread is working on the session. Until it is done, nothing is read.
  private var isShakingHands = false
  /// Output that is waiting for the handshake to finish.
  private var unsealed: Bytes = [] { didSet { countPending() } }
  private var lingerBudget = StreamConnection.lingerBytesMax

  /// The maximum amount of unread input to discard before closing a connection after the last response, in
  /// bytes.
  static let lingerBytesMax = 64 << 20
  /// The maximum number of reads per event, before other connections get their turn.
  private static let readsPerTurn = 16
  /// The same limit for encrypted connections. In records of one byte each, decryption takes a hundred times
  /// as long.
  private static let encryptedReadsPerTurn = 2

  /// Takes ownership of a connected socket, or one that is still connecting if `isConnecting` is true.
  init(
    descriptor: Int32, remoteAddress: String, origin: UInt64 = 0, loop: EventLoop, isConnecting: Bool
  ) {
    loop.preconditionOnLoop()
    self.origin = origin
    lastInput = loop.turns
    self.descriptor = descriptor
    self.remoteAddress = remoteAddress
    self.loop = loop
    isDialed = isConnecting
    phase = isConnecting ? .connecting : .open
  }

  /// Starts to read, or to wait for the connection. Set the handler first.
  func start() {
    loop.preconditionOnLoop()
    if phase == .connecting { awaitWritability() } else { watch() }
  }

  /// The number of written bytes that the system has not accepted yet.
  public private(set) var pendingBytes = 0

  // Each request asks for this number several times, and it rarely changes.
  private func countPending() { pendingBytes = output.count + unsealed.count }

  /// Whether the connection still accepts output.
  public var isOpen: Bool { phase == .open }

  /// Whether the connection is closed, or the other side has at least closed its sending side.
  package var hasHungUp: Bool { !isOpen || hasInputEnded }

  // MARK: - Writing

  /// Limits the output that waits in the system, where ``pendingBytes`` doesn't count it; nil lifts the limit.
  package func limitUnsentBytes(to bytes: Int?) {
    if isOpen { Socket.limitUnsentBytes(to: bytes, on: descriptor, of: loop) }
  }

  /// Limits that output for a Unix socket, which ignores the other limit.
  package func shrinkSendBuffer(to bytes: Int) {
    Socket.shrinkSendBuffer(to: bytes, on: descriptor, of: loop)
  }

  /// The size of that output in the system; 0 if it doesn't tell.
  package var unsentBytes: Int {
    phase == .closed || loop.world != nil ? 0 : SystemSocket.unsentBytes(descriptor)
  }

  /// Sends as much of `bytes` as the system accepts in one call, and keeps the rest until it accepts more.
  /// Once the connection is closed or closing, the bytes are dropped.
  public func write(_ bytes: Bytes) {
    loop.preconditionOnLoop()
    guard phase == .open || phase == .connecting, !bytes.isEmpty else { return }
    guard let session else { return send(bytes) }
    guard isEncrypted else {
      unsealed += bytes
      return
    }
    send(session.write(bytes))
    if let failure = session.failure { end(failure) }
  }

  /// Writes the bytes of a buffer that the caller reuses. Only those that have to wait or be encrypted are copied.
  package func write(_ buffer: borrowing ByteBuffer) {
    loop.preconditionOnLoop()
    buffer.withMemory { bytes in
      guard phase == .open, session == nil, output.isEmpty else { return write(Bytes(bytes)) }
      guard !bytes.isEmpty, let sent = offer(bytes) else { return }
      output.append(Bytes(UnsafeRawBufferPointer(rebasing: bytes[sent...])))
      awaitWritability()
    }
  }

  private func send(_ bytes: Bytes) {
    guard phase == .open || phase == .connecting, !bytes.isEmpty else { return }
    guard output.isEmpty, phase == .open else { return output.append(bytes) }
    guard let sent = bytes.withUnsafeBytes(offer) else { return }
    output.append(bytes)
    output.removeFirst(sent)
    awaitWritability()
  }

  /// Passes bytes to the system. Returns how many it accepted, or nil if none are left to send.
  private func offer(_ bytes: UnsafeRawBufferPointer) -> Int? {
    switch Socket.send(bytes, on: descriptor, of: loop) {
    case .moved(let count):
      loop.movedBytes &+= count
      return count < bytes.count ? count : nil
    case .wouldBlock, .ended: return 0
    case .failed(let errorNumber):
      end(systemReason(errorNumber))
      return nil
    }
  }

  /// Sends the remaining data and the end of the stream. The connection closes when the other side has closed
  /// too, or after `milliseconds` without progress. Data that still arrives is discarded. Closing with unread
  /// input would reset the connection, and the other side might never see the response.
  public func closeAfterFlush(within milliseconds: UInt64 = 2_000) {
    loop.preconditionOnLoop()
    guard phase == .open else { return phase == .connecting ? end("closed by this side") : () }
    if isEncrypted, let session {
      session.end()
      send(session.takeOutput())
      guard phase == .open else { return }
    }
    phase = .flushing
    limitLinger(milliseconds, pendingBefore: output.count)
    if output.isEmpty { finishOutput() }
  }

  private func limitLinger(_ milliseconds: UInt64, pendingBefore: Int) {
    lingerTimer = loop.schedule(after: milliseconds) { [weak self] in
      guard let self else { return }
      let pending = output.count
      guard phase == .flushing else { return end("closed by this side") }
      guard pending < pendingBefore else { return drop(.unreadReplies, "closed by this side") }
      limitLinger(milliseconds, pendingBefore: pending)
    }
  }

  private func finishOutput() {
    phase = .lingering
    guard !hasInputEnded, Socket.endOutput(descriptor, of: loop) else { return end("closed by this side") }
    if isReadingPaused { resumeReading() }
    loop.async { self.readAvailable() }
  }

  private func flush() {
    let hadOutput = !output.isEmpty
    while !output.isEmpty {
      switch output.send(on: descriptor, of: loop) {
      case .moved(let count):
        output.removeFirst(count)
        sentBytes &+= UInt64(count)
        loop.movedBytes &+= count
        isOutputStalled = false
      case .wouldBlock, .ended: return
      case .failed(let errorNumber): return end(systemReason(errorNumber))
      }
    }
    stopAwaitingWritability()
    if phase == .flushing {
      finishOutput()
    } else if hadOutput {
      handler?.drained(self)
    }
  }

  // MARK: - Reading

  /// Whether the other side has sent data that hasn't been read yet.
  package var hasUnreadInput: Bool { isOpen && Socket.hasInput(on: descriptor, of: loop) }

  /// Stops reading, so that the other side has to wait.
  public func pauseReading() {
    loop.preconditionOnLoop()
    isReadingPaused = true
    watch()
  }

  /// Resumes reading.
  public func resumeReading() {
    loop.preconditionOnLoop()
    guard isReadingPaused else { return }
    isReadingPaused = false
    guard phase != .closed, phase != .connecting, !hasInputEnded else { return }
    watch()
  }

  private var isReading: Bool {
    phase != .closed && phase != .connecting && !isReadingPaused && !hasInputEnded && !isShakingHands
  }

  private func readAvailable() {
    for _ in 0..<(isEncrypted ? Self.encryptedReadsPerTurn : Self.readsPerTurn) {
      guard isReading else { return }
      switch Socket.receive(into: loop.scratch, on: descriptor, of: loop) {
      case .moved(let count):
        lastInput = loop.turns
        loop.movedBytes &+= count
        if isClient { loop.demand.requests += 1 }
        if phase == .open {
          take(UnsafeRawBufferPointer(rebasing: loop.scratch[..<count]))
        } else {
          lingerBudget -= count
          if lingerBudget < 0 { return end("closed by this side") }
        }
        // That was all. If more has arrived since, or the stream has ended, there will be another event.
        if count < loop.scratch.count { return }
      case .wouldBlock:
        return
      case .ended:
        return inputEnded()
      case .failed(let errorNumber):
        return end(systemReason(errorNumber))
      }
    }
  }

  private func inputEnded() {
    hasInputEnded = true
    watch()
    switch phase {
    case .open: handler?.inputEnded(on: self)
    case .lingering: end("closed by this side")
    case .connecting, .flushing, .closed: break
    }
  }

  // MARK: - Watching

  func socketIsReady(isReadable: Bool, isWritable: Bool) {
    // The system keeps reporting a closed connection, even if no events were requested. This check comes first.
    // Otherwise, a handler that sends the last output and pauses reading would make an open connection look closed.
    if isReadable, isWritable, interest.isEmpty { return end(systemReason(ECONNRESET)) }
    if isWritable, isAwaitingWritability { writable() }
    if isReadable { readAvailable() }
  }

  /// Watches the socket for the events that currently matter.
  private func watch() {
    guard phase != .closed else { return }
    var wanted: SocketInterest = []
    if isReading { wanted.insert(.reading) }
    if isAwaitingWritability { wanted.insert(.writing) }
    guard let token else {
      self.token = loop.poller.add(descriptor, wanted, for: self)
      interest = wanted
      if self.token == nil { end(systemReason()) }
      return
    }
    guard wanted != interest else { return }
    interest = wanted
    loop.poller.change(token, to: wanted)
  }

  private func awaitWritability() {
    guard !isAwaitingWritability else { return }
    isAwaitingWritability = true
    watch()
    limitUnread()
  }

  /// Closes the connection if the other side accepts no data for too long.
  private func limitUnread() {
    guard let limit = unreadMillisecondsMax, unreadTimer == nil, phase == .open else { return }
    let sentBefore = sentBytes
    unreadTimer = loop.schedule(after: limit) { [weak self] in
      guard let self else { return }
      unreadTimer = nil
      // The system reports a socket as writable only once much of its buffer is free, which takes a slow reader long.
      if phase == .open, sentBytes == sentBefore { flush() }
      guard phase == .open, !output.isEmpty else { return }
      isOutputStalled = sentBytes == sentBefore
      guard !isOutputStalled || toleratesStall else {
        return drop(.unreadReplies, "it has not read its answers for \(limit) milliseconds")
      }
      limitUnread()
    }
  }

  /// A stall is tolerated only while the client can finish writing. Otherwise, both sides could wait for each other forever.
  private var toleratesStall: Bool {
    (!isReadingPaused || hasInputEnded)
      && (handler as? any TimeoutExemptStreamHandler)?.mayLeaveRepliesUnread == true
  }

  private func stopAwaitingWritability() {
    guard isAwaitingWritability else { return }
    isAwaitingWritability = false
    watch()
  }

  private func writable() {
    switch phase {
    case .connecting: finishConnecting()
    case .open, .flushing: flush()
    case .lingering, .closed: stopAwaitingWritability()
    }
  }

  private func finishConnecting() {
    let errorNumber = Socket.pendingError(descriptor, of: loop)
    guard errorNumber == 0 else { return end(systemReason(errorNumber)) }
    guard !Socket.isConnectedToItself(descriptor) else { return end(systemReason(ECONNREFUSED)) }
    phase = .open
    watch()
    if session != nil { shakeHands(with: [], .dialed) }
    handler?.connected(self)
    if phase == .open || phase == .flushing { flush() }
  }

  // MARK: - Encryption

  /// Whether the connection is encrypted.
  public private(set) var isEncrypted = false

  /// The certificate that the other side has proven to own, or nil if it has presented none.
  public var certificate: Certificate? { isEncrypted ? session?.certificate : nil }

  /// Encrypts all further data. Data written during the handshake waits until it is done.
  ///
  /// - Parameter firstBytes: The bytes that have already arrived, if the other side dialed.
  func encrypt(by session: TLSSession, _ handshakes: TLSHandshakeQueue, firstBytes: Bytes = []) {
    loop.preconditionOnLoop()
    (self.session, self.handshakes) = (session, handshakes)
    guard phase == .open else { return }
    handshakeUrgency = TLSSession.isFromNode(firstBytes) ? .node : .client
    shakeHands(with: firstBytes, handshakeUrgency)
  }

  private func shakeHands(with bytes: Bytes, _ urgency: TLSHandshakeQueue.Priority) {
    guard let session, let handshakes else { return }
    isShakingHands = true
    watch()
    handshakes.shakeHands(session, with: bytes, urgency, from: origin) { [self] isDone in
      isShakingHands = false
      guard phase == .open else { return watch() }
      guard isDone else { return drop(.maxClients, "too many connections wait for their handshake") }
      didShakeHands(session)
    }
  }

  private func didShakeHands(_ session: TLSSession) {
    let output = session.takeOutput()
    if !output.isEmpty { handshakeUrgency = .answered }
    send(output)
    if let failure = session.failure {
      handler?.encryptionBegan(on: self, failure: failure)
      // Closing with unread input would reset the connection, and the other side could not read the reason.
      return isDialed ? end(failure) : closeAfterFlush()
    }
    guard session.isEstablished, phase == .open else { return watch() }
    isEncrypted = true
    let waiting = unsealed
    unsealed = []
    write(waiting)
    handler?.encryptionBegan(on: self, failure: nil)
    // More data may have arrived together with the end of the handshake.
    take(UnsafeRawBufferPointer(start: nil, count: 0))
    watch()
  }

  /// Processes data that has arrived.
  private func take(_ bytes: UnsafeRawBufferPointer) {
    guard let session else { return loop.lend(bytes) { received($0) } }
    guard isEncrypted else { return shakeHands(with: Bytes(bytes), handshakeUrgency) }
    let plain = session.read(bytes)
    send(session.takeOutput())
    if plain.isEmpty, !isClient { (handler as? AcceptedConnection)?.noteArrival() }
    received(plain)
    if let failure = session.failure { return drop(.tls, failure) }
    if session.hasInputEnded, !hasInputEnded { inputEnded() }
  }

  private func received(_ bytes: Bytes) {
    if phase == .open, !bytes.isEmpty { handler?.received(bytes, on: self) }
  }

  /// Returns the reason why `context` does not accept the other side, or nil if it does.
  func objection(under context: TLSContext) -> String? {
    isEncrypted ? session?.objection(under: context) : nil
  }

  // MARK: - Closing

  /// Closes at once and drops any unsent data. The handler is notified in a later turn.
  public func close(_ reason: String = "closed by this side") {
    loop.preconditionOnLoop()
    end(reason)
  }

  /// Logs and counts that this side is about to close a client's connection. Only the first reason counts.
  package func noteDrop(_ reason: ClientDropReason) { if phase != .closed { onDropped.take()?(reason) } }

  /// Closes at once, and logs and counts the reason if the other side may be a client.
  package func drop(_ reason: ClientDropReason, _ text: String? = nil) {
    noteDrop(reason)
    end(text ?? reason.explanation)
  }

  /// Like ``drop(_:_:)``, but also frees the output that waits in the system.
  package func reset(_ reason: ClientDropReason) {
    if phase != .closed, loop.world == nil { SystemSocket.reset(descriptor) }
    drop(reason)
  }

  private func end(_ reason: String) {
    guard phase != .closed else { return }
    phase = .closed
    closeReason = reason
    output = OutputBuffer()
    lingerTimer?.cancel()
    lingerTimer = nil
    unreadTimer?.cancel()
    if let token { loop.poller.remove(token) }
    token = nil
    loop.async { self.finish() }
  }

  private func finish() {
    if isClient, let limit = loop.orphanedBytesMax, SystemSocket.unsentBytes(descriptor) > limit {
      SystemSocket.reset(descriptor)
    }
    Socket.close(descriptor, of: loop)
    let (handler, onClosed) = (handler, onClosed)
    self.handler = nil
    self.onClosed = nil
    if let session = session.take() { handshakes?.dispose(of: session) }
    onClosed?()
    handler?.closed(self, reason: closeReason)
  }
}
