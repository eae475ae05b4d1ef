import RaftCore
import RaftStateMachine

/// The budget for the work of one log entry or one batch of reads.
///
/// Every replica applies every entry, both immediately and again after a restart, and does nothing else in
/// the meantime. Counter-example to unlimited work: ten thousand BITCOUNTs of a long value in one transaction
/// would block all replicas for minutes.
///
/// Work is charged in units before it's done. One unit is about the time to copy a byte, which is half a
/// nanosecond. The charge depends only on the command and the replicated state, so all replicas reject the
/// same commands with the same error.
package struct WorkMeter: Hashable, Sendable {
  /// The units of about 50 ms on a slow processor. That is the budget of an entry below feature level 6, and of
  /// work outside the state machine.
  static let unitsMax = 128 << 20
  /// The work after which the rest of a pipeline runs as a new entry or query, with a new time. Otherwise, a GET after a slow
  /// script would return a key that has expired meanwhile. A new value needs a new feature level.
  static let pipelineUnits = 64 << 20
  /// The memory that the commands of an entry may take before its resumable ones stop. Otherwise, thirty short requests could
  /// each create 50 MB, which no flush can separate. A new value needs a new feature level.
  static let entryMemoryBytes = 32 << 20
  /// The memory after which a command's sum is checked again. A new value needs a new feature level.
  static let drawBytes = 1 << 20
  /// The memory that a changed record takes beyond its key and value, until its command ends.
  static let recordBytes = 96
  /// The memory that a listed member takes beyond its bytes: an array of its own, and its places in lists that grow.
  private static let itemBytes = 160

  /// Starting a command, or reading one of its words.
  static let commandUnits = 512
  static let wordUnits = 128
  /// Looking up a key, whether or not it exists.
  static let lookupUnits = 4 << 10
  /// Storing or removing a key, including its entries in other tables.
  static let changeUnits = 7 << 10
  /// Setting or removing a member of a collection.
  static let memberUnits = 5 << 10
  /// Adding a new member, which needs no lookup.
  static let newMemberUnits = 2 << 10
  /// Updating the record of a collection that was just read.
  static let updateUnits = 4 << 10
  /// Visiting the next key in a scan.
  static let visitUnits = 1 << 10
  /// Reading a page of a tree, most of which are cached.
  static let pageUnits = 768
  /// Removing a range of keys, however many there are.
  static let clearUnits = 512 << 10

  /// The limits that a release puts on an entry. The defaults are the constants of version 0.3.
  struct Limits: Hashable, Sendable {
    /// The source of the limits; nil if they are constants.
    var settings: ClusterSettings?
    var countsWork = true
    var units = unitsMax
    /// The maximum size of a string, or of a member of a collection.
    var valueBytes = 32 << 20
    /// The maximum size of the reply to one command, and of all replies together.
    var replyBytes = ReplySizeLimit.replyBytes
    var answerBytes = ReplySizeLimit.entryBytes
    /// The maximum memory of the commands; nil if it isn't counted.
    var memoryBytes: Int?

    /// Version 0.2 counted nothing here. Its entries have a ``LegacyByteBudget``.
    static var none: Limits { Limits(countsWork: false, answerBytes: .max) }

    /// Since version 0.4, the cluster's settings are the limits.
    @inline(__always)
    static func of(_ settings: ClusterSettings) -> Limits {
      Limits(
        settings: settings, units: unitsMax * settings[.workLimit] / 50, valueBytes: settings[.valueLimit],
        replyBytes: settings[.replyLimit], answerBytes: settings[.replyLimit],
        memoryBytes: settings[.workMemoryLimit])
    }
  }

  /// A meter that counts and rejects nothing, for entries that were written without this limit.
  static var unlimited: WorkMeter { WorkMeter(limits: .none) }
  /// A meter for an operator's own process, which reads values of any size.
  static var offline: WorkMeter {
    WorkMeter(limits: Limits(countsWork: false, units: 1 << 60, replyBytes: 1 << 60, answerBytes: .max))
  }

  private(set) var limits: Limits
  private(set) var units = 0
  private var budget: Int { limits.units }
  var settings: ClusterSettings? { limits.settings }
  private var answerBytesLeft: Int
  /// The memory that the commands may still take, in bytes.
  private(set) var memoryBytesLeft: Int
  /// The data that the running command has read, and that earlier ones have, in bytes.
  private(set) var gatheredBytes = 0
  private var gatheredEarlier = 0
  /// Whether ``gather(items:)`` counts, what it has counted, and the part of that which lives on in the answers, in bytes.
  private var countsItems = false
  private var listedBytes = 0
  private var answeredListBytes = 0
  /// The limit on the sum of all that memory and the answers, and the bytes that are left until its next check.
  private var totalBytesMax = Int.max
  private var bytesUntilDraw = drawBytes
  /// Whether the work is in no log, so that it may fail for lack of this node's memory.
  var isQuery = false
  /// The memory of the running script.
  var scriptBytes = 0
  private var longValues = LargeValueReadBudget()
  /// The texts of the scripts that this budget has most recently paid to compile.
  var compiledScripts: [Bytes] = []
  /// The stored scripts that this budget has run without paying to compile them, by their digests, and their size.
  var knownScripts = CompiledScriptMap()
  var knownScriptBytes = 0
  /// The error that caused the first rejection. All later commands get the same one.
  package private(set) var refusal: CommandError?
  /// Whether there is a ``refusal``. Swift would copy the whole meter to compare that with nil.
  private(set) var hasRefused = false

  /// Creates a meter with the full budget.
  ///
  /// - Parameter answerBytesMax: The maximum size of all answers together. The default is the limit for a log
  ///   entry.
  package init(answerBytesMax: Int = ReplySizeLimit.entryBytes) {
    self.init(limits: Limits(answerBytes: answerBytesMax))
  }

  /// Creates a meter with the limits of a cluster.
  package init(_ settings: ClusterSettings) { self.init(limits: .of(settings)) }

  @inline(__always)
  private init(limits: Limits) {
    (self.limits, answerBytesLeft, memoryBytesLeft) = (limits, limits.answerBytes, limits.memoryBytes ?? .max)
  }

  /// Starts a new budget with the limits of a cluster.
  @inline(never)
  mutating func restart(with settings: ClusterSettings, totalBytesMax: Int) {
    self = WorkMeter(limits: .of(settings))
    self.totalBytesMax = totalBytesMax
  }

  /// Makes items count, as they must in the log. A query needn't, because it gives up once the free memory runs out.
  mutating func countItems() { countsItems = hasTotal }

  /// Leaves at most the work and the replies that other settings allow.
  mutating func lower(to other: ClusterSettings) {
    let lower = Limits.of(other)
    if lower.units < limits.units - units {
      limits.units = units + lower.units
      limits.settings?.adopt(.workLimit, of: other)
    }
    guard lower.replyBytes < limits.replyBytes else { return }
    let cut = max(answerBytesLeft - lower.answerBytes, 0)
    (limits.answerBytes, answerBytesLeft) = (limits.answerBytes - cut, answerBytesLeft - cut)
    limits.replyBytes = lower.replyBytes
    limits.settings?.adopt(.replyLimit, of: other)
  }

  /// The memory and the work of a trial. A new value for either needs a new feature level.
  static var trialBytes: Int { 256 << 10 }
  private static var trialUnits: Int { 4 << 20 }

  /// Starts a new budget, which suffices for an everyday command and is no risk for a member that is short of memory.
  mutating func beginTrial() {
    var lower = limits
    lower.units = min(limits.units, Self.trialUnits)
    lower.memoryBytes = min(limits.memoryBytes ?? .max, Self.trialBytes)
    lower.replyBytes = min(limits.replyBytes, Self.trialBytes)
    lower.answerBytes = min(limits.answerBytes, Self.trialBytes)
    self = WorkMeter(limits: lower)
  }

  /// Everything that was counted. The recorded logs of each release pin these numbers, in this order.
  var counters: [Int] {
    [units, answerBytesLeft, memoryBytesLeft, gatheredEarlier &+ gatheredBytes, knownScriptBytes]
      + [longValues.loadedBytes, longValues.reloadedBytes]
  }

  /// The limit on the reply to one command.
  var replyLimit: CommandByteLimit { limit(limits.replyBytes, .replyLimit) }

  /// The limit on what a command may gather in memory.
  var memoryLimit: CommandByteLimit { limit(memoryBytesLeft, .workMemoryLimit) }

  private func limit(_ bytes: Int, _ setting: ClusterSetting) -> CommandByteLimit {
    guard totalBytesMax < .max, totalBytesLeft < bytes else {
      return CommandByteLimit(bytesMax: bytes, setting, of: settings)
    }
    return CommandByteLimit(bytesMax: totalBytesLeft, ofTotal: totalBytesMax)
  }

  /// The memory that the running command may still take on the smallest member.
  var totalBytesLeft: Int { totalBytesMax &- heldBytes &- answeredBytes &- scriptBytes &- listedBytes }

  /// The memory that the settings and the smallest member allow a command, however much of it is taken.
  var commandBytesMax: Int { min(limits.settings?[.workMemoryLimit] ?? .max, totalBytesMax) }

  /// Whether the members have less memory than the settings allow a command.
  var hasTotal: Bool { totalBytesMax < .max }

  /// Charges work before it's done.
  ///
  /// - Throws: The error for the command if the budget isn't sufficient, or if an earlier command was
  ///   rejected.
  @inline(__always)
  package mutating func charge(_ count: Int) throws(CommandError) {
    guard limits.countsWork else { return }
    guard !hasRefused, count <= budget - units else { throw refuseWork() }
    units += max(count, 0)
  }

  /// Counts work and memory that can't be refused any more. If they use up the budget, the next charge fails.
  mutating func spend(_ count: Int, holding bytes: Int) {
    units += min(count, max(budget - units, 0))
    guard limits.memoryBytes != nil else { return }
    memoryBytesLeft -= min(bytes, memoryBytesLeft)
    bytesUntilDraw &-= bytes
    if bytes >= Self.drawBytes { try? makeRoom(for: 0, valueBytes: bytes) }
  }

  /// Gives back the units that were charged since the count was `start`, as far as they exceed a cap.
  ///
  /// It gives back no more than two changes cost. Otherwise, members that were chosen to collide could split and merge forty
  /// buckets at the price of one.
  @inline(__always)
  mutating func refund(since start: Int, above cap: Int) {
    units &-= min(max(units &- start &- cap, 0), 2 * Self.memberUnits)
  }

  /// Accounts for reading a stored value, of which the command may use only a part.
  @inline(__always)
  mutating func note(loaded bytes: Int, at stored: some ByteString) throws(CommandError) {
    guard !limits.countsWork || longValues.admit(stored.array, bytes: bytes, reloadedMax: 4 * budget) else {
      throw refuse(over: .workLimit, or: .tooMuchWork)
    }
  }

  /// Accounts for memory that is needed until the entry ends, such as new values and those to restore. Counter-example
  /// to limiting only work: a hundred APPENDs to a value of 64 MiB hold 6 GiB.
  mutating func hold(_ bytes: Int) throws(CommandError) {
    guard limits.memoryBytes != nil else { return }
    guard bytes <= memoryBytesLeft else { throw refuse(over: .workMemoryLimit, or: .tooMuchWork) }
    memoryBytesLeft -= bytes
    bytesUntilDraw &-= bytes
    if bytesUntilDraw < 0 { try draw() }
  }

  /// Checks the sum of the command's memory, and takes it from the budget of the process.
  @inline(never)
  private mutating func draw() throws(CommandError) {
    let latestBytes = Self.drawBytes &- exchange(&bytesUntilDraw, with: Self.drawBytes)
    guard gatheredBytes <= totalBytesLeft else { throw refuse(with: .overMemory(of: totalBytesMax)) }
    try makeRoom(for: 0, valueBytes: latestBytes)
  }

  /// Charges for a copy that is about to be made.
  mutating func charge(copying bytes: Int) throws(CommandError) {
    try charge(bytes)
    if bytes >= Self.drawBytes { try makeRoom(for: bytes) }
  }

  /// Draws from the budget of the process before an allocation that isn't counted yet. This changes no result of a committed
  /// command. Otherwise, a script could make three copies of 64 MiB before the node learned that it must free some memory.
  ///
  /// - Parameter valueBytes: The size of the value that the command is about to copy; by default, `comingBytes`.
  @inline(never)
  mutating func makeRoom(for comingBytes: Int, valueBytes: Int? = nil) throws(CommandError) {
    let bytes = takenBytes &+ comingBytes
    let valueBytes = min(valueBytes ?? comingBytes, limits.valueBytes)
    guard isQuery else { return StateMachineMemoryBudget.draw(forCommand: bytes, valueBytes: valueBytes) }
    guard StateMachineMemoryBudget.draw(forRead: bytes, valueBytes: valueBytes) else {
      throw refuse(with: .noFreeMemory)
    }
  }

  /// Rejects a script that has used up its memory.
  ///
  /// - Parameter isOfTotal: Whether it got less than the settings allow.
  mutating func refuseScript(isOfTotal: Bool) throws(CommandError) {
    if isOfTotal { throw refuse(with: .overMemory(of: totalBytesMax)) }
    try hold(.max)
  }

  /// Gives back a part of the memory that was just held.
  mutating func release(_ bytes: Int) { if limits.memoryBytes != nil { memoryBytesLeft += bytes } }

  /// Accounts for data that the running command has read, and may keep until it ends. Counter-example to limiting only
  /// its reply: BITOP names a value of 64 MiB two hundred times.
  mutating func gather(_ bytes: Int) throws(CommandError) {
    guard let gatheredBytesMax = limits.memoryBytes else { return }
    gatheredBytes += bytes
    guard gatheredBytes <= gatheredBytesMax else { throw refuse(over: .workMemoryLimit, or: .tooMuchWork) }
    bytesUntilDraw &-= bytes
    if bytesUntilDraw < 0 { try draw() }
  }

  /// Accounts for members that the running command lists. Counter-example to counting only their bytes: SORT on five million
  /// numbers is charged 60 MB, and takes 1 GB on every node.
  ///
  /// They count only toward what the smallest member can afford, so the settings allow what they do at earlier levels.
  mutating func gather(items count: Int) throws(CommandError) {
    guard countsItems else { return }
    guard count <= itemsLeft else { throw refuse(with: .overMemory(of: totalBytesMax)) }
    listedBytes &+= count &* Self.itemBytes
  }

  /// The most items that the running command may still list.
  var itemsLeft: Int { countsItems ? max(totalBytesLeft &- gatheredBytes, 0) / Self.itemBytes : .max }

  /// Gives back what the command has gathered since the count was `start`, because it has kept none of it.
  mutating func forgetGathered(since start: Int) { gatheredBytes = start }

  /// Charges for starting a command, in a script or outside of one.
  @inline(__always)
  mutating func beginCommand(words: Int) throws(CommandError) {
    gatheredEarlier &+= exchange(&gatheredBytes, with: 0)
    listedBytes = answeredListBytes
    try charge(Self.commandUnits + words * Self.wordUnits)
  }

  /// Notes the error of a command. If it's that of a ``CommandByteLimit``, later commands are rejected too.
  mutating func note(_ error: CommandError) {
    if settings != nil, !hasRefused, Reply.error(error.text).isOverSetting {
      (refusal, hasRefused) = (error, true)
    }
  }

  /// Whether the running command has read data that counts toward its memory.
  var hasGathered: Bool { gatheredBytes > 0 }

  /// The memory that the commands have taken so far.
  var heldBytes: Int { (limits.memoryBytes ?? .max) &- memoryBytesLeft }

  /// All memory that is counted for the running command and the earlier ones.
  var takenBytes: Int { heldBytes &+ answeredBytes &+ scriptBytes &+ listedBytes &+ gatheredBytes }

  /// The size of the answers so far.
  var answeredBytes: Int { limits.answerBytes &- answerBytesLeft }

  /// The remaining budget.
  var unitsLeft: Int { hasRefused ? 0 : budget - units }

  /// Sets the remaining budget after a script has used a part of it.
  mutating func leave(_ count: Int) { units = budget - count }

  /// Charges for an answer before the command's changes take effect. Counter-example to charging afterwards:
  /// GETDEL removes a value, and then its answer doesn't fit.
  mutating func admit(_ answer: Reply) throws(CommandError) {
    let bytes = answer.bytes
    guard bytes <= answerBytesLeft else {
      throw refuse(over: .replyLimit, or: .answersTooLong)
    }
    answerBytesLeft -= bytes
    // A short member takes about four times its size in a reply.
    answeredListBytes = min(listedBytes, answeredListBytes &+ 4 &* bytes)
  }

  /// Returns the answer, or the error if it doesn't fit.
  package mutating func admitted(_ answer: Reply) -> Reply {
    do throws(CommandError) {
      try admit(answer)
      return answer
    } catch {
      return .error(error.text)
    }
  }

  /// Throws an error if a string, or a member of a collection, would exceed the maximum size.
  ///
  /// It is `mutating` so that Swift doesn't copy the meter for the call.
  @inline(__always)
  mutating func checkLength(_ count: Int) throws(CommandError) {
    if count > limits.valueBytes { throw lengthError }
  }

  private var lengthError: CommandError { settings.map { .over(.valueLimit, of: $0) } ?? .tooLong }

  /// Returns the error of an earlier rejection, or rejects this command for its work.
  @inline(never)
  private mutating func refuseWork() -> CommandError { refusal ?? refuse(over: .workLimit, or: .tooMuchWork) }

  /// Rejects this command and all later ones. `fixed` is the error if the limit isn't a setting.
  @inline(never)
  private mutating func refuse(over setting: ClusterSetting, or fixed: CommandError) -> CommandError {
    refuse(with: settings.map { CommandError.over(setting, of: $0) } ?? fixed)
  }

  mutating func refuse(with error: CommandError) -> CommandError {
    (refusal, hasRefused) = (error, true)
    return error
  }
}
