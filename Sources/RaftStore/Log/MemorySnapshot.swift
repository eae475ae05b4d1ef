import RaftCore
import RaftSystem

/// The bytes of a snapshot in memory, in the chunks in which they were written.
///
/// A long value is a chunk of its own, which shares its memory with the state. One growing array would instead take up to
/// three times the size of the data.
///
/// `@unchecked Sendable` because only one thread uses it at a time, first to write it and then to read it.
final class MemorySnapshot: @unchecked Sendable {
  private var chunks: [(offset: Int, bytes: Bytes)] = []
  private var count = 0
  /// The number of chunks at the front that are discarded, and the size of the others.
  private var discardedCount = 0
  private var heldBytes = 0 {
    didSet { MemoryBudget.shared.change(.snapshots, by: heldBytes - oldValue) }
  }

  deinit { MemoryBudget.shared.change(.snapshots, by: -heldBytes) }

  func append(_ bytes: Bytes) {
    guard !bytes.isEmpty else { return }
    // A writer's buffer can be much larger than its content.
    let isWasteful = bytes.capacity - bytes.count > max(bytes.count / 8, 4_096)
    chunks.append((count, isWasteful ? bytes.withUnsafeBytes { Bytes($0) } : bytes))
    count += bytes.count
    heldBytes += bytes.count
  }

  func copy() -> MemorySnapshot {
    let copy = MemorySnapshot()
    (copy.chunks, copy.count, copy.discardedCount, copy.heldBytes) = (
      chunks, count, discardedCount, heldBytes
    )
    return copy
  }

  /// Returns a part, or nil if it lies beyond the end or was discarded.
  func read(_ length: Int, from offset: UInt64) -> Bytes? {
    guard offset <= UInt64(count), length >= 0, length <= count - Int(offset) else { return nil }
    guard Int(offset) >= count - heldBytes else { return nil }
    var (part, place) = (Bytes(), position(of: Int(offset)))
    part.reserveCapacity(length)
    while part.count < length {
      let start = Int(offset) + part.count - chunks[place].offset
      part += chunks[place].bytes[start...].prefix(length - part.count)
      place += 1
    }
    return part
  }

  /// Frees the chunks that end at or before an offset.
  func discard(upTo offset: UInt64) {
    while discardedCount < chunks.count, count - heldBytes + chunks[discardedCount].bytes.count <= offset {
      heldBytes -= exchange(&chunks[discardedCount].bytes, with: []).count
      discardedCount += 1
    }
  }

  /// Returns the position of the last chunk that starts at or before an offset.
  private func position(of offset: Int) -> Int {
    var (low, high) = (0, chunks.count)
    while high - low > 1 {
      let middle = (low + high) / 2
      if chunks[middle].offset <= offset { low = middle } else { high = middle }
    }
    return low
  }
}
