import RaftCore
import RaftReplica
import RaftTransport

// Frames and connections.

extension SimulatedWorld {
  /// Sends frames over the connection to another host.
  func send(_ bytes: Bytes, _ trafficClass: TrafficClass, from: Int, to: Int) {
    let place = network.place(from, to)
    if network.links[place].hasHole, !network.blocked[place] { breakLink(from, to) }
    guard network.links[place].isUp else { return }
    var decoder = FrameDecoder(frameBytesMax: 64 << 20)
    decoder.append(bytes)
    do {
      while let frame = try decoder.next() {
        guard frame.header.target == nodes[to].id else { continue }
        send(frame, trafficClass, from: from, to: to)
      }
    } catch {
      report("driver", "\(nodes[from].address) sent a frame that cannot be read: \(error)")
    }
  }

  private func send(_ frame: Frame, _ trafficClass: TrafficClass, from: Int, to: Int) {
    let place = network.place(from, to)
    lastMessage += 1
    let number = lastMessage
    noteSent(frame, number, from: from, to: to)
    if frame.header.kind == .batch { keepBatch(frame, from: from, to: to) }
    let isMessage = frame.header.kind == .message
    if isMessage, let tag = tag(of: frame), tag <= 2 || tag == 12 { inspectPromise(in: frame, of: from) }
    let tag = keepsMessages && isMessage ? promisingTag(of: frame) : nil
    if let tag { keep(frame, tag: tag, from: from, to: to) }
    guard !network.blocked[place] else {
      if !isMessage { network.links[place].hasHole = true }
      return recorder.note(now, from, .lost(message: number))
    }
    let generation = network.links[place].generation
    let event = SimulatedEvent.frame(
      frame, from: from, to: to, number: number, generation: generation, life: nodes[to].life)
    var tick = now + 1 + UInt64.random(in: 0...UInt64(network.delayTicksMax), using: &networkRandom)
    if nodes[to].slowUntil > now || nodes[from].slowUntil > now {
      tick += UInt64.random(in: 3...25, using: &networkRandom)
    }
    guard isMessage else {
      // These frames stay in order.
      let position = trafficClass == .consensus ? 0 : 1
      tick = max(tick, network.links[place].lastArrival[position])
      network.links[place].lastArrival[position] = tick
      return wheel.schedule(event, at: tick)
    }
    if let tag, !ambushes.isEmpty, let fate = waylay(.sending(tag), of: from, other: to) {
      wheel.schedule(.late(frame, from: from, to: to, number: number), at: now + fate.late)
      if fate.isOnlyLate { return }
    }
    let loss = network.burstUntil > now ? 300 : network.lossPerMille
    let draw = Int.random(in: 0..<1000, using: &networkRandom)
    if draw < loss { return recorder.note(now, from, .lost(message: number)) }
    if draw >= 1000 - network.duplicatePerMille {
      wheel.schedule(event, at: now + 1 + UInt64.random(in: 0...60, using: &networkRandom))
    }
    wheel.schedule(event, at: tick)
  }

  /// Returns whether a connection has no room for bulk frames. An overload spares the leader, so that its
  /// snapshot can overtake the batches that a follower resends.
  func isSendBufferFull(from: Int, to peer: NodeID) -> Bool {
    if Int.random(in: 0..<200, using: &networkRandom) == 0 { return true }
    guard isOverloaded, nodes[from].glance?.isLeader == false,
      let to = nodes.firstIndex(where: { $0.id == peer })
    else { return false }
    return now < network.links[network.place(from, to)].upSince + 100
  }

  private func noteSent(_ frame: Frame, _ number: UInt64, from: Int, to: Int) {
    guard recorder.isOn else { return }
    var text = "batch"
    if frame.header.kind == .message, let received = try? MessageCodec.decode(frame) {
      text = "\(received.message.body)"
    } else if frame.header.kind != .batch {
      text = "frame \(frame.header.kind.rawValue)"
    }
    let term = nodes[from].glance?.term.rawValue ?? 0
    recorder.note(now, from, .sent(message: number, to: to, text: text, term: term))
  }

  /// Returns the kind of the message in a frame, as its tag.
  private func tag(of frame: Frame) -> UInt8? {
    let position = frame.bodyRange.lowerBound + 8
    return position < frame.bodyRange.upperBound ? frame.buffer[position] : nil
  }

  /// Returns the same tag, but nil for pre-votes and their answers, because they promise nothing.
  private func promisingTag(of frame: Frame) -> UInt8? {
    guard let tag = tag(of: frame) else { return nil }
    guard tag < 3 else { return tag }
    var reader = frame.bodyReader()
    guard (try? reader.readUInt64()) != nil, let body = try? Message.Body(from: &reader) else { return nil }
    return switch body {
    case .requestVote(let request): request.isPreVote ? nil : tag
    case .requestVoteReply(let reply): reply.isPreVote ? nil : tag
    default: tag
    }
  }

  func deliver(_ frame: Frame, from: Int, to: Int, number: UInt64) {
    tellTime(to)
    recorder.note(now, to, .arrived(message: number, from: from))
    hash.add(now << 16 ^ UInt64(from) << 8 ^ UInt64(to))
    hash.add(UInt64(frame.header.bodyBytes) << 32 | UInt64(frame.header.kind.rawValue))
    if frame.header.kind == .message {
      nodes[to].heardAt[from] = now
      let tag = tag(of: frame) ?? 0
      coverage.count(messageTag: tag)
      hash.add(UInt64(tag))
      if tag == 2 { noteVote(in: frame, for: to) }
      if tag == 3 || tag == 4 { noteAppend(frame, to: to) }
      if !ambushes.isEmpty, let tag = promisingTag(of: frame) { waylay(.receiving(tag), of: to, other: from) }
    } else if frame.header.kind == .batch {
      coverage.count(.clientWriteForwarded)
    }
    // After the handshake, both sides know each other's identity.
    guard !ClusterMembership.takes(frame.header.kind) else {
      return tell(to) { $0.receive(frame, from: frame.header.sender) }
    }
    guard nodes[to].shell?.cluster.isFellow(frame.header.sender) == true else { return }
    nodes[to].process?.driver.receive(garbled(frame) ?? frame, from: frame.header.sender)
  }

  /// Returns a copy of the frame with a corrupted last byte, if it carries the snapshot chunk that should
  /// arrive corrupted. The chunk's bytes are at the end of the frame.
  private func garbled(_ frame: Frame) -> Frame? {
    guard network.garblesNextChunk, frame.header.kind == .message, frame.header.trafficClass == .bulk,
      let last = frame.bodyRange.last
    else { return nil }
    network.garblesNextChunk = false
    var buffer = frame.buffer
    buffer[last] ^= 0x40
    return Frame(header: frame.header, buffer: buffer, bodyRange: frame.bodyRange)
  }

  /// Records how the receiver handles an append or its answer.
  private func noteAppend(_ frame: Frame, to: Int) {
    var reader = frame.bodyReader()
    guard let node = nodes[to].glance, let term = try? reader.readUInt64(),
      let body = try? Message.Body(from: &reader)
    else { return }
    switch body {
    case .appendEntries(let request):
      if term < node.term.rawValue {
        coverage.count(.appendOfOlderTerm)
      } else if request.previous.index < node.baseIndex {
        coverage.count(.appendBeforeTheLogsBeginning)
      } else if request.count > 0, request.lastIndex <= node.lastEntry.index,
        request.entriesTerm == node.lastEntry.term
      {
        coverage.count(.appendRepeated)
      }
    case .appendEntriesReply(.rejected):
      if node.isLeader { coverage.count(.appendRejectionAtLeader) }
    default: break
    }
  }

  // MARK: - Connections

  /// Dials another host if the connection is wanted but down. If that fails, tries again later.
  func dial(_ from: Int, _ to: Int) {
    let place = network.place(from, to)
    network.links[place].isDialing = false
    guard !network.links[place].isUp, nodes[from].isRunning, nodes[from].dials.contains(nodes[to].address)
    else { return }
    let canReach =
      nodes[to].isRunning && nodes[to].pausedUntil <= now
      && !network.blocked[place] && !network.blocked[network.place(to, from)]
    guard canReach, let dialer = peer(at: from), let answerer = peer(at: to), welcome(dialer, at: to) else {
      return scheduleDial(from, to, at: now + UInt64.random(in: 4...20, using: &networkRandom))
    }
    network.links[place].isUp = true
    network.links[place].upSince = now
    network.links[place].hasHole = false
    for trafficClass in TrafficClass.allCases {
      wheel.schedule(
        .link(.up(answerer), of: from, peer: answerer.node, trafficClass, life: nodes[from].life), at: now + 1
      )
    }
    wheel.schedule(
      .link(.inboundUp(dialer), of: to, peer: dialer.node, .consensus, life: nodes[to].life), at: now + 1)
  }

  func scheduleDial(_ from: Int, _ to: Int, at tick: UInt64) {
    let place = network.place(from, to)
    guard !network.links[place].isDialing else { return }
    network.links[place].isDialing = true
    wheel.schedule(.dial(from: from, to: to), at: tick)
  }

  /// Whether a host accepts a connection from a dialer. Members of different clusters don't talk to each
  /// other.
  private func welcome(_ dialer: RemotePeer, at slot: Int) -> Bool {
    guard let identity = peer(at: slot)?.identity,
      case .refusal(let refusal) = identity.judge(Hello(identity: dialer.identity, trafficClass: .consensus))
    else { return true }
    if refusal.code == .wrongCluster, let from = nodes.firstIndex(where: { $0.id == dialer.node }) {
      tell(from) { $0.isElsewhere(identity.address) }
    }
    return false
  }

  /// Breaks the connection from one host to another, and loses everything in transit.
  func breakLink(_ from: Int, _ to: Int) {
    let place = network.place(from, to)
    guard network.links[place].isUp else { return }
    network.links[place].isUp = false
    network.links[place].hasHole = false
    network.links[place].generation += 1
    let tick = now + 1 + UInt64.random(in: 0...3, using: &networkRandom)
    for trafficClass in TrafficClass.allCases {
      wheel.schedule(
        .link(
          .down(address: nodes[to].address), of: from, peer: nodes[to].id, trafficClass,
          life: nodes[from].life), at: tick)
      wheel.schedule(
        .link(.inboundDown, of: to, peer: nodes[from].id, trafficClass, life: nodes[to].life), at: tick)
    }
    let redial = tick + UInt64.random(in: 1...8, using: &networkRandom)
    scheduleDial(from, to, at: redial)
  }

  func breakLinks(of slot: Int) {
    for other in nodes.indices where other != slot {
      breakLink(slot, other)
      breakLink(other, slot)
    }
  }

  func flap(_ from: Int, _ to: Int, left: Int) {
    breakLink(from, to)
    guard left > 0 else { return }
    wheel.schedule(
      .flap(from: from, to: to, left: left - 1), at: now + UInt64.random(in: 5...30, using: &networkRandom))
  }
}
