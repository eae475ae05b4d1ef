import RaftCore
import RaftServer
import RaftSystem

/// The requests that a connection has accepted and not answered yet, and their division into groups.
///
/// Each request has a slot for its reply, and commands on data also have calls. A group runs the calls of consecutive
/// slots. Counter-example to a group for each run of similar commands: SET PING SET PING … takes a round trip for each
/// pair.
final class RESPPipeline {
  enum QueuedRequest {
    /// A command on data.
    case call(CallProperties)
    /// EXEC. Its first call is the mark of a transaction.
    case transaction(CallProperties, MultiTransaction.ReplyAssemblyPlan?)
    /// WATCH. If only reads lie between it and its EXEC, `exec` is the position of that slot. No key can change
    /// within a group, so the versions aren't needed if both run in the same one.
    case watch([WatchedKey], exec: Int?)
    /// The end of all watches. It has no reply.
    case unwatch
    /// A reply that only waits for those before it.
    case reply(Reply)
    /// The choice of CLIENT REPLY, for the slots after it.
    case replyMode(RESPSession.ReplyMode)
  }

  /// The properties of the calls of a slot or a group.
  struct CallProperties {
    var callCount = 0
    var isWrite = false
    /// Whether a call waits if it finds nothing.
    var mayWait = false
    /// Whether they may be in one group with the calls of other clients.
    var mayShare = true
    /// Whether the client may cache the replies.
    var isCached = false
    /// Whether it is a transaction that needs a group of its own.
    var isAlone = false
    /// Whether a call is PUBLISH or SPUBLISH.
    var publishes = false
    /// Whether a call needs a query for its true reply. See ``CommandInfo/readsNodeState``.
    var readsNodeState = false
  }

  /// The maximum number of reads after the last write that stay in its group. All replicas execute them, which is
  /// wasteful if there are many. It's higher if the pipeline has already taken a group.
  private static var trailingReadsMax: (first: Int, later: Int) { (16, 128) }
  /// The memory that a slot takes besides its reply or its keys, in bytes.
  private static var slotBytes: Int { 64 }

  private(set) var slots: [QueuedRequest] = []
  private(set) var calls: [KeyValueCall] = []
  /// The positions of the first slot and the first call that aren't answered.
  private(set) var firstSlot = 0
  private(set) var firstCall = 0
  /// The keys that are watched before the first slot.
  var watched = WatchedKeys()
  /// The number of keys in the slots of WATCH.
  private(set) var watchingCount = 0
  /// The positions of those slots that no EXEC or UNWATCH follows yet.
  private var openWatches: [Int] = []
  /// The size of the calls in the log, plus that of the other slots, in bytes.
  private var bytes = 0
  /// The number of calls from which a group takes no more slots; nil until calls have to run again.
  private var portion: Int?
  private var isPortionGrowing = false
  /// The number of calls that it last had, which the next requests probably have too.
  private var usualCount = 0
  /// Whether a request may wait for an element.
  private(set) var mayWait = false
  /// Whether a command that may wait begins a new group, so that ``PopDrain`` holds back none before it.
  var splitsAtWaits = false
  /// Whether some calls may be in another namespace than the one that is selected now.
  var hasOtherNamespaces = false
  /// Whether later requests depend on the outcome of the last one.
  private var isSealed = false
  private let bytesMax: Int
  private let countMax: Int

  init(_ options: RESPOptions) { (bytesMax, countMax) = (options.groupBytesMax, options.groupCountMax) }

  var isEmpty: Bool { slots.isEmpty }
  /// The memory use in bytes.
  var heldBytes: Int { bytes + calls.count * RESPParser.requestOverheadBytes + watched.bytes }

  // MARK: - Adding

  func hasRoom(forCalls count: Int, bytes size: Int) -> Bool {
    isEmpty || !isSealed && calls.count + count <= countMax && bytes + size <= bytesMax
  }

  @inline(__always)
  func append(_ request: consuming Words, _ info: CommandInfo, in namespace: Bytes, _ work: CallProperties) {
    if usualCount > 0 { reserve() }
    calls.append(.ofConnection(request, info, in: namespace))
    (bytes, mayWait) = (bytes + calls[calls.count - 1].bytes, mayWait || work.mayWait)
    slots.append(.call(work))
  }

  /// Lets the latest call wait for a later entry if it runs alone.
  func makeLastCallResumable() { calls[calls.count - 1].isResumableAlone = true }

  private func reserve() {
    calls.reserveCapacity(usualCount)
    slots.reserveCapacity(exchange(&usualCount, with: 0))
  }

  func append(
    transaction queued: [KeyValueCall], _ work: CallProperties, _ details: MultiTransaction.ReplyAssemblyPlan?
  ) {
    if !openWatches.isEmpty { joinWatches(isPossible: !work.isAlone) }
    calls.append(.transaction(of: queued.count))
    calls += queued
    bytes += queued.bytes + Self.slotBytes + (details?.bytes ?? 0)
    slots.append(.transaction(work, details))
    if let details { isSealed = details.session != nil || work.isAlone }
  }

  /// Tells the open watches of the EXEC that is about to be added, if only reads lie between.
  private func joinWatches(isPossible: Bool) {
    let places = exchange(&openWatches, with: [])
    guard isPossible, slots[places[0]...].allSatisfy(\.keepsWatches) else { return }
    for place in places {
      if case .watch(let keys, _) = slots[place] { slots[place] = .watch(keys, exec: slots.count) }
    }
  }

  func append(watching keys: [WatchedKey]) {
    openWatches.append(slots.count)
    watchingCount += keys.count
    bytes += keys.reduce(0) { $0 + $1.key.count + Self.slotBytes }
    slots.append(.watch(keys, exec: nil))
  }

  func append(_ reply: Reply) {
    bytes += reply.bytes + Self.slotBytes
    slots.append(.reply(reply))
  }

  func append(_ mode: RESPSession.ReplyMode) { slots.append(.replyMode(mode)) }

  /// Ends all watches, after the slots so far.
  func unwatch() {
    guard !isEmpty else { return watched.removeAll() }
    for place in exchange(&openWatches, with: []) { slots[place] = .reply(.ok) }
    slots.append(.unwatch)
  }

  // MARK: - Groups

  /// Returns the next group, or nil if the first slot is a WATCH that needs its versions.
  ///
  /// - Parameter isLate: Whether requests have waited for the previous group. Their first reads then join the entry.
  ///   Counter-example: a pipeline arrives in two packets, and each half takes a query and an entry.
  func nextGroup(isLate: Bool) -> PipelinedRequestGroup? {
    checkInvariants()
    var (group, throughWrite, trailingReads) = (PipelinedRequestGroup(), PipelinedRequestGroup(), 0)
    var isWatching = watched.count > 0
    group.work.mayShare = portion == nil
    planning: for place in firstSlot..<slots.count {
      var next = CallProperties()
      switch slots[place] {
      case .call(let work): next = work
      case .transaction(let work, _):
        next = work
        guard work.isAlone || isWatching else { break }
        guard place == firstSlot else { break planning }
        (next.isAlone, next.mayShare) = (true, false)
        return PipelinedRequestGroup(end: place + 1, work: next)
      case .watch(_, let exec):
        guard let exec, portion == nil, !isWatching else { break planning }
        next.isWrite = slots[exec].work.isWrite
      case .unwatch:
        isWatching = false
        continue
      case .reply, .replyMode: continue
      }
      if next.mayWait, splitsAtWaits, group.end > 0 { break }
      // Reads before the first write run as a query, which allows larger answers.
      if place == firstSlot {
        group.work.isWrite = next.isWrite
      } else if next.readsNodeState, group.work.isWrite {
        break
      } else if next.isWrite, !group.work.isWrite {
        guard isLate, !group.work.readsNodeState, portion == nil,
          trailingReads <= Self.trailingReadsMax.later
        else { break }
        group.work.isWrite = true
      }
      group.add(next, at: place)
      if next.isWrite { (throughWrite, trailingReads) = (group, 0) } else { trailingReads += 1 }
      if group.work.isWrite, group.work.callCount >= portion ?? .max { break }
    }
    let readsMax = firstSlot == 0 && !isLate ? Self.trailingReadsMax.first : Self.trailingReadsMax.later
    return group.end == 0 ? nil : group.work.isWrite && trailingReads > readsMax ? throughWrite : group
  }

  /// The group that runs only the first command, which has waited.
  var repeatedGroup: PipelinedRequestGroup {
    PipelinedRequestGroup(end: firstSlot + 1, work: slots[firstSlot].work)
  }

  /// Returns the calls of a group. A transaction that runs alone has no mark.
  func calls(of group: PipelinedRequestGroup) -> [KeyValueCall] {
    let range = firstCall + (group.work.isAlone ? 1 : 0)..<firstCall + group.work.callCount
    return range.count == calls.count ? calls : Array(calls[range])
  }

  /// Returns the calls of a group whose replies the client may cache.
  func cachedCalls(of group: PipelinedRequestGroup) -> [KeyValueCall] {
    var (cached, start) = ([KeyValueCall](), firstCall)
    for work in slots[firstSlot..<group.end].lazy.map(\.work) {
      if work.isCached { cached += calls[start..<start + work.callCount] }
      start += work.callCount
    }
    return cached
  }

  /// The positions of the first slots, up to one that may change keys or end watches.
  private var watchingSlots: Range<Int> { slots[firstSlot...].prefix(while: \.keepsWatches).indices }

  /// The keys of the first slot, and of the watches that only reads separate from it.
  var keysToWatch: [WatchedKey] {
    slots[watchingSlots].flatMap { slot -> [WatchedKey] in
      if case .watch(let keys, _) = slot { keys } else { [] }
    }
  }

  /// Gives a reply to the slots of ``keysToWatch``.
  func answerWatches(with reply: Reply) {
    let places = watchingSlots
    openWatches.removeAll(where: places.contains)
    for place in places { if case .watch = slots[place] { slots[place] = .reply(reply) } }
  }

  // MARK: - Removing

  /// Notes that calls have to run again, at most `count` writes at a time. Counter-example to proposing all remaining
  /// ones each time: if each of a thousand writes uses the full budget of a log entry, the log would hold half a million.
  func retry(inPortionsOf count: Int? = nil, grows: Bool = false) {
    portion = count ?? portion ?? .max
    isPortionGrowing = grows
  }

  /// Doubles a growing portion after a complete group. Otherwise, one long reply would split the thousand short writes after it
  /// into hundreds of groups.
  func growPortion() { if isPortionGrowing, let count = portion, count < countMax { portion = 2 * count } }

  /// Replaces the first call by the form in which it runs again.
  func replaceFirstCall(by call: KeyValueCall) { calls[firstCall] = call }

  /// Removes the slots before a position, which have so many calls.
  func remove(upTo end: Int, callCount: Int) {
    assert(end >= firstSlot, "a slot is answered once")
    (firstSlot, firstCall) = (end, firstCall + callCount)
    checkInvariants()
    if end == slots.count { removeAll() }
  }

  func removeAll() {
    usualCount = calls.count > idleSlotsMax ? min(calls.count, countMax) : 0
    slots.recycle(upTo: idleSlotsMax)
    calls.recycle(upTo: idleSlotsMax)
    if watchingCount > 0 { (openWatches, watchingCount) = ([], 0) }
    (firstSlot, firstCall, bytes, portion, mayWait, isSealed) = (0, 0, 0, nil, false, false)
    hasOtherNamespaces = false
  }
}

// MARK: - Invariants

extension RESPPipeline {
  /// Traps with the broken rule if the state is inconsistent. Runs before and after every group in debug builds.
  private func checkInvariants() {
    #if DEBUG
    precondition(firstSlot <= slots.count, "only accepted requests are answered")
    precondition(portion ?? 1 > 0, "every group makes progress")
    precondition(
      !isEmpty || bytes == 0 && portion == nil && !isSealed && !mayWait, "an empty pipeline has no state")
    var call = firstCall
    var open: [Int] = []
    for index in firstSlot..<slots.count {
      switch slots[index] {
      case .call(let work):
        precondition(work.callCount == 1, "a command has one call")
        precondition(mayWait || !work.mayWait, "the pipeline knows of every command that may wait")
        call += 1
      case .transaction(let work, _):
        precondition(calls[call].transactionCount == work.callCount - 1, "a transaction starts with its mark")
        call += work.callCount
      case .watch(_, let exec?):
        guard exec > index, case .transaction = slots[exec] else {
          preconditionFailure("a joined WATCH precedes its EXEC")
        }
        precondition(slots[index..<exec].allSatisfy(\.keepsWatches), "only reads follow a joined WATCH")
      case .watch(_, nil): open.append(index)
      case .unwatch, .reply, .replyMode: break
      }
    }
    precondition(call == calls.count, "every unanswered call belongs to an unanswered slot")
    precondition(
      open.suffix(openWatches.count).elementsEqual(openWatches),
      "the open watches are the latest unanswered ones")
    #endif
  }
}

/// The maximum number of slots and calls whose memory an idle client keeps.
var idleSlotsMax: Int { 6 }

extension RESPPipeline.QueuedRequest {
  var work: RESPPipeline.CallProperties {
    switch self {
    case .call(let work), .transaction(let work, _): work
    case .watch, .unwatch, .reply, .replyMode: RESPPipeline.CallProperties()
    }
  }

  /// Whether it neither changes keys, nor waits, nor ends watches.
  fileprivate var keepsWatches: Bool {
    switch self {
    case .call(let work): !work.isWrite && !work.mayWait
    case .transaction, .unwatch: false
    case .watch, .reply, .replyMode: true
    }
  }
}

extension CommandInfo {
  /// Whether a request for this blocking command waits if it finds nothing. A stream that is named like the option only
  /// costs a little time.
  func mayWait(_ request: Words) -> Bool {
    keys != .behindStreams
      || request.indices.contains { request.length(of: $0) == 5 && request.option($0) == "BLOCK" }
  }
}
