import RaftCore
import RaftTransport

// The driver keeps its ``HistoryConflictDetector`` up to date, and acts on its findings.

extension DriverCore {
  /// Continues from the record of an earlier process. Call this before any input.
  mutating func resumeHistory(from record: StoredLogHistory, on shelf: (any ConsistencyCheckResultStorage)?) {
    (history.record, history.shelf, history.unsavedFrom) = (record, shelf, node.baseIndex.next)
    if history.isStopped { stopServing() }
  }

  /// Does the work that depends on time alone. Within a term, a healthy cluster sends and stores nothing more for it.
  mutating func advanceHistory() {
    extendFingerprints()
    if let unsaved = history.unsavedFrom, unsaved <= node.baseIndex { saveHistory() }
    guard now.ticks >= history.nextNote || history.toldTerm != node.term && node.leader != nil else { return }
    if node.leader != nil { history.toldTerm = node.term }
    history.forgetFormerMembers(of: node.configuration, now: now.ticks)
    let others = history.rivals.map(\.node).filter { !node.configuration.contains($0) }
    for peer in node.configuration.members.map(\.id) + others where peer != id { tellHistory(to: peer) }
    history.nextNote = history.isDivided ? deadline(in: 1_000) : Ticks(.max)
  }

  mutating func extendFingerprints() {
    let known = history.record.fingerprints.lastIndex
    guard known < node.commitIndex, history.record.fingerprints.extend(with: &node) else { return }
    (history.nextNote, history.unsavedFrom) = (.zero, history.unsavedFrom ?? known.next)
  }

  private mutating func saveHistory() {
    history.unsavedFrom = nil
    if let shelf = history.shelf { disk.waiting.append(.check(.record(history.record.encoded(), shelf))) }
  }

  mutating func tellHistory(to peer: NodeID) {
    extendFingerprints()
    let voters = node.configuration.isVoter(id) ? node.configuration.voters.count : 0
    let note = LogHistoryHandshake(
      record: history.record, voters: voters, denied: history.rival(peer)?.denied)
    send(note, .history, .consensus, to: peer)
  }

  /// Keeps the note of an unknown node, which must not influence this one yet.
  ///
  /// Counter-example to dropping it: a leader that joined while this node was away dials first. Once this node has dialed
  /// back, it takes that leader's entries without having compared the histories.
  mutating func holdHistory(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    guard let note = try? LogHistoryHandshake(from: &reader) else { return }
    history.early.removeAll { $0.node == peer }
    if history.early.count == HistoryConflictDetector.earlyMax { history.early.removeFirst() }
    history.early.append((peer, frame.header.boot, note))
  }

  mutating func receiveHistory(_ frame: Frame, from peer: NodeID) throws(MalformedBytes) {
    var reader = frame.bodyReader()
    let note = try LogHistoryHandshake(from: &reader)
    compareHistory(with: note, of: peer, boot: frame.header.boot)
  }

  mutating func compareHistory(with note: LogHistoryHandshake, of peer: NodeID, boot: UInt64) {
    history.early.removeAll { $0.node == peer }
    extendFingerprints()
    let (wasStopped, wasRival) = (history.isStopped, history.rival(peer) != nil)
    history.compare(
      note, from: peer, boot: boot, written: node.isLeader ? node.lastEntry : nil,
      voters: node.configuration.voters.count, now: now.ticks, until: deadline(in: 3_000))
    if !wasRival, let rival = history.rival(peer) {
      history.nextNote = .zero
      tellHistory(to: peer)
      checks.forget(peer)
      let reason =
        "its committed log diverges from this node's at about entry "
        + "\(rival.index) (split brain), so it is ignored; see raftnode status"
      effects.report(.violation(from: name(of: peer), reason: reason))
    }
    guard history.isStopped, !wasStopped else { return }
    history.nextNote = .zero
    saveHistory()
    stopServing()
  }

  private mutating func stopServing() {
    carryOut([.updateWithdrawal])
    for problem in problemsOfHistory { effects.notify(.outvoted, problem.line) }
  }

  var problemsOfHistory: [Problem] {
    guard history.isDivided else { return [] }
    func stopped(_ id: NodeID, at address: String, _ index: LogIndex, contact: String?) -> Problem {
      let member = node.configuration.member(id)
      return .stoppedForConflict(address, near: index, store: member?.store, contact: contact)
    }
    if let index = history.record.stoppedAt {
      let contact = history.rivals.first { !$0.isStopped }.map { name(of: $0.node) }
      return [stopped(id, at: address, index, contact: contact)]
    }
    let open = history.rivals.filter { !$0.isStopped }
    return history.rivals.filter(\.isStopped).map {
      stopped($0.node, at: name(of: $0.node), $0.index, contact: address)
    }
      + open.prefix(1).map {
        .openConflict(of: address, with: open.map { name(of: $0.node) }, near: $0.index)
      }
  }
}

extension CommittedTermSpans {
  /// The node is `inout` only so that it isn't copied.
  fileprivate mutating func extend(with node: inout RaftNode<Bytes>) -> Bool {
    extend(from: node.baseIndex, through: node.commitIndex) {
      node.term(at: $0)
    } entry: {
      node.entries(after: $0.previous, through: $0)?.first
    }
  }
}
