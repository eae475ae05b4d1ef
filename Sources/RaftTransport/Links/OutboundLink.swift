import RaftCore

/// The timeouts and delays of a dialer, in milliseconds.
package struct LinkTiming: Hashable, Sendable {
  /// The first delay before a new attempt.
  package var reconnectMin: UInt64
  /// The maximum delay before a new attempt.
  package var reconnectMax: UInt64
  /// The timeout for connecting, once the address is known.
  package var connectMax: UInt64
  /// The timeout for the handshake, which applies to both the dialer and the acceptor. Resolving a host name
  /// has the same timeout.
  package var handshakeMax: UInt64

  /// Creates timings with all four values.
  package init(reconnectMin: UInt64, reconnectMax: UInt64, connectMax: UInt64, handshakeMax: UInt64) {
    self.reconnectMin = reconnectMin
    self.reconnectMax = reconnectMax
    self.connectMax = connectMax
    self.handshakeMax = handshakeMax
  }
}

/// The dialing half of a link, as a value. Its inputs are events, and its outputs are actions for the shell.
/// Sans-I/O and deterministic.
///
/// It cycles through the phases backing off, resolving, connecting, handshaking and established. After
/// ``Effect/close`` and ``Effect/failed(reason:)``, the shell must report no more events from the old
/// connection.
package struct OutboundLink: Sendable {
  /// An action for the shell to perform. Actions must be performed in order.
  package enum Effect: Hashable, Sendable {
    /// Dial the address.
    case connect
    /// Send these bytes.
    case send(Bytes)
    /// From now on, frames may be sent.
    case established(Welcome)
    /// The established link is lost.
    case lost(reason: String)
    /// The attempt failed before the link was established.
    case failed(reason: String)
    /// The other side rejected the link, or this node must not communicate with it.
    case refused(Refusal)
    /// Close the connection.
    case close
  }

  private enum Phase {
    case backingOff(until: UInt64)
    case resolving(deadline: UInt64)
    case connecting(deadline: UInt64)
    case handshaking(deadline: UInt64)
    case established(since: UInt64)
  }

  /// The hello sent to the acceptor.
  package var hello: Hello
  /// The acceptor's answer, while the link is established.
  package private(set) var welcome: Welcome?
  private let timing: LinkTiming
  private var phase: Phase
  private var backoff: Backoff
  /// The number of attempts that have timed out since the link was last established.
  private var timeouts = 0
  private var decoder = FrameDecoder(frameBytesMax: HandshakeLimits.frameBytesMax)

  /// Creates a link that dials as soon as it is advanced to `now`, in milliseconds.
  package init(hello: Hello, timing: LinkTiming, seed: UInt64, now: UInt64) {
    self.hello = hello
    self.timing = timing
    phase = .backingOff(until: now)
    backoff = Backoff(
      millisecondsMin: timing.reconnectMin, millisecondsMax: timing.reconnectMax, seed: seed)
  }

  /// The time of the next deadline, at which to call ``advance(to:into:)``, or nil while only the other side
  /// can cause a change.
  package var nextDeadline: UInt64? {
    switch phase {
    case .backingOff(let deadline), .resolving(let deadline), .connecting(let deadline),
      .handshaking(let deadline):
      deadline
    case .established: nil
    }
  }

  /// Whether a connection is being made. Only then may the shell report a new one.
  package var isConnecting: Bool {
    switch phase {
    case .resolving, .connecting: true
    case .backingOff, .handshaking, .established: false
    }
  }

  /// Whether frames may be sent.
  package var isEstablished: Bool { welcome != nil }

  /// The factor on the timeouts of this attempt. Most are short, to find a mended network soon. Counter-example to only
  /// short ones: a node behind a satellite is never reached.
  private var patience: UInt64 { timeouts % 4 == 3 ? 4 : 1 }

  /// Advances the time to `now`.
  package mutating func advance(to now: UInt64, into effects: inout [Effect]) {
    guard let nextDeadline, now >= nextDeadline else { return }
    switch phase {
    case .backingOff:
      phase = .resolving(deadline: now + timing.handshakeMax)
      effects.append(.connect)
    case .resolving:
      end(
        "name resolution timed out after \(timing.handshakeMax) ms", mustClose: true, at: now, into: &effects)
    case .connecting:
      end("no connection within \(patience * timing.connectMax) ms", mustClose: true, at: now, into: &effects)
      timeouts += 1
      // The timeout already served as a delay. Counter-example to a longer delay: the network recovers right
      // after an attempt was abandoned, and both sides wait for another second.
      phase = .backingOff(until: now + timing.reconnectMin)
    case .handshaking:
      let reason = "no answer to the handshake within \(patience * timing.handshakeMax) ms"
      timeouts += 1
      end(reason, mustClose: true, at: now, into: &effects)
    case .established:
      break
    }
  }

  /// Records that the other side has dialed this node, and is therefore up. It will be dialed again soon,
  /// however long it was down.
  ///
  /// It is not dialed at once. Otherwise, two nodes whose links break as soon as they are established would
  /// keep dialing each other endlessly.
  package mutating func heardFrom(at now: UInt64) {
    guard case .backingOff(let deadline) = phase else { return }
    phase = .backingOff(until: min(deadline, now + timing.reconnectMin))
  }

  /// Records that the address is resolved and the connection is being made.
  package mutating func dialed(at now: UInt64) {
    guard case .resolving = phase else { return }
    phase = .connecting(deadline: now + patience * timing.connectMax)
  }

  /// Records that the connection is established.
  package mutating func connected(at now: UInt64, into effects: inout [Effect]) {
    guard isConnecting else { return }
    phase = .handshaking(deadline: now + patience * timing.handshakeMax)
    decoder = FrameDecoder(frameBytesMax: HandshakeLimits.frameBytesMax)
    var writer = ByteWriter(capacity: 256)
    hello.writeFrame(into: &writer)
    effects.append(.send(writer.bytes))
  }

  /// Records that the connection failed or has closed.
  package mutating func closed(_ reason: String, at now: UInt64, into effects: inout [Effect]) {
    if case .backingOff = phase { return }
    end(reason, mustClose: false, at: now, into: &effects)
  }

  /// Processes bytes from the acceptor.
  package mutating func received(_ bytes: Bytes, at now: UInt64, into effects: inout [Effect]) {
    decoder.append(bytes)
    do {
      while let frame = try decoder.next() {
        guard case .handshaking = phase else {
          // After it has answered the handshake, an acceptor only reads.
          return end(
            "the peer sent unexpected data after its handshake", mustClose: true, at: now, into: &effects)
        }
        if frame.header.kind == .refusal {
          return refused(try Refusal(frame), at: now, into: &effects)
        }
        let answer = try Welcome(frame)
        if let refusal = hello.identity.judge(answer, target: hello.target) {
          return refused(refusal, at: now, into: &effects)
        }
        (welcome, timeouts) = (answer, 0)
        phase = .established(since: now)
        effects.append(.established(answer))
      }
    } catch {
      end("malformed answer: \(error)", mustClose: true, at: now, into: &effects)
    }
  }

  private mutating func refused(_ refusal: Refusal, at now: UInt64, into effects: inout [Effect]) {
    effects.append(.refused(refusal))
    effects.append(.close)
    // A stopping node may be back soon. Any other reason remains until an operator changes something.
    let delay = refusal.code == .stopping ? backoff.next() : backoff.nextLongest()
    phase = .backingOff(until: now + delay)
  }

  private mutating func end(
    _ reason: String, mustClose: Bool, at now: UInt64, into effects: inout [Effect]
  ) {
    if case .established(let since) = phase {
      // If a link breaks as soon as it is established, the backoff continues. Otherwise, an acceptor that
      // accepts and closes at once would be dialed 50 times a second.
      if now - since >= timing.reconnectMax { backoff.reset() }
      effects.append(.lost(reason: reason))
    } else {
      effects.append(.failed(reason: reason))
    }
    welcome = nil
    phase = .backingOff(until: now + backoff.next())
    if mustClose { effects.append(.close) }
  }
}
