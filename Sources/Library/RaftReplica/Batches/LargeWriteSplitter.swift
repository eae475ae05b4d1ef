import RaftCore

/// How far the large write that a node is sending has got.
package struct LargeWriteProgress: Hashable, Sendable {
  /// The number of its chain, which differs for each write.
  package let chain: UInt64
  package let appliedParts: Int
}

/// The commands of this node's clients that are larger than an entry. The admission controller says which one is next.
///
/// One at a time is cut into parts, which join the ``PendingClientWrites`` a few at a time, so that other writes pass
/// between them. Only the last part carries the write's ticket. Until it exists, the command is certain not to
/// run. From then on, the rules for batches decide its fate.
struct LargeWriteSplitter: Sendable {
  struct Write: Sendable {
    let ticket: UInt64
    let stamp: SessionStamp
    var deadline: Deadline
    let pieces: CommandChunks
  }

  /// The maximum size of a part in bytes, and the number of parts that may be on their way.
  private static let partBytesMax = 512 << 10
  private static let partsAheadMax = 4
  /// The size from which an abandoned chain is replaced at once.
  private static let replacedBytesMin = 4 << 20

  private var waiting: [Write] = []
  /// The write that is being cut into parts.
  private var current: Write?
  /// The size of all these writes.
  private(set) var bytes = 0
  /// The number of the current write's chain, and how many of its bytes are in parts.
  private var chain: UInt64
  private var cursor = CommandChunks.Cursor()
  private let partBytes: Int
  /// Whether the replicas hold many parts of a write that has ended.
  private var hasAbandonedChain = false

  /// - Parameter boot: A random number for this process, so that it continues no chain of an earlier one.
  init(boot: UInt64, options: ReplicaOptions) {
    chain = boot &* 0x9E37_79B9_7F4A_7C15
    partBytes = min(Self.partBytesMax, options.commandBytesMax)
  }

  var isEmpty: Bool { bytes == 0 && !hasAbandonedChain }
  var isSending: Bool { if case .none = current { false } else { true } }
  /// Whether a write is being sent, and its last part doesn't exist yet.
  var needsParts: Bool { isSending && !isCutUp }
  /// The number of pending writes whose last part doesn't exist yet.
  var count: Int { bytes == 0 ? 0 : waiting.count + (needsParts ? 1 : 0) }
  private var isCutUp: Bool { cursor.offset > 0 && cursor.offset == current?.pieces.bytes }

  /// Returns the progress of the write that is being sent, if there is one.
  func progress(partsInFlight: Int) -> LargeWriteProgress? {
    let parts = (cursor.offset + partBytes - 1) / partBytes
    return isSending ? LargeWriteProgress(chain: chain, appliedParts: max(parts - partsInFlight, 0)) : nil
  }

  /// Returns the command whose last part is on its way, if it's known.
  func known(at node: NodeID) -> CachedLargeCommand? {
    guard isCutUp, let command = current?.pieces.command else { return nil }
    return CachedLargeCommand(node: node, chain: chain, command: command)
  }

  /// Holds a write until ``begin(_:until:)``.
  mutating func add(_ write: Write) {
    waiting.append(write)
    bytes += write.pieces.bytes
  }

  /// Makes a write the one that is being sent. A default deadline moves to `ticks`.
  mutating func begin(_ ticket: UInt64, until ticks: Ticks) {
    precondition(!isSending, "one large write is sent at a time")
    current = remove(waiting: ticket)
    didProgress(until: ticks)
  }

  /// Lets go of a write whose last part has ended, and of an abandoned chain. Call this before ``feed(_:)``.
  mutating func tidy(_ writes: inout PendingClientWrites) {
    if isCutUp, !writes.hasOpenPart { endCurrent() }
    if exchange(&hasAbandonedChain, with: false) { replaceChain(in: &writes) }
  }

  /// Adds the next parts to the node's writes.
  mutating func feed(_ writes: inout PendingClientWrites) {
    while let write = current, !isCutUp, writes.partCount < Self.partsAheadMax {
      let (total, offset) = (write.pieces.bytes, cursor.offset)
      let count = min(partBytes, total - offset)
      writes.addPart(of: offset + count == total ? write : nil, bytes: count) {
        LargeCommandPart.writeHead(of: chain, total: total, offset: offset, into: &$0)
        cursor.write(count, of: write.pieces, into: &$0)
      }
    }
  }

  /// Begins a chain of one byte that never ends. Otherwise, every replica would hold the abandoned parts for a minute.
  private mutating func replaceChain(in writes: inout PendingClientWrites) {
    writes.addPart(of: nil, bytes: 1) {
      LargeCommandPart.writeHead(of: chain, total: 2, offset: 0, into: &$0)
      $0.write(0 as UInt8)
    }
    startOver()
  }

  /// Starts the current write over, because its last part has found that others were missing.
  mutating func startOver() {
    chain &+= 1
    cursor = CommandChunks.Cursor()
  }

  private mutating func endCurrent() {
    bytes -= current.take()?.pieces.bytes ?? 0
    startOver()
  }

  private mutating func remove(waiting ticket: UInt64) -> Write? {
    waiting.firstIndex { $0.ticket == ticket }.map { waiting.remove(at: $0) }
  }

  /// Moves the current write's deadline if it pauses.
  mutating func pause(for ticks: Int) { current?.deadline.pause(for: ticks) }

  /// Lets the current write's default deadline begin anew, because a part has arrived. Counter-example: a slow network needs
  /// eleven seconds for a command, so it can never run.
  mutating func didProgress(until ticks: Ticks) { current?.deadline.renew(until: ticks) }

  /// Ends the current write if its deadline has passed before its last part, and returns its ticket.
  mutating func expireCurrent(at now: Ticks) -> UInt64? { abandonCurrent { $0.deadline.ticks <= now } }

  /// Drops a write that has waited in vain, if it is one of these.
  mutating func drop(_ ticket: UInt64) { bytes -= remove(waiting: ticket)?.pieces.bytes ?? 0 }

  /// Ends writes whose last part doesn't exist yet, and returns their tickets.
  mutating func end(where isDue: (Write) -> Bool) -> [UInt64] {
    let tickets = waiting.filter(isDue).map(\.ticket)
    for ticket in tickets { drop(ticket) }
    return (abandonCurrent(if: isDue).map { [$0] } ?? []) + tickets
  }

  private mutating func abandonCurrent(if isDue: (Write) -> Bool) -> UInt64? {
    guard let write = current, !isCutUp, isDue(write) else { return nil }
    if cursor.offset >= Self.replacedBytesMin { hasAbandonedChain = true }
    endCurrent()
    return write.ticket
  }
}
