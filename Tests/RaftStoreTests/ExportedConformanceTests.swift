import Foundation
import RaftCore
import RaftStore
import RaftStoreConformance
import RaftTestSupport
import Testing

@Suite("The conformance suites for custom stores")
struct ExportedConformanceTests {
  @Test("accept the built-in stores", .long, arguments: 1...8)
  func sound(seed: UInt64) throws {
    #expect(OrderedStoreConformance(seed: seed).faults(of: MemoryBackend()) == [])
    let device = FaultyDevice()
    #expect(LogStoreConformance(seed: seed).faults { device.store() } == [])
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    for options in [VolumeOptions(path: folder.path + "/files"), .withDatabases(folder.path + "/databases")] {
      #expect(LogStoreConformance(seed: seed).faults { try Volume.open(options) } == [])
    }
  }

  /// A store as an embedder would write it, using only the public protocols.
  private struct OwnStore: LogStore, SnapshotStore {
    var inner: MemoryLogStore
    let saved: Saved
    /// Whether the store loses the vote when it's reopened.
    var isForgetful = false
    private let draft = Saved()

    init(_ saved: Saved, isForgetful: Bool = false) {
      inner = saved.store
      self.saved = saved
      self.isForgetful = isForgetful
    }

    mutating func recover() throws(StoreError) -> RecoveredState<Bytes>? {
      var state = inner.recover()
      if isForgetful { state?.hardState.votedFor = nil }
      return state
    }

    var keepsLogBehindSnapshot: Bool { inner.keepsLogBehindSnapshot }
    func identity() -> NodeIdentity? { inner.identity() }
    mutating func setIdentity(_ identity: NodeIdentity) { inner.setIdentity(identity) }
    mutating func found(_ state: RecoveredState<Bytes>) throws(StoreError) {
      try inner.found(state)
      saved.store = inner
    }
    mutating func persist(
      _ write: consuming PendingWrite, entries: ArraySlice<Entry<Bytes>>, installing snapshot: Snapshot?
    ) throws(StoreError) -> DurableWrite {
      let proof = try inner.persist(write, entries: entries, installing: snapshot)
      saved.store = inner
      return proof
    }
    mutating func compact(through index: LogIndex) throws(StoreError) {
      try inner.compact(through: index)
      saved.store = inner
    }
    func entries(after: LogIndex, through: LogIndex) -> ArraySlice<Entry<Bytes>>? {
      inner.entries(after: after, through: through)
    }
    func beginSnapshot() -> SnapshotDraft {
      draft.bytes = []
      return SnapshotDraft { [draft] offset, piece in
        draft.bytes.replaceSubrange(Int(offset)..., with: piece)
      }
    }
    mutating func save(_ snapshot: Snapshot, _: SnapshotDraft) throws(StoreError) {
      try inner.save(snapshot, bytes: draft.bytes)
      saved.store = inner
    }
    mutating func receive(_ piece: InstallSnapshot, bytes: Bytes) -> Bool {
      inner.receive(piece, bytes: bytes)
    }
    mutating func discardReceived(fingerprint: UInt64) { inner.discardReceived(fingerprint: fingerprint) }
    func read(fingerprint: UInt64, offset: UInt64, count: Int) -> Bytes? {
      inner.read(fingerprint: fingerprint, offset: offset, count: count)
    }
    mutating func retain(fingerprints: [UInt64]) { inner.retain(fingerprints: fingerprints) }
  }

  private final class Saved: @unchecked Sendable {
    var store = MemoryLogStore()
    var bytes: Bytes = []
  }

  @Test("accept a custom store", arguments: 1...8)
  func soundOwnStore(seed: UInt64) {
    let saved = Saved()
    #expect(LogStoreConformance(seed: seed).faults { OwnStore(saved) } == [])
  }

  @Test("detect a store that forgets a vote")
  func unsound() {
    let saved = Saved()
    let faults = (1...8).flatMap { seed in
      saved.store = MemoryLogStore()
      return LogStoreConformance(seed: UInt64(seed)).faults {
        OwnStore(saved, isForgetful: true)
      }
    }
    #expect(faults.contains { $0.contains("vote none") }, "\(faults)")
  }
}
