import RaftCore
import RaftStore

/// Applies committed entries, in order, to the state machine and the session table.
package struct Applier<Machine: StateMachine>: Sendable {
  var hosted: any HostedMachine
  private var sessions: SessionTable
  var chains = LargeCommandAssembler()
  package internal(set) var skips = SkippedCommands()
  package var backups = BackupTable()
  private(set) var idempotency = IdempotencyTable()
  /// The last entry that has been applied completely.
  package private(set) var last = EntryID.zero
  /// The remaining operations of the entry being applied; nil between entries.
  private var batch: WriteBatchReader?
  private var underway = EntryID.zero
  /// The position of the operation being applied.
  private(set) var position = OperationPosition(endOf: .zero)
  /// Whether a command of that entry has run.
  private var hasRunCommand = false
  /// The time of the last applied command. It is part of the replicated state, so that time never runs
  /// backward for commands.
  package private(set) var time: UInt64 = 0
  package private(set) var timeOffset = LogToWallClockOffset.zero
  /// The last ``Revision`` that was assigned.
  package internal(set) var revision = Revision.zero
  /// The cluster's ``FeatureLevel`` as of the last applied entry.
  package private(set) var level = FeatureLevel.lowest
  /// The highest level that this node supports.
  private let levelRead: UInt8
  /// The version of the cluster's state machine as of the last applied entry, and the one that this node runs.
  package var version: UInt32 = 1
  private var versionRun: UInt32 = 1
  /// The commands applied since the shell last took them; nil while nobody observes them.
  package var record: [AppliedCommand<Machine.Command, Machine.Outcome>]?
  /// The store of the state; nil if the state is only in memory.
  package private(set) var state: MachineState?
  /// The witness of the entries that the node had when it started; nil once they are applied.
  var witness: CrashingCommandRecorder?
  /// Where a job notes its current command for the case of a trap; nil if the node records none.
  var running: RunningCommandSlot?
  /// The check of outcomes while a job runs; nil if there is none.
  var replayCheck: ReplayDeterminismCheck?

  package let traits = Machine.traits
  /// Whether the machine has timers or outboxes.
  let hasQueues: Bool

  package typealias Effect = AppliedOperationResult<Machine.Outcome>

  /// Creates an applier with a machine in its initial state.
  package init(_ machine: Machine, options: ReplicaOptions) {
    self.init(
      machine, sessionsMax: options.sessionsMax, outcomesMax: options.sessionOutcomesMax,
      levelRead: options.featureLevel)
    (versionRun, idempotency) = (options.machineVersion, IdempotencyTable(seed: options.hashSeed))
    if options.isSimulated { hosted.checkShortcuts() }
  }

  init(
    _ machine: Machine, sessionsMax: Int, outcomesMax: Int, levelRead: UInt8 = FeatureLevel.highest
  ) {
    hosted = machine.hosted
    self.levelRead = levelRead
    hasQueues = hosted.hasQueues
    sessions = SessionTable(sessionsMax: sessionsMax, outcomesMax: outcomesMax)
  }

  /// A copy of the machine.
  package var machine: Machine {
    guard let machine = hosted.original as? Machine else {
      preconditionFailure("a replica has one type of machine")
    }
    return machine
  }

  /// Whether no entry is partly applied. Only then can the state be stored or copied.
  package var isBetweenEntries: Bool { if case .none = batch { true } else { false } }

  /// The node whose batch is being applied.
  var origin: NodeID? { batch?.origin }

  /// Begins the next entry. Call ``next()`` to apply its operations one by one.
  ///
  /// - Throws: `MalformedBytes` if this version can't read the entry. Nothing after it may then be applied.
  package mutating func begin(_ entry: Entry<Bytes>) throws(MalformedBytes) {
    precondition(entry.id.index == last.index.next, "entries are applied in order, without a gap, each once")
    (underway, position) = (entry.id, OperationPosition(entry: entry.id, offset: 0))
    hasRunCommand = false
    switch entry.content {
    case .empty: last = underway
    case .configuration(let configuration):
      if let reason = configuration.obstacle(reading: levelRead, running: versionRun) {
        throw MalformedBytes(reason, offset: 0)
      }
      // A new level may have background work, which must start even if no client writes.
      if configuration.level != level { hosted.resume(atLevel: configuration.level) }
      (level, version) = (configuration.level, configuration.machineVersion)
      follow(configuration.sites.split)
      last = underway
    case .payload(let bytes):
      let batch = try WriteBatchReader(bytes)
      time = max(time, batch.time)
      if !chains.isEmpty { chains.expire(at: time, in: state) }
      self.batch = batch
    }
  }

  package mutating func follow(_ split: Split?) { hosted.follow(split) }

  /// Applies the next operation of the current entry.
  ///
  /// - Returns: The operation's effect, or nil if the entry has been applied completely.
  /// - Throws: `MalformedBytes` if this version can't read the operation. Nothing after it may then be
  ///   applied.
  package mutating func next() throws(MalformedBytes) -> (stamp: SessionStamp, effect: Effect)? {
    try next(knowing: nil, keepsOutcome: true).map { stamp, effect in
      (stamp, effect.map { Self.value(of: $0) })
    }
  }

  static func value(of outcome: AnyOutcome?) -> Machine.Outcome {
    guard let outcome else { preconditionFailure("the outcome was kept") }
    return outcome.value(as: Machine.Outcome.self)
  }

  /// Does the same on a node that may already have the command of a chain.
  ///
  /// - Parameter keepsOutcome: Whether a caller waits on this node. If not, the outcome may be nil.
  @inline(__always)
  mutating func next(knowing known: CachedLargeCommand?, keepsOutcome: Bool) throws(MalformedBytes) -> (
    stamp: SessionStamp, effect: AppliedOperationResult<AnyOutcome?>
  )? {
    guard let operation = try batch?.next() else {
      last = underway
      batch = nil
      witness?.pause()
      return nil
    }
    let isOld = batch?.source == nil
    let next = isOld ? Revision(underway.index.rawValue) : revision.next(at: time, timeOffset)
    witness?.willRun(in: underway, as: next)
    let effect =
      if operation.kind == .command {
        try run(operation.command, decoded: nil, of: operation.stamp, as: next, keepsOutcome: keepsOutcome)
      } else {
        try run(operation, as: next, known)
      }
    running?.end()
    position.offset &+= 1
    witness?.didRun()
    if case .part = effect { return (.none, effect) }
    return (operation.stamp, effect)
  }

  /// Applies the next commands for as long as they need nothing but the machine. Returns whether the job is overdue.
  mutating func applyPlain(for work: inout ApplyBatch, keepsOutcomes: Bool, until isOverdue: () -> Bool)
    throws(MalformedBytes) -> Bool
  {
    guard witness == nil, case .none = record, let command = batch?.plainCommand,
      case let first = revision.next(at: time, timeOffset), !isChecked(first, isKeyed: false)
    else { return false }
    var run = CommandRun(command, at: beginCommand(as: first, isPrivate: true), keepsOutcomes: keepsOutcomes)
    var commands = PlainCommands(
      run, at: position, running: running, replayCheck: replayCheck, marksContinuations: !traits.isOfProgram)
    defer { (position, revision) = (commands.position, commands.revision) }
    try commands.apply(&run, to: &hosted, for: &work, until: isOverdue)
    batch?.skip(to: commands.offset)
    return commands.isOverdue
  }

  /// Returns the revision of the next command.
  @inline(__always)
  package func nextRevision(at time: UInt64) -> Revision {
    revision.next(at: time, timeOffset)
  }

  /// Ends the current entry without its remaining operations. Only a restore to a moment may do so.
  package mutating func skipRestOfEntry() { (last, batch) = (underway, nil) }

  /// Queries the current state.
  package func read(_ query: Machine.Query) -> Machine.Answer { machine.read(query) }

  /// Performs any operation.
  ///
  /// - Parameter next: The operation's revision, if it needs one. For an entry of version 0.2, this is the
  ///   index. Counter-example to any other: one node applied the entry before the upgrade and others apply it
  ///   afterwards, so the same value has two versions.
  @inline(never)
  private mutating func run(
    _ operation: WriteBatchReader.DecodedWriteOperation, as next: Revision, _ known: CachedLargeCommand?
  ) throws(MalformedBytes) -> AppliedOperationResult<AnyOutcome?> {
    switch operation.kind {
    case .openSession:
      revision = next
      sessions.open(revision.number, for: operation.stamp.owner, at: underway.index)
      return .opened(revision.number)
    case .backup:
      backups.apply(
        try BackupTable.change(in: operation.command, at: level), as: next, at: time, level: level, in: state)
      revision = next
      return .configured
    case .timeOffset:
      try correctTime(operation.command)
      revision = next
      return .configured
    case .closeSession:
      sessions.close(operation.stamp)
      return .closed
    case .command:
      return try run(operation.command, decoded: nil, of: operation.stamp, as: next, keepsOutcome: true)
    case .part: return try run(part: operation, as: next, known)
    case .keyedCommand, .keyedPart: return try run(keyed: operation, as: next)
    case .skipped, .decision: return try run(rescue: operation, as: next)
    }
  }

  private mutating func correctTime(_ body: ByteReader) throws(MalformedBytes) {
    store(try LogToWallClockOffset(body: body, at: level))
    hosted.correctTime(to: timeOffset)
  }

  private mutating func run(
    part operation: WriteBatchReader.DecodedWriteOperation, as next: Revision, _ known: CachedLargeCommand?
  ) throws(MalformedBytes) -> AppliedOperationResult<AnyOutcome?> {
    var isWhole = false
    guard let command = try add(part: operation.command, known, isWhole: &isWhole) else {
      return isWhole ? .unreadable : .part
    }
    return try run(operation.command, decoded: command, of: operation.stamp, as: next, keepsOutcome: true)
  }

  private mutating func run(keyed operation: WriteBatchReader.DecodedWriteOperation, as next: Revision)
    throws(MalformedBytes) -> AppliedOperationResult<AnyOutcome?>
  {
    guard level >= FeatureLevel.ofIdempotencyKeys, let node = batch?.origin else {
      throw MalformedBytes(
        "an idempotency key is not allowed at feature level \(level)", offset: operation.command.offset)
    }
    var reader = operation.command
    if operation.kind == .keyedPart {
      guard var parts = try chains.add(LargeCommandPart(reader), from: node, at: time, in: state) else {
        return .part
      }
      reader = ByteReader(LargeCommandAssembler.join(&parts))
    }
    let stamp: IdempotentCommandPrefix
    var large: AnyCommand?
    do throws(MalformedBytes) {
      stamp = try IdempotentCommandPrefix(from: &reader)
      if operation.kind == .keyedPart { large = try hosted.decode(reader) }
    } catch {
      // The leader can't check a large command, so it must not stop the replicas.
      if operation.kind == .keyedPart { return .unreadable }
      throw error
    }
    if !skips.isEmpty, skips.isRepeated(by: stamp, at: time) { return .skipped }
    switch idempotency.judge(stamp, at: time, level: level, in: state) {
    case .answer(let outcome): return .repeated(outcome)
    case .reused: return .reusedKey
    case .full: return .tooManyKeys
    case .execute: break
    }
    let effect = try run(
      reader, decoded: large, of: operation.stamp, as: next, keepsOutcome: true, isKeyed: true)
    if case .outcome(let outcome?) = effect {
      let encoded = outcome.encoded()
      // Otherwise, a retry would be refused too, although the outbox has room by then.
      if !hosted.invitesRetry(outcome) { idempotency.remember(encoded, for: stamp, at: time, in: state) }
      if isChecked(revision, isKeyed: true) {
        checkReplay(of: reader, decoded: large, outcome, keyedAs: encoded)
      }
    }
    return effect
  }

  /// Adds a part to its chain. Returns the command if it is now whole and can be decoded. Its bytes are released
  /// before it runs.
  private mutating func add(part body: ByteReader, _ known: CachedLargeCommand?, isWhole: inout Bool)
    throws(MalformedBytes) -> AnyCommand?
  {
    guard level >= FeatureLevel.ofChains, let node = batch?.origin else {
      throw MalformedBytes(
        "a part of a large command is not allowed at feature level \(level)", offset: body.offset)
    }
    let part = try LargeCommandPart(body)
    guard var parts = try chains.add(part, from: node, at: time, in: state) else { return nil }
    isWhole = true
    if let known, known.node == node, known.chain == part.chain, let own = known.command as? Machine.Command {
      return BoxedCommand(own)
    }
    return try? hosted.decode(ByteReader(LargeCommandAssembler.join(&parts)))
  }

  /// Runs a command, unless its session has run it before.
  ///
  /// - Parameter decoded: The command, if it needs no decoding from `encoded`.
  @inline(__always)
  private mutating func run(
    _ encoded: ByteReader, decoded: AnyCommand?, of stamp: SessionStamp, as next: Revision,
    keepsOutcome: Bool,
    isKeyed: Bool = false
  ) throws(MalformedBytes) -> AppliedOperationResult<AnyOutcome?> {
    if !skips.isEmpty, skips.isRepeated(by: stamp) { return .skipped }
    switch sessions.judge(stamp, at: underway.index) {
    case .expired: return .sessionExpired
    case .answer(let outcome): return .repeated(outcome)
    case .execute: break
    }
    running?.begin(position, as: next.number)
    let isObserved = if case .some = record { true } else { false }
    let context = beginCommand(as: next, isPrivate: !isKeyed && !isObserved && stamp.session == 0)
    let isChecked = !isKeyed && isChecked(revision, isKeyed: false)
    let outcome =
      if decoded != nil || witness != nil || isObserved {
        try runDecoded(decoded, or: encoded, of: stamp, at: context)
      } else {
        try hosted.apply(encoded, at: context, keepsOutcome: keepsOutcome || isChecked || stamp.session != 0)
      }
    if isChecked { checkReplay(of: encoded, decoded: decoded, outcome, keyedAs: nil) }
    if stamp.session != 0, let outcome {
      sessions.remember(outcome.encoded(), for: stamp)
      sessions.limitOutcomes(at: level, isOfProgram: traits.isOfProgram)
    }
    return .outcome(outcome)
  }

  /// Gives the next command its revision, and returns its context.
  ///
  /// - Parameter isPrivate: Whether no observer, session or key gets its outcome.
  @inline(__always)
  private mutating func beginCommand(as next: Revision, isPrivate: Bool) -> ApplyContext {
    revision = next
    var context = ApplyContext(revision: next.number, time: time, level: level)
    context.isOfFirstFormat = batch?.source == nil
    context.machineVersion = Int(version)
    context.timeOffset = timeOffset
    if hasQueues { context.origin = batch?.fingerprint(in: underway.term) ?? 0 }
    context.isOutcomePrivate = !traits.isOfProgram && isPrivate
    context.continuesEntry = !traits.isOfProgram && hasRunCommand
    hasRunCommand = true
    return context
  }

  // The steps that need the machine's types aren't inlined. Otherwise, every command would ask the runtime for them.

  /// Applies a command that is decoded already, or that the witness or an observer needs to see.
  @inline(never)
  private mutating func runDecoded(
    _ decoded: AnyCommand?, or encoded: ByteReader, of stamp: SessionStamp, at context: ApplyContext
  ) throws(MalformedBytes) -> AnyOutcome? {
    let command = if let decoded { decoded } else { try hosted.decode(encoded) }
    witness?.didDecode(command.name)
    let outcome = try hosted.apply(decoded: command, at: context)
    record?.append(
      AppliedCommand(
        command: command.value(as: Machine.Command.self), outcome: Self.value(of: outcome), context: context,
        stamp: stamp))
    return outcome
  }

  /// Returns whether the ``replayCheck`` needs the outcome of a command of the current entry. It mutates, because Swift
  /// would otherwise copy the applier.
  @inline(__always)
  private mutating func isChecked(_ revision: Revision, isKeyed: Bool) -> Bool {
    replayCheck?.needsOutcome(in: underway, revision: revision.number, at: time, isKeyed: isKeyed) ?? false
  }

  @inline(never)
  private mutating func checkReplay(
    of encoded: ByteReader, decoded: AnyCommand?, _ outcome: AnyOutcome?, keyedAs keyed: Bytes?
  ) {
    replayCheck?.note(
      Self.value(of: outcome), keyedAs: keyed, of: (decoded ?? (try? hosted.decode(encoded)))?.name ?? "",
      in: underway, revision: revision.number)
  }
}

// MARK: - Snapshots

extension Applier {
  /// The highest term, index, and time that a snapshot may have. This is half of what peers accept, so that a
  /// cluster can continue from there.
  private static var highestNumber: UInt64 { 1 << 61 }

  /// Writes everything that later entries depend on.
  func snapshot(into writer: inout SnapshotWriter) {
    var head = SnapshotContentHeader(level: level, last: last, time: time, revision: revision.number)
    (head.hasChains, head.hasBackups) = (!chains.isEmpty, backups.current != nil)
    (head.hasIdempotencyKeys, head.hasSkips) = (!idempotency.isEmpty, !skips.isEmpty)
    if timeOffset != .zero { head.timeOffset = timeOffset.milliseconds }
    writer.write(raw: head.mark)
    for number in head.numbers { writer.write(number) }
    sessions.encode(into: &writer)
    if !chains.isEmpty { chains.encode(into: &writer) }
    if !skips.isEmpty { writer.write(skips.bytes) }
    if let backups = backups.current { writer.write(backups) }
    if !idempotency.isEmpty { idempotency.encode(into: &writer) }
    (writer.level, writer.countsChunks) = (level, level < FeatureLevel.ofUncountedChunks)
    hosted.snapshot(into: &writer)
  }

  /// Restores a snapshot. Call this on an applier in its initial state.
  ///
  /// - Throws: `MalformedBytes` if the snapshot can't be read, or ends at an entry other than `last`.
  package mutating func restore(from reader: inout SnapshotReader, last: EntryID) throws(MalformedBytes) {
    let mark = try reader.readByte()
    level = SnapshotContentHeader.level(in: mark)
    guard (FeatureLevel.lowest...levelRead).contains(level) else {
      throw MalformedBytes(AppliedPositionRecord.isTooOld(for: level, levelRead), offset: 0)
    }
    state?.mayChunkValues = level >= FeatureLevel.ofChunkedValues
    let head = try SnapshotContentHeader(mark: mark) { () throws(MalformedBytes) in
      try reader.read(UInt64.self)
    }
    (self.last, time, revision) = (head.last, head.time, Revision(head.revision))
    guard self.last == last else {
      throw MalformedBytes(
        "the snapshot ends at entry \(self.last), but entry \(last) was expected", offset: 1)
    }
    if let offset = head.timeOffset { store(LogToWallClockOffset(milliseconds: offset)) }
    guard max(last.term.rawValue, last.index.rawValue, time, revision.number) <= Self.highestNumber,
      head.timeOffset == nil || level >= FeatureLevel.ofTimeOffsets,
      !head.hasSkips || level >= FeatureLevel.ofSkippedCommands,
      !head.hasBackups || level >= FeatureLevel.ofReplicaBackups,
      !head.hasIdempotencyKeys || level >= FeatureLevel.ofIdempotencyKeys
    else {
      throw MalformedBytes(
        "the snapshot of entry \(last) has an impossible time, \(time)", offset: 1)
    }
    try sessions.restore(from: &reader, last: last.index)
    if head.hasChains { try chains.restore(from: &reader, in: state) }
    if head.hasSkips { try skips.restore(from: reader.read(), in: state) }
    if head.hasBackups { backups.set(try reader.read(), in: state) }
    if head.hasIdempotencyKeys { try idempotency.restore(from: &reader, in: state) }
    try hosted.restore(from: &reader)
    hosted.resume(after: revision.number)
    hosted.resume(atLevel: level)
    try reader.expectEnd()
  }
}

// MARK: - State stored on the node

extension Applier {
  private static var sessionMark: UInt8 { 2 }
  private static var offsetKey: Bytes { [5] }

  private mutating func store(_ offset: LogToWallClockOffset) {
    timeOffset = offset
    state?.setOwn(offset.encoded(), for: Self.offsetKey)
  }

  /// The error for a snapshot that only a later version can read. Such a snapshot isn't damaged, and must not be replaced.
  var levelFailure: StoreError? {
    level > levelRead ? .tooNew(AppliedPositionRecord.isTooOld(for: level, levelRead)) : nil
  }

  /// Makes `state` the storage for everything, including any data already in it.
  ///
  /// - Throws: `StoreError` if that data can't be read.
  package mutating func keep(in state: MachineState) throws(StoreError) {
    guard traits.canKeepState else { return }
    // A machine with its own files has the records in them.
    if traits.hasOwnFiles { hosted.attach(to: state) }
    if let record = state.own(AppliedPositionRecord.key) {
      if let level = record.first, level > levelRead {
        throw .tooNew(AppliedPositionRecord.isTooOld(for: level, levelRead))
      }
      do throws(MalformedBytes) {
        var reader = ByteReader(record)
        level = try reader.readUInt8()
        last = try EntryID(from: &reader)
        time = try reader.readUInt64()
        revision = Revision(reader.remaining == 0 ? last.index.rawValue : try reader.readUInt64())
        try reader.expectEnd()
        try readSessions(from: state)
        try chains.load(from: state)
        try backups.load(from: state)
        try skips.load(from: state)
        try idempotency.load(from: state)
        if let record = state.own(Self.offsetKey) { timeOffset = try LogToWallClockOffset(decoding: record) }
      } catch {
        throw .corrupt("the record of the last applied entry is damaged: \(error)")
      }
    } else if state.failure == nil, !state.isEmpty {
      throw .corrupt("the record of the last applied entry is missing")
    }
    if !traits.hasOwnFiles { hosted.attach(to: state) }
    if let failure = state.failure { throw failure }
    hosted.resume(after: revision.number)
    hosted.resume(atLevel: level)
    sessions.isTracked = true
    self.state = state
  }

  private mutating func readSessions(from state: MachineState) throws(MalformedBytes) {
    var fault: MalformedBytes?
    var sessions = sessions
    state.scanOwn(from: [Self.sessionMark], to: [Self.sessionMark + 1]) { _, record in
      do throws(MalformedBytes) { try sessions.add(record) } catch { fault = error }
      return fault == nil
    }
    if let fault { throw fault }
    self.sessions = sessions
  }

  /// Commits everything applied since the last call to the state, atomically.
  package mutating func commit() {
    guard let state else { return }
    state.mayChunkValues = level >= FeatureLevel.ofChunkedValues
    var writer = ByteWriter(capacity: 33)
    writer.write(level)
    last.encode(into: &writer)
    writer.write(time)
    writer.write(revision.number)
    state.setOwn(writer.bytes, for: AppliedPositionRecord.key)
    for (id, record) in sessions.takeChanges() {
      var key: Bytes = [Self.sessionMark]
      for shift in stride(from: 56 as UInt64, through: 0, by: -8) {
        key.append(UInt8(truncatingIfNeeded: id >> shift))
      }
      state.setOwn(record, for: key)
    }
    hosted.commit()
  }

  /// Returns a copy for use on another thread, unaffected by later changes. Returns nil if the state can't be
  /// read.
  func frozen() -> (applier: Applier, view: MachineStateView?)? {
    precondition(isBetweenEntries, "a copy holds whole entries")
    var copy = self
    guard let state, traits.isStored else {
      copy.hosted = hosted.freeze(in: nil)
      return (copy, nil)
    }
    guard let view = state.view() else { return nil }
    (copy.hosted, copy.state) = (hosted.freeze(in: view), nil)
    return (copy, view)
  }

  /// The applier as a check hashes it, without differences that have no effect.
  ///
  /// Counter-example to hashing the revision as it is: a state that version 0.2 stored has the index of its last
  /// entry, and a node that applied that entry after the upgrade has the index of the last command. Until the next
  /// write, one of them would be outvoted.
  var comparable: Applier {
    var copy = self
    copy.revision = Revision(max(revision.number, last.index.rawValue))
    copy.idempotency.omitsOutcomes = true
    if level >= FeatureLevel.ofUncomparedOutcomes, traits.isOfProgram { copy.sessions.omitOutcomes() }
    return copy
  }

  /// The reason why the state can no longer be trusted; nil if it can.
  package var failure: StoreError? { state?.failure }
}
