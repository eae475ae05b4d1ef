import RaftCore
import RaftSystem
import Synchronization

/// The bytes of a snapshot in memory, in the chunks in which they were written.
///
/// A long value is a chunk of its own, which shares its memory with the state. One growing array would instead take up to
/// three times the size of the data.
final class MemorySnapshot: ReclaimableMemoryOwner {
  private struct Content {
    var chunks: [(offset: Int, bytes: Bytes)] = []
    var count = 0
    /// The number of chunks at the front that are discarded, and the size of the others.
    var discardedCount = 0
    var heldBytes = 0

    /// Returns the position of the last chunk that starts at or before an offset.
    func position(of offset: Int) -> Int {
      max(chunks.indices.partitionPoint { chunks[$0].offset > offset } - 1, 0)
    }
  }

  /// The size below which giving a snapshot up isn't worthwhile.
  private static var spareBytesMin: Int { 4 << 20 }

  private let content = Mutex(Content())
  private let budget: MemoryBudget

  init(within budget: MemoryBudget = .shared) { self.budget = budget }

  deinit { change { $0.heldBytes = 0 } }

  private func change(_ body: (inout Content) -> Void) {
    let growth = content.withLock { content in
      let before = content.heldBytes
      body(&content)
      return content.heldBytes - before
    }
    budget.change(.snapshots, by: growth)
  }

  func append(_ bytes: Bytes) {
    guard !bytes.isEmpty else { return }
    // A writer's buffer can be much larger than its content.
    let isWasteful = bytes.capacity - bytes.count > max(bytes.count / 8, 4_096)
    let chunk = isWasteful ? bytes.withUnsafeBytes { Bytes($0) } : bytes
    change {
      $0.chunks.append(($0.count, chunk))
      $0.count += chunk.count
      $0.heldBytes += chunk.count
    }
  }

  /// Appends a chunk of a snapshot that is being taken, but gives the snapshot up if memory is short. Otherwise, it would grow
  /// by the size of the data while everything else waits for room, and crash the node.
  func appendOrGiveUp(_ bytes: Bytes) {
    append(bytes)
    let count = content.withLock { $0.count }
    if isGivenUp || count >= Self.spareBytesMin && budget.needsSpareMemory { giveUp() }
  }

  /// Whether a snapshot that is being received may grow. The node keeps its former state until it installs this one, so both
  /// have to fit, and a copy of one value.
  var hasRoomToGrow: Bool {
    let count = content.withLock { $0.count }
    return count < Self.spareBytesMin
      || budget.hasRoom(toGrow: 0, by: min(count, budget.bytes / 16, 64 << 20))
  }

  /// Lets the budget take a complete snapshot. Once the state has moved on, each one is a further copy of all data, and the
  /// node would otherwise crash at a command that is already committed.
  func offer() {
    if content.withLock({ $0.heldBytes >= Self.spareBytesMin }) { budget.offer(self) }
  }

  func giveUp() { discard(upTo: .max) }

  var isGivenUp: Bool { content.withLock { $0.discardedCount > 0 } }

  func copy() -> MemorySnapshot {
    let (copy, own) = (MemorySnapshot(within: budget), content.withLock { $0 })
    copy.change { $0 = own }
    return copy
  }

  /// Returns a part, or nil if it lies beyond the end or was discarded.
  func read(_ length: Int, from offset: UInt64) -> Bytes? {
    content.withLock { content in
      guard offset <= UInt64(content.count), length >= 0, length <= content.count - Int(offset),
        Int(offset) >= content.count - content.heldBytes
      else { return nil }
      var (part, place) = (Bytes(), content.position(of: Int(offset)))
      part.reserveCapacity(length)
      while part.count < length {
        let start = Int(offset) + part.count - content.chunks[place].offset
        part += content.chunks[place].bytes[start...].prefix(length - part.count)
        place += 1
      }
      return part
    }
  }

  /// Frees the chunks that end at or before an offset.
  func discard(upTo offset: UInt64) {
    change { content in
      while content.discardedCount < content.chunks.count {
        let place = content.discardedCount
        guard content.chunks[place].offset + content.chunks[place].bytes.count <= offset else { return }
        content.heldBytes -= exchange(&content.chunks[place].bytes, with: []).count
        content.discardedCount += 1
      }
    }
  }
}
