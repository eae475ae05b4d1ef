import DequeModule
import RaftServer

/// Limits the share of a node's concurrent writes that the clients of one origin can use. Further writes wait
/// for their turn. If too many wait, the node rejects them.
///
/// Counter-example to relying on the replica, which rejects writes when it has too many: a hundred clients on
/// one machine always send their next large value at once. Nearly all writes from other machines are then
/// rejected as busy.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class WriteQuota: @unchecked Sendable {
  /// The writes of one origin.
  final class Origin {
    fileprivate var clientCount = 0
    fileprivate var bytes = 0
    fileprivate var count = 0
    fileprivate var waiting: Deque<Waiting> = []
    fileprivate var waitingBytes = 0
    /// Whether waiting writes are being started.
    fileprivate var isBeginning = false
    private var largeWrites: Origin?

    /// The separate quota of its writes that travel in parts. Otherwise, four of them would block all small writes for seconds.
    var large: Origin {
      if let largeWrites { return largeWrites }
      let created = Origin()
      largeWrites = created
      return created
    }

    fileprivate var isInUse: Bool {
      clientCount > 0 || count > 0 || isBeginning || largeWrites?.isInUse == true
    }
  }

  fileprivate struct Waiting {
    let bytes: Int
    let deadline: UInt64
    let write: (_ refusal: ReplicaError.Reason?) -> Void
  }

  /// The maximum bytes and writes in progress for one origin. The default is a quarter of the replica's
  /// default limit.
  let bytesMax: Int
  let countMax: Int
  private var origins: [UInt64: Origin] = [:]
  private var sweepCount = 64

  /// The maximum bytes that can wait, as a multiple of `bytesMax`.
  private static let waitingShares = 4

  init(bytesMax: Int = 16 << 20, countMax: Int = 16_384) {
    (self.bytesMax, self.countMax) = (bytesMax, countMax)
  }

  /// Returns the origin of a new client, which must ``leave(_:)`` it in the end.
  func join(_ id: UInt64) -> Origin {
    let origin = origins[id] ?? newOrigin(id)
    origin.clientCount += 1
    return origin
  }

  func leave(_ origin: Origin) { origin.clientCount -= 1 }

  /// Returns whether a write may begin at once. If so, the caller must call ``end(_:from:at:)`` afterwards.
  func admit(_ bytes: Int, from origin: Origin) -> Bool {
    guard origin.waiting.isEmpty, hasRoom(origin, for: bytes) else { return false }
    origin.bytes += bytes
    origin.count += 1
    return true
  }

  /// Runs `write`, now or later, in the order of the calls for that origin. If `write` receives no error, the
  /// caller must call ``end(_:from:at:)`` afterwards.
  func begin(
    _ bytes: Int, from origin: Origin, until deadline: UInt64,
    _ write: @escaping (_ refusal: ReplicaError.Reason?) -> Void
  ) {
    if admit(bytes, from: origin) { return write(nil) }
    // The clients of waiting writes may have disconnected, and may send more writes on new connections.
    guard origin.waitingBytes + bytes <= Self.waitingShares * bytesMax else { return write(.busy) }
    origin.waitingBytes += bytes
    origin.waiting.append(Waiting(bytes: bytes, deadline: deadline, write: write))
  }

  /// Records the end of a write, and starts the writes that have waited for it.
  func end(_ bytes: Int, from origin: Origin, at now: @autoclosure () -> UInt64) {
    origin.bytes -= bytes
    origin.count -= 1
    // A write that fails at once ends while this loop starts the next ones. Without this check, thousands of
    // calls would nest.
    guard !origin.waiting.isEmpty, !origin.isBeginning else { return }
    origin.isBeginning = true
    defer { origin.isBeginning = false }
    while let next = origin.waiting.first {
      let isOverdue = now() >= next.deadline
      guard isOverdue || hasRoom(origin, for: next.bytes) else { return }
      origin.waiting.removeFirst()
      origin.waitingBytes -= next.bytes
      if !isOverdue {
        origin.bytes += next.bytes
        origin.count += 1
      }
      next.write(isOverdue ? .deadline : nil)
    }
  }

  /// Origins without clients and writes are kept for a while, because most of them come again.
  private func newOrigin(_ id: UInt64) -> Origin {
    if origins.count >= sweepCount {
      origins = origins.filter { $0.value.isInUse }
      sweepCount = max(64, 2 * origins.count)
    }
    let origin = Origin()
    origins[id] = origin
    return origin
  }

  private func hasRoom(_ origin: Origin, for bytes: Int) -> Bool {
    origin.count == 0 || origin.count < countMax && origin.bytes + bytes <= bytesMax
  }
}
