import RaftCore

/// Runs the handshakes for a loop's encrypted connections, on two threads of its own.
///
/// Counter-example to running handshakes on the loop: a stranger without a key sends a thousand recorded
/// first messages. Answering them takes half a second of processor time. During that time the leader sends no
/// heartbeat, and is deposed.
///
/// `@unchecked Sendable` because it is confined to its loop.
final class TLSHandshakeQueue: @unchecked Sendable {
  /// The priority of a handshake, highest first.
  enum Priority: Int, CaseIterable {
    /// This node has dialed.
    case dialed
    /// The other side has answered, which a recorded message cannot do.
    case answered
    /// The other side claims to be a node.
    case node
    case client
  }

  private struct Handshake {
    let session: TLSSession
    let bytes: Bytes
    /// The network that began the handshake, or 0 for this node, which dials only a few.
    let origin: UInt64
    let done: (Bool) -> Void
  }

  private let loop: EventLoop
  /// The waiting handshakes by urgency, in order of arrival.
  private var rows: [[Handshake]] = Priority.allCases.map { _ in [] }
  /// The number of waiting handshakes begun by other nodes and clients, by network.
  private var counts: [UInt64: Int] = [:]
  private var turn = 0
  /// Abandoned handshakes whose connections are not closed yet.
  private var givenUp: [Handshake] = []
  private let workers = ["raftnode.tls1", "raftnode.tls2"].map {
    EventLoop.inBackground(label: $0, isAwaited: true)
  }
  private lazy var idle = workers

  /// The maximum number of waiting handshakes, which is a few seconds of work. Beyond that, one is abandoned. After a failover,
  /// all clients of a node arrive at once.
  static let waitingMax = 4_096
  /// The length of a row beyond which its newest handshake gets every fifth turn. Counter-example to the order of arrival: in
  /// a burst, every client waits for all handshakes of strangers, which takes longer than its timeout on a busy machine.
  private static let crowdedCount = 32
  /// The number of connections closed per turn of the loop after their handshake was abandoned. Closing is
  /// slow.
  private static let closedPerTurn = 16

  init(loop: EventLoop) { self.loop = loop }

  /// Feeds bytes to a session and continues its handshake. The caller must not touch the session until `done`
  /// is called on the loop.
  ///
  /// - Parameter done: Receives false if the handshake was abandoned because too many were waiting.
  func shakeHands(
    _ session: TLSSession, with bytes: Bytes, _ urgency: Priority, from origin: UInt64,
    then done: @escaping (Bool) -> Void
  ) {
    loop.preconditionOnLoop()
    rows[urgency.rawValue].append(Handshake(session: session, bytes: bytes, origin: origin, done: done))
    if origin != 0 { counts[origin, default: 0] += 1 }
    if rows.reduce(0, { $0 + $1.count }) > Self.waitingMax { giveUpOne() }
    work()
  }

  private func remove(at position: Int, in row: Int) -> Handshake {
    let handshake = rows[row].remove(at: position)
    guard handshake.origin != 0 else { return handshake }
    let left = (counts[handshake.origin] ?? 1) - 1
    counts[handshake.origin] = left > 0 ? left : nil
    return handshake
  }

  /// Abandons a handshake from the network with the most waiting. Of those, it picks the least urgent, and
  /// then the oldest.
  ///
  /// Counter-example to abandoning the least urgent handshake overall: a stranger repeatedly claims to be a
  /// node, and no client gets in.
  private func giveUpOne() {
    let most = counts.max { ($0.value, $0.key) < ($1.value, $1.key) }?.key
    for row in rows.indices.dropFirst().reversed() {
      guard let position = rows[row].firstIndex(where: { $0.origin == most }) else { continue }
      givenUp.append(remove(at: position, in: row))
      if givenUp.count == 1 { loop.async(LoopCallback { [self] in closeGivenUp() }.run) }
      return
    }
  }

  private func closeGivenUp() {
    for _ in 0..<Self.closedPerTurn { givenUp.popLast()?.done(false) }
    if !givenUp.isEmpty { loop.async(LoopCallback { [self] in closeGivenUp() }.run) }
  }

  /// Frees a session's memory on another thread, because that takes a while.
  func dispose(of session: TLSSession) { workers[0].async { withExtendedLifetime(session) {} } }

  /// Returns the row of the next handshake. Every second turn goes to the most urgent row, and the turns in
  /// between rotate through all rows. Otherwise, strangers could block the others with an endless supply of
  /// urgent handshakes.
  private func nextRow() -> Int? {
    let waiting = rows.indices.filter { !rows[$0].isEmpty }
    guard let first = waiting.first else { return nil }
    turn += 1
    return turn % 2 == 0 ? waiting[turn / 2 % waiting.count] : first
  }

  /// Returns the position of the newest handshake, if possible from another network than the one whose turn comes anyway.
  private func newest(in row: [Handshake]) -> Int {
    row.lastIndex { $0.origin != row[0].origin } ?? row.count - 1
  }

  private func work() {
    while let worker = idle.last, let row = nextRow() {
      idle.removeLast()
      // Five is prime to every cycle of `nextRow`, so each row gets such turns. Counter-example to always taking the
      // newest: the flood never ends, and a client that is already waiting never gets its turn.
      let takesNewest = rows[row].count > Self.crowdedCount && turn % 5 == 0
      let handshake = remove(at: takesNewest ? newest(in: rows[row]) : 0, in: row)
      let back = LoopCallback { [self] in
        idle.append(worker)
        handshake.done(true)
        work()
      }
      let (session, bytes, loop) = (handshake.session, handshake.bytes, loop)
      worker.async {
        bytes.withUnsafeBytes { session.feed($0) }
        session.shakeHands()
        loop.async(back.run)
      }
    }
  }
}

/// Work for the loop that created it.
///
/// `@unchecked Sendable` because other threads only carry it.
private struct LoopCallback: @unchecked Sendable {
  private let body: () -> Void

  init(_ body: @escaping () -> Void) { self.body = body }

  @Sendable func run() { body() }
}
