import RaftCore

/// Limits the rate at which snapshot chunks are sent, so that they leave bandwidth for everything else.
///
/// The limit applies to all peers together. A chunk is sent as soon as the previous ones have used up their
/// time. Unused time carries over for up to a tenth of a second. Otherwise, the coarse ticks would waste part
/// of the allowed rate.
struct SnapshotSendRateLimiter: Sendable {
  /// The limit; nil if there is none.
  private let bytesPerSecond: UInt64?
  private let tickMilliseconds: UInt64
  /// The waiting chunks, in order. Chunks for the same peer stay in sequence.
  private(set) var waiting: [Message] = []
  /// The peer that received the last chunk. Peers take turns.
  private var servedLast: NodeID?
  /// The time at which the sent chunks have used up their share of the limit, in microseconds.
  private var paidAt: UInt64 = 0

  private static let slackMicroseconds: UInt64 = 100_000

  init(bytesPerSecond: UInt64?, tickMilliseconds: Int) {
    self.bytesPerSecond = bytesPerSecond
    self.tickMilliseconds = UInt64(max(1, tickMilliseconds))
  }

  /// Queues a chunk for a peer. If the transfer has gone back to an earlier position, the later chunks will
  /// be queued again, so those already waiting are removed. Chunks of any other snapshot are removed as well.
  mutating func add(_ piece: Message) {
    waiting.removeAll { $0.to == piece.to && !Self.continues($0, with: piece) }
    waiting.append(piece)
  }

  private static func continues(_ former: Message, with piece: Message) -> Bool {
    guard case .installSnapshot(let before) = former.body, case .installSnapshot(let next) = piece.body else {
      return false
    }
    return before.fingerprint == next.fingerprint && before.offset < next.offset
  }

  /// Returns the next chunk that can be sent now, or nil if there is none.
  mutating func next(at now: Ticks) -> Message? {
    guard !waiting.isEmpty, let position = nextInTurn else { return nil }
    let piece = waiting[position]
    guard let bytesPerSecond, case .installSnapshot(let content) = piece.body else { return take(position) }
    let microseconds = now.rawValue * tickMilliseconds * 1_000
    guard paidAt <= microseconds else { return nil }
    let idleSince = microseconds - min(microseconds, Self.slackMicroseconds)
    paidAt = max(paidAt, idleSince) + UInt64(content.count) * 1_000_000 / bytesPerSecond
    return take(position)
  }

  /// The position of the first chunk for the peer whose turn it is.
  ///
  /// Counter-example to sending chunks in the order in which they were added: one peer has a whole window
  /// waiting. The other peer's chunks are added again before their turn comes, behind the next window, and so
  /// on.
  private var nextInTurn: Int? {
    let peers = waiting.map(\.to)
    let others = peers.filter { peer in servedLast.map { peer > $0 } ?? true }
    guard let peer = others.min() ?? peers.min() else { return nil }
    return waiting.firstIndex { $0.to == peer }
  }

  private mutating func take(_ position: Int) -> Message {
    servedLast = waiting[position].to
    return waiting.remove(at: position)
  }
}
