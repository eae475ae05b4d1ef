import RaftCore

extension Driver {
  // example: take-snapshot
  mutating func takeSnapshotIfDue() throws {
    let index = node.appliedIndex
    let previous = log.header.snapshot?.info.last.index ?? .zero
    guard previous.distance(to: index) >= 100 || node.wantsSnapshot,
      let term = node.term(at: index), let configuration = node.configuration(at: index)
    else { return }
    let (last, bytes) = (EntryID(term: term, index: index), counters.encoded())
    let info = Snapshot(
      last: last, configuration: configuration, bytes: UInt64(bytes.count),
      fingerprint: fingerprint(of: bytes, at: last))
    let snapshot = StoredSnapshot(info: info, bytes: bytes)
    let rest = Array(node.entries(after: index, through: node.lastEntry.index) ?? [])
    try log.store(
      LogRecord(hardState: log.hardState, commitIndex: index, after: index, entries: rest), after: snapshot)
    offer(snapshot)
    node.compact(through: node.compactionIndex(keepingAppliedBytes: 1_024))
    drainOutputs()
  }

  func fingerprint(of bytes: Bytes, at last: EntryID) -> UInt64 {
    last.index.rawValue << 32 | UInt64(Checksum.crc32c(bytes))
  }
  // end

  // example: send-snapshot
  mutating func offer(_ snapshot: StoredSnapshot) {
    node.didTakeSnapshot(snapshot.info, into: &outputs)
    let inUse = node.snapshotsInUse
    offered = offered.filter { inUse.contains($0.info) } + [snapshot]
  }

  func bytes(of chunk: InstallSnapshot) -> Bytes? {
    let snapshot = offered.first { $0.info.fingerprint == chunk.fingerprint }
    return snapshot.map { Bytes($0.bytes[Int(chunk.offset)..<Int(chunk.end)]) }
  }
  // end

  // example: receive-snapshot
  mutating func store(_ chunk: InstallSnapshot, _ bytes: Bytes) {
    if chunk.offset == 0 { received = [] }
    received += bytes
    if chunk.end < chunk.bytes || fingerprint(of: received, at: chunk.last) == chunk.fingerprint {
      node.didStoreChunk(fingerprint: chunk.fingerprint, through: chunk.end, into: &outputs)
    } else {
      node.didFailToStore(fingerprint: chunk.fingerprint, into: &outputs)
    }
  }

  mutating func load(_ snapshot: StoredSnapshot) throws {
    (counters, received) = (try Counters(decoding: snapshot.bytes), [])
    offer(snapshot)
    report("installed a snapshot of \(snapshot.bytes.count) bytes at \(snapshot.info.last)")
  }
  // end
}
