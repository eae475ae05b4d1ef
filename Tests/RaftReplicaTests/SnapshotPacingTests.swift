import Foundation
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("The snapshots of a state in memory")
struct SnapshotPacingTests {
  private static let data = 400 << 20

  /// Returns the size of the log at which a member takes a snapshot, in steps of a mebibyte.
  private func logBytes(at position: Int, _ options: ReplicaOptions = ReplicaOptions()) -> Int {
    var pacing = SnapshotPacing(dataBytes: Self.data, formerDataBytes: Self.data)
    while !pacing.isDue(options, position: position) {
      pacing.entries += 100
      pacing.payloadBytes += 1 << 20
    }
    return pacing.payloadBytes + 32 * pacing.entries
  }

  @Test("write no more than the log, and three members take them at different moments")
  func staggering() {
    let sizes = (0..<3).map { logBytes(at: $0) }
    #expect(sizes.allSatisfy { (Self.data..<2 * Self.data).contains($0) })
    #expect(sizes[1] - sizes[0] > Self.data / 8 && sizes[2] - sizes[1] > Self.data / 8)
  }

  @Test("come before the log outgrows its share of the memory")
  func memory() {
    var options = ReplicaOptions()
    options.replayBytesMax = 100 << 20
    #expect((0..<3).allSatisfy { (70 << 20...100 << 20).contains(logBytes(at: $0, options)) })
  }

  @Test("follow a short log only if it has deleted most data, or takes long to apply")
  func shortLog() {
    let quiet = SnapshotPacing(
      entries: 10, payloadBytes: 500, dataBytes: Self.data, formerDataBytes: Self.data)
    #expect(!quiet.isDue(ReplicaOptions(), position: 0) && !quiet.isDueAtStop)
    var (emptied, slow) = (quiet, quiet)
    (emptied.dataBytes, slow.applyMilliseconds) = (1 << 20, 60_000)
    for pacing in [emptied, slow] {
      #expect(pacing.isDue(ReplicaOptions(), position: 0) && pacing.isDueAtStop)
    }
  }

  @Test("of any machine wait for a log as large as the last one", .realTime, .timeLimit(.minutes(1)))
  func largeState() async throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    var options = ReplicaOptions.steady
    options.snapshotEntries = 20
    let replica = try await Replica.start(
      Ledger(), at: reservedAddresses(1)[0], store: .folder(folder.path), options: options)
    try await replica.propose(.add(String(repeating: "x", count: 2 << 20)))
    for _ in 0..<200 { try await replica.propose(.add("small")) }
    await replica.stop()
    // The files are numbered. The first snapshot follows 20 entries, and the stop takes the second.
    #expect(
      try FileManager.default.contentsOfDirectory(atPath: "\(folder.path)/snapshots").max() == "2.chunks")
  }
}
