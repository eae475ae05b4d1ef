import RaftCore
import RaftStore
import RaftSystem

/// Ends the start of a replica whose state doesn't fit into memory, before an allocation fails or the kernel kills the process.
///
/// It measures while the snapshot and the log are read. No stored size tells the need beforehand: a page keeps a common
/// prefix once, and the log may overwrite one value a thousand times.
package struct StartupMemoryCheck: Sendable {
  /// The size of the portions in which a start reads the log. A longer entry is read whole.
  static var portionBytes: Int { 1 << 20 }
  /// The least that a replica needs beside its state, for its threads and the buffers of its store.
  private static var marginBytes: Int { 10 << 20 }

  private static var anonymousBytes: Int { ProcessResourceUsage.memory.map { $0.resident - $0.files } ?? 0 }

  private let budget = MemoryBudget.shared
  private let bytesAtStart = StartupMemoryCheck.anonymousBytes
  private let advice: String
  /// The size of the log after the snapshot, and of both together.
  let logBytes: Int
  private let inputBytes: Int
  private let longestPortionBytes: Int
  /// The memory that must stay free in addition.
  var reservedBytes = 0

  /// Prepares for a snapshot of some size, and the entries of a log after an index.
  init<Machine: StateMachine>(
    for _: Machine.Type, snapshotBytes: Int, then log: RecoveredState<Bytes>?, after index: LogIndex
  ) {
    let sizes = (log?.entries ?? []).drop { $0.id.index <= index }.map { Int($0.bytes) }
    logBytes = sizes.reduce(0, +)
    longestPortionBytes = sizes.reduce(Self.portionBytes, max)
    inputBytes = snapshotBytes + logBytes
    advice =
      !Machine.traits.isOfProgram
      ? ", or start it with --store database"
      : Machine.traits.storage == .tables ? ", or set keepsTablesOnDisk" : ""
  }

  /// Throws if the process has no room to go on.
  ///
  /// - Parameters:
  ///   - remaining: The bytes of the snapshot and the log that the state doesn't reflect yet.
  ///   - blockBytes: The size of the large blocks that the next step allocates.
  func expectRoom(remaining: Int, blockBytes: Int) throws(StoreError) {
    try expectFree(
      Self.marginBytes + reservedBytes + blockBytes, remaining: remaining, blockBytes: blockBytes)
  }

  /// Does the same for a replica that runs, and so has its threads. A portion is copied twice on its way from the disk, and
  /// once more by its commands.
  func expectRoomForReplay(remaining: Int) throws(StoreError) {
    let bytes = min(remaining, longestPortionBytes)
    try expectFree(3 * bytes + Self.portionBytes, remaining: remaining, blockBytes: 2 * bytes)
  }

  private func expectFree(_ wanted: Int, remaining: Int, blockBytes: Int) throws(StoreError) {
    guard let (limit, usedBytes) = budget.shortage(of: wanted, largeBytes: blockBytes) else { return }
    // The rest probably takes as much for each byte as the beginning did, unless that was too short to tell.
    let growth = Self.anonymousBytes - bytesAtStart
    let factor = growth < Self.marginBytes ? 1 : Double(growth) / Double(max(inputBytes - remaining, 1 << 20))
    throw refusal(needing: usedBytes + wanted + Int(max(factor, 1) * Double(remaining)), under: limit)
  }

  /// Throws if the snapshot is so large that it would be a waste of time and disk to write it for a trial.
  func expectChance() throws(StoreError) {
    guard let limit = budget.allowance?.limit, (inputBytes - logBytes) / 4 > limit.bytes else { return }
    throw refusal(needing: inputBytes, under: limit)
  }

  private func refusal(needing bytes: Int, under limit: MemoryLimit) -> StoreError {
    .failed(
      "the data doesn't fit into memory: starting needs about \((bytes + bytes / 8) >> 20) MiB, but the limit is "
        + "\(limit.bytes >> 20) MiB, from \(limit.source.words). Give the node more memory\(advice). Its data is unchanged"
    )
  }
}
