import RaftCore

/// The commands of this node's clients that are larger than an entry, in the order of their arrival.
///
/// One at a time is cut into parts, which join the ``ClientWrites`` a few at a time, so that other writes pass
/// between them. Only the last part carries the write's ticket. Until it exists, the command is certain not to
/// run. From then on, the rules for batches decide its fate.
struct LargeWrites: Sendable {
  struct Write: Sendable {
    let ticket: UInt64
    let stamp: SessionStamp
    var deadline: Deadline
    let pieces: CommandPieces
  }

  /// The maximum size of a part in bytes, and the number of parts that may be on their way.
  private static let partBytesMax = 512 << 10
  private static let partsAheadMax = 4
  /// The size from which an abandoned chain is replaced at once.
  private static let replacedBytesMin = 4 << 20

  private var waiting: [Write] = []
  /// The number of the first write's chain, and how many of its bytes are in parts.
  private var chain: UInt64
  private var cursor = CommandPieces.Cursor()
  private let partBytes: Int
  private let bytesMax: Int
  private let sharedBytesMax: Int
  private(set) var race = ChainRace()
  /// The time until which the next part waits for the chain of another node; nil if it doesn't.
  private var yieldsUntil: Ticks?
  /// Whether the replicas hold many parts of a write that has ended.
  private var hasAbandonedChain = false

  /// - Parameter boot: A random number for this process, so that it continues no chain of an earlier one.
  init(boot: UInt64, options: ReplicaOptions) {
    chain = boot &* 0x9E37_79B9_7F4A_7C15
    partBytes = min(Self.partBytesMax, options.commandBytesMax)
    bytesMax = max(2 * min(options.largeCommandBytesMax, Int(UInt32.max)), options.requestBytesMax)
    sharedBytesMax = options.chainBytesMax
  }

  var isEmpty: Bool { waiting.isEmpty && !hasAbandonedChain }
  /// The number of pending writes whose last part doesn't exist yet.
  var count: Int { waiting.count - (isCutUp ? 1 : 0) }
  private var isCutUp: Bool { cursor.offset > 0 && cursor.offset == waiting[0].pieces.bytes }

  /// Returns the command whose last part is on its way, if it's known.
  func known(at node: NodeID) -> KnownChain? {
    guard isCutUp, let command = waiting[0].pieces.command else { return nil }
    return KnownChain(node: node, chain: chain, command: command)
  }

  /// Adds a write. Returns false if too many bytes are waiting.
  mutating func add(_ write: Write) -> Bool {
    guard waiting.reduce(write.pieces.bytes, { $0 + $1.pieces.bytes }) <= bytesMax else { return false }
    waiting.append(write)
    return true
  }

  /// Lets the longest chain finish first if all of them together are large. Otherwise, every replica would hold a command of
  /// the largest size for each node.
  mutating func follow(_ race: ChainRace, until end: Ticks) {
    self.race = race
    yieldsUntil = race.bytesAhead > 0 && race.bytes > sharedBytesMax ? end : nil
  }

  /// Adds the next parts to the node's writes, unless the ``ApplyWindow`` has paused them.
  mutating func feed(_ writes: inout ClientWrites, at now: Ticks, isPaused: Bool = false) {
    if isCutUp, !writes.hasOpenPart { removeFirst() }
    if exchange(&hasAbandonedChain, with: false) { replaceChain(in: &writes) }
    if isPaused { return }
    if let yieldsUntil, now < yieldsUntil { return }
    while let write = waiting.first, !isCutUp, writes.partCount < Self.partsAheadMax {
      let (total, offset) = (write.pieces.bytes, cursor.offset)
      let count = min(partBytes, total - offset)
      writes.addPart(of: offset + count == total ? write : nil, bytes: count) {
        ChainPart.writeHead(of: chain, total: total, offset: offset, into: &$0)
        cursor.write(count, of: write.pieces, into: &$0)
      }
    }
  }

  /// Begins a chain of one byte that never ends. Otherwise, every replica would hold the abandoned parts for a minute.
  private mutating func replaceChain(in writes: inout ClientWrites) {
    writes.addPart(of: nil, bytes: 1) {
      ChainPart.writeHead(of: chain, total: 2, offset: 0, into: &$0)
      $0.write(0 as UInt8)
    }
    startOver()
  }

  /// Starts the first write over, because its last part has found that others were missing.
  mutating func startOver() {
    chain &+= 1
    cursor = CommandPieces.Cursor()
  }

  private mutating func removeFirst() {
    waiting.removeFirst()
    startOver()
  }

  /// Moves the deadlines that pause.
  mutating func pause(for ticks: Int) {
    for place in waiting.indices { waiting[place].deadline.pause(for: ticks) }
  }

  /// Lets the deadlines that pause begin anew, because a part has arrived. Counter-example: a slow network needs
  /// eleven seconds for a command, so it can never run.
  mutating func didProgress(until ticks: Ticks) {
    for place in waiting.indices where waiting[place].deadline.pauses {
      waiting[place].deadline.ticks = max(waiting[place].deadline.ticks, ticks)
    }
  }

  /// Ends writes whose last part doesn't exist yet, and returns their tickets.
  mutating func end(where isDue: (Write) -> Bool) -> [UInt64] {
    var tickets: [UInt64] = []
    for place in waiting.indices.reversed() where isDue(waiting[place]) && (place > 0 || !isCutUp) {
      tickets.insert(waiting[place].ticket, at: 0)
      if place == 0, cursor.offset >= Self.replacedBytesMin { hasAbandonedChain = true }
      if place == 0 { removeFirst() } else { waiting.remove(at: place) }
    }
    return tickets
  }
}
