import RaftCore

/// The accepting half of a link, as a value. It waits for a hello, checks and answers it, and then yields
/// frames. Sans-I/O and deterministic.
package struct InboundLink: Sendable {
  /// An action for the shell to perform. Actions must be performed in order. After ``Effect/closeAfterFlush``
  /// or ``Effect/close``, the link is over.
  package enum Effect: Hashable, Sendable {
    /// Send these bytes.
    case send(Bytes)
    /// The handshake is complete.
    case established(RemotePeer, TrafficClass)
    /// A frame from the peer for this node.
    case frame(Frame)
    /// A frame for another node was dropped. The sender has outdated information about this address.
    case misdirected(target: NodeID?)
    /// The dialer at `address` was rejected.
    case refused(address: String, Refusal)
    /// The peer violated the protocol. The connection will be closed next.
    case violation(String)
    /// Close the connection once everything has been sent.
    case closeAfterFlush
    /// Close the connection.
    case close
  }

  private enum Phase {
    case awaitingHello(deadline: UInt64)
    /// If there is a deadline, part of a frame has arrived, and the rest is due by then.
    case established(deadline: UInt64?)
    case over
  }

  /// The node at the other end, once it is known.
  package private(set) var peer: RemotePeer?
  /// The traffic class of the link, once it is known.
  package private(set) var trafficClass: TrafficClass?
  /// The part of ``peer`` that each frame must name.
  private var sender: (node: NodeID, boot: UInt64)?
  private let identity: LocalIdentity
  private let isStopping: Bool
  private let proof: IdentityProof
  private let frameMillisecondsMax: UInt64
  private let frameBytesMax: Int
  private var phase: Phase
  /// The time at which the incomplete frame began, and the size at which it earns a new deadline.
  private var incomplete: (began: UInt64, bytes: Int) = (0, 0)
  private var decoder = FrameDecoder(frameBytesMax: HandshakeLimits.frameBytesMax)

  /// The other side's proof of identity.
  package enum IdentityProof: Sendable {
    /// No proof was given, and none is required.
    case notNeeded
    /// The other side has a node's certificate.
    case certificate(Certificate)
    /// The other side is not a node, for this reason.
    case failed(String)
  }

  /// Creates a link that waits for a hello.
  ///
  /// - Parameters:
  ///   - identity: The accepting node.
  ///   - frameBytesMax: The maximum size of a frame after the handshake, in bytes.
  ///   - deadline: The deadline for the hello, in milliseconds.
  ///   - frameMillisecondsMax: The maximum time for a frame, or its next 64 KiB, to arrive.
  ///   - isStopping: Whether to reject every hello, because the node is about to stop.
  ///   - proof: The dialer's proof of identity.
  package init(
    identity: LocalIdentity, frameBytesMax: Int, deadline: UInt64, frameMillisecondsMax: UInt64 = 30_000,
    isStopping: Bool = false, proof: IdentityProof = .notNeeded
  ) {
    self.proof = proof
    self.frameMillisecondsMax = frameMillisecondsMax
    self.identity = identity
    self.frameBytesMax = frameBytesMax
    self.isStopping = isStopping
    phase = .awaitingHello(deadline: deadline)
  }

  /// The time of the next deadline, at which to call ``advance(to:into:)``.
  package var nextDeadline: UInt64? {
    switch phase {
    case .awaitingHello(let deadline): deadline
    case .established(let deadline): deadline
    case .over: nil
    }
  }

  /// Advances the time to `now`.
  package mutating func advance(to now: UInt64, into effects: inout [Effect]) {
    guard let nextDeadline, now >= nextDeadline else { return }
    if case .established = phase {
      return violated("a frame did not arrive whole within \(frameMillisecondsMax) ms", into: &effects)
    }
    violated("the peer handshake timed out", into: &effects)
  }

  /// Processes bytes from the dialer. Returns ``nextDeadline``.
  @discardableResult
  package mutating func received(_ bytes: Bytes, at now: UInt64, into effects: inout [Effect]) -> UInt64? {
    decoder.append(bytes)
    takeFrames(at: now, into: &effects)
    return nextDeadline
  }

  private mutating func takeFrames(at now: UInt64, into effects: inout [Effect]) {
    while true {
      do {
        guard let frame = try decoder.next() else { return limitFrame(at: now) }
        switch phase {
        case .over: return
        case .awaitingHello: welcomeOrRefuse(frame, into: &effects)
        case .established:
          // The rest, if any, is the beginning of another frame.
          phase = .established(deadline: nil)
          deliver(frame, into: &effects)
        }
      } catch {
        if case .over = phase { return }
        answerMalformed(error, into: &effects)
        return violated("\(error)", into: &effects)
      }
    }
  }

  /// The time at which the incomplete frame began to arrive; nil between frames.
  var frameBegan: UInt64? { if case .established(_?) = phase { incomplete.began } else { nil } }

  /// Counter-example to one deadline for the whole frame: a link needs 31 seconds for an entry. The leader sends it again
  /// and again, and nothing after it is ever committed.
  private mutating func limitFrame(at now: UInt64) {
    guard decoder.bufferedBytes > 0, case .established(let deadline) = phase,
      deadline == nil || decoder.bufferedBytes >= incomplete.bytes
    else { return }
    incomplete = (deadline == nil ? now : incomplete.began, decoder.bufferedBytes + 64 << 10)
    phase = .established(deadline: now + frameMillisecondsMax)
  }

  /// Returns the reason to reject a dialer that has not proven its address, or nil if it has or needs no
  /// proof.
  private func refusal(of hello: Hello) -> Refusal? {
    let address = hello.identity.address
    switch proof {
    case .notNeeded: return nil
    case .failed(let reason): return Refusal(.notProven, "\(address) is rejected: \(reason)")
    case .certificate(let certificate):
      // This checks the address that the dialer states, at which other nodes dial it. It never checks the
      // source address of the connection, which may belong to a gateway.
      guard let host = try? Endpoint(address).host, !certificate.covers(host) else { return nil }
      return Refusal(
        .notProven, "\(address) is rejected: its certificate is for \(certificate.hosts), not for \(host)")
    }
  }

  private mutating func welcomeOrRefuse(_ frame: Frame, into effects: inout [Effect]) {
    let hello: Hello
    do {
      hello = try Hello(frame)
    } catch {
      refuse(
        Refusal(.malformed, "the handshake could not be read: \(error)"), dialer: frame.header.sender,
        class: frame.header.trafficClass, into: &effects)
      return violated("malformed handshake: \(error)", into: &effects)
    }
    let verdict =
      isStopping
      ? .refusal(Refusal(.stopping, "\(identity.address) is stopping"))
      : refusal(of: hello).map { .refusal($0) } ?? identity.judge(hello)
    switch verdict {
    case .refusal(var refusal):
      refusal.isClaim = refusal.code == .wrongCluster && identity.isClaimed(by: hello)
      refuse(refusal, dialer: hello.identity.node, class: hello.trafficClass, into: &effects)
      effects.append(.refused(address: hello.identity.address, refusal))
      effects.append(.closeAfterFlush)
      phase = .over
    case .welcome(let welcome):
      var writer = ByteWriter(capacity: 256)
      welcome.writeFrame(answering: hello, into: &writer)
      effects.append(.send(writer.bytes))
      let peer = RemotePeer(
        address: hello.identity.address, identity: hello.identity, version: welcome.chosenVersion,
        features: welcome.chosenFeatures)
      (self.peer, sender) = (peer, (peer.node, peer.boot))
      trafficClass = hello.trafficClass
      decoder.frameBytesMax = frameBytesMax
      phase = .established(deadline: nil)
      effects.append(.established(peer, hello.trafficClass))
    }
  }

  private mutating func deliver(_ frame: Frame, into effects: inout [Effect]) {
    let header = frame.header
    guard let sender, header.sender == sender.node, header.boot == sender.boot else {
      return violated("a frame names another sender than the handshake", into: &effects)
    }
    guard header.trafficClass == trafficClass else {
      return violated("a frame names another traffic class than the handshake", into: &effects)
    }
    switch header.kind {
    case .hello, .welcome, .refusal:
      violated("a handshake frame after the handshake", into: &effects)
    default:
      effects.append(header.target == identity.node ? .frame(frame) : .misdirected(target: header.target))
    }
  }

  /// Tells a dialer with another version why its hello was not understood. The answer uses the frame format
  /// of version 1, which every version reads during the handshake.
  private func answerMalformed(_ error: FrameError, into effects: inout [Effect]) {
    guard case .awaitingHello = phase else { return }
    let code: Refusal.Code = if case .unsupportedVersion = error { .incompatibleVersion } else { .malformed }
    refuse(Refusal(code, "\(error)"), dialer: nil, class: .consensus, into: &effects)
  }

  private func refuse(
    _ refusal: Refusal, dialer: NodeID?, class trafficClass: TrafficClass, into effects: inout [Effect]
  ) {
    var writer = ByteWriter(capacity: 128)
    refusal.writeFrame(from: identity, to: dialer, trafficClass: trafficClass, into: &writer)
    effects.append(.send(writer.bytes))
  }

  private mutating func violated(_ reason: String, into effects: inout [Effect]) {
    effects.append(.violation(reason))
    effects.append(.closeAfterFlush)
    phase = .over
  }
}
