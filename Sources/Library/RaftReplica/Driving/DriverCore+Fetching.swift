import RaftCore
import RaftTransport

// A node that stores its state, or has the store `log`, keeps only the end of its log in memory. For a member that lags further, it
// fetches the entries from the store. So does any durable node for the replay after a restart, a portion at a time.

/// A message to a peer that waits for entries from the store, or behind one that does.
struct AppendAwaitingEntries: Sendable {
  let message: Message
  let request: AppendEntries
}

extension DriverCore {
  /// Frees the entries that are retained only for members that lag, or for a restart.
  mutating func unloadOldEntries() {
    let (applied, loaded) = (node.appliedIndex, node.loadedBase)
    guard disk.flushed != nil || options.isLogStore, applied > loaded else { return }
    // Counter-example to freeing what a waiting message needs: clients keep writing, so each fetch ends short of the
    // entries in memory, and the peer stays that far behind for good.
    guard !disk.appends.contains(where: { $0.request.lastIndex > loaded }) else { return }
    let old = LogIndex(applied.rawValue - min(applied.rawValue, UInt64(options.retainedEntries)))
    node.unload(through: max(old, node.compactionIndex(keepingAppliedBytes: options.retainedBytesMax)))
  }

  /// Whether the entry to apply next has stayed in the store at the start.
  var isReplayingFromStore: Bool {
    mutating get { lastApplied.index < node.loadedBase && lastApplied.index >= node.baseIndex }
  }

  private var lacksPortion: Bool { mutating get { isReplayingFromStore && disk.replayed.isEmpty } }

  /// Returns whether applying must wait for entries from the store, and asks for them.
  @inline(__always)
  mutating func awaitPortion() -> Bool {
    guard lacksPortion else { return false }
    planFetch()
    return true
  }

  /// Returns the entries to apply next, through an index or the end of their portion; nil if a snapshot has replaced them.
  @inline(__always)
  mutating func unappliedEntries(through: LogIndex) -> ArraySlice<Entry<Bytes>>? {
    let applied = lastApplied.index
    guard isReplayingFromStore, let first = disk.replayed.first?.id.index else {
      return node.entries(after: applied, through: through)
    }
    return disk.replayed.dropFirst(first.distance(to: applied.next)).prefix(applied.distance(to: through))
  }

  /// Sends entries to a peer, now or once the store has read them.
  ///
  /// The messages to a peer stay in order. Counter-example: the entries in memory overtake those from the store, so the
  /// peer rejects them, and the leader starts over.
  mutating func send(_ request: AppendEntries, in message: Message) {
    guard disk.appends.contains(where: { $0.message.to == message.to }) || needsStore(request) else {
      return write(request, in: message, after: [])
    }
    // The waiting messages tell the peer as much as an empty one would.
    guard request.count > 0 else { return }
    // If the leader has gone back, it sends the later entries again.
    disk.appends.removeAll { $0.message.to == message.to && $0.request.lastIndex > request.previous.index }
    disk.appends.append(AppendAwaitingEntries(message: message, request: request))
    planFetch()
  }

  /// Takes the entries from the store for the replay, and sends the waiting messages that they complete.
  mutating func didFetch(_ entries: ArraySlice<Entry<Bytes>>) {
    disk.isFetching = false
    // The log was compacted or replaced in the meantime. The leader notices that the messages are lost.
    guard let first = entries.first?.id.index, let last = entries.last?.id.index else {
      return disk.appends.removeAll()
    }
    if lacksPortion, first == lastApplied.index.next { disk.replayed = entries }
    for append in exchange(&disk.appends, with: []) {
      let (message, request) = (append.message, append.request)
      let (after, through) = (request.previous.index, min(request.lastIndex, node.loadedBase))
      let isMissing = needsStore(request) && (after.next < first || through > last)
      if isMissing || disk.appends.contains(where: { $0.message.to == message.to }) {
        disk.appends.append(append)
      } else if needsStore(request) {
        let stored = entries.dropFirst(first.distance(to: after.next)).prefix(after.distance(to: through))
        write(request, in: message, after: stored)
      } else {
        write(request, in: message, after: [])
      }
    }
    planFetch()
  }

  private mutating func needsStore(_ request: AppendEntries) -> Bool {
    request.count > 0 && (node.baseIndex..<node.loadedBase).contains(request.previous.index)
  }

  /// Plans to read the next portion of the replay, or else the entries for the peer that has waited longest. Its window limits
  /// their size.
  private mutating func planFetch() {
    guard !disk.isFetching else { return }
    if let through = applyingThrough, lacksPortion {
      return fetch(after: lastApplied.index, through: through)
    }
    guard let first = disk.appends.first else { return }
    var through = first.request.lastIndex
    for append in disk.appends
    where append.message.to == first.message.to && append.request.previous.index == through {
      through = append.request.lastIndex
    }
    fetch(after: first.request.previous.index, through: through)
  }

  private mutating func fetch(after: LogIndex, through: LogIndex) {
    disk.isFetching = true
    disk.waiting.append(.fetch(after: after, through: min(through, node.loadedBase)))
  }

  /// Encodes a message whose entries begin with `stored`, and continue in memory. If the log has changed since the
  /// message was created, the message is obsolete and a newer one follows.
  private mutating func write(
    _ request: AppendEntries, in message: Message, after stored: ArraySlice<Entry<Bytes>>
  ) {
    let (after, last) = (request.previous.index.advanced(by: stored.count), request.lastIndex)
    guard request.previous.index >= node.baseIndex, let term = node.term(at: last),
      request.count == 0 || term == request.entriesTerm,
      let rest = after == last ? [] : node.entries(after: after, through: last)
    else { return }
    if request.previous.index < rescue.gate.lastDecision {
      sendHints(to: message.to, after: request.previous.index)
    }
    let (entries, boot) = (stored.isEmpty ? rest : stored + rest, boot)
    effects.write(to: message.to, .consensus) {
      MessageCodec.writeFrame(message, entries: entries, boot: boot, into: &$0)
    }
  }
}
