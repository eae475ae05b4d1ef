import RaftCore
import RaftServer
import RaftSystem

/// A client's commands since MULTI.
final class MultiTransaction {
  /// A part of the answer to a running transaction.
  enum ReplyPart: Hashable, Sendable {
    /// A command on data. If it publishes a message, `channel` is set, because the state machine doesn't know
    /// the subscribers.
    case call(channel: PubSubChannelName?)
    /// The commands of a ``PackedCallBatch``.
    case bundle(count: Int)
    /// A command without data access. Its answer is already encoded for a version of the protocol.
    case answered(Bytes, version: Int)

    /// The number of commands.
    var count: Int { if case .bundle(let count) = self { count } else { 1 } }
  }

  /// The additions to the replies of the calls, for a transaction that isn't plain.
  final class ReplyAssemblyPlan {
    let items: [ReplyPart]
    /// The settings after the transaction, if it runs and changes them.
    let session: RESPSession?

    init(_ items: [ReplyPart], ending session: RESPSession?) { (self.items, self.session) = (items, session) }

    /// The memory use in bytes.
    var bytes: Int {
      items.reduce(0) { if case .answered(let bytes, _) = $1 { $0 + bytes.count + 64 } else { $0 + 64 } }
    }
  }

  /// The number of commands after which short ones go into bundles. The answer then counts as a long list.
  private static var looseCount: Int { RESPWriter.longCount }

  private let countMax: Int
  /// The number of commands since MULTI; nil before that.
  private(set) var count: Int?
  /// The commands and bundles, and the number of commands in each bundle.
  private(set) var calls: [KeyValueCall] = []
  private(set) var bundleCounts: [Int] = []
  /// The number of calls that have memory of their own.
  private var detachedCount = 0
  /// The commands after those calls.
  private var packer = PackedCallBatch.Packer()
  /// Whether short commands go into bundles by now.
  private var usesBundles = false
  private(set) var work = RESPPipeline.CallProperties()
  /// Whether the answer is a short list of the state machine's replies.
  private(set) var isPlain = true
  /// Whether all commands have a light ``CommandDispatchKind``.
  private(set) var isLight = true
  /// Whether any of the commands, other than a script, may make the data grow.
  private(set) var mayGrowData = false
  private var queuedBytes = 0
  /// The approximate size of the commands in the log.
  private(set) var encodedBytes = 0
  /// Whether a command was rejected, so that EXEC fails.
  private(set) var isAborted = false

  init(_ options: RESPOptions) { countMax = options.transactionCountMax }

  /// Whether the client has sent MULTI.
  var isOpen: Bool { count != nil }

  /// The memory use in bytes.
  var bytes: Int { queuedBytes + (usesBundles ? packer.bytes : 0) }

  func open() { count = 0 }

  /// Returns the error if the limits don't allow another command.
  func fault(adding request: Words) -> String? {
    if (count ?? 0) >= countMax {
      return "ERR the transaction is too large (the limit is \(countMax) commands)"
    }
    guard encodedBytes + request.bytes.count > RESPParser.requestBytesMax else { return nil }
    return "ERR the transaction is too large (the limit is \(RESPParser.requestBytesMax) bytes)"
  }

  /// Queues a command.
  func append(_ request: Words, _ info: CommandInfo, _ role: CommandDispatchKind, in namespace: Bytes) {
    if count == Self.looseCount { usesBundles = true }
    count = (count ?? 0) + 1
    if count == Self.looseCount { (isPlain, work.isAlone) = (false, true) }
    if role != .data { (isPlain, isLight) = (false, isLight && role.isLight) }
    mayGrowData = mayGrowData || info.addsData(with: request)
    work.isWrite = work.isWrite || info.isWrite
    work.mayShare = work.mayShare && (info.isConnection || info.mayShareGroup)
    if role == .publishing { work.publishes = true }
    encodedBytes += request.bytes.count + 15
    guard usesBundles, role == .data, info.mayBeBundled, PackedCallBatch.Packer.takes(request) else {
      closeBundle()
      return add(request, info, in: namespace)
    }
    packer.append(request)
    if packer.isFull { closeBundle() }
  }

  private func closeBundle() {
    guard usesBundles, packer.count > 0 else { return }
    detach()
    add(packer.arguments, nil, in: NumberedDatabases.first)
    bundleCounts.append(packer.count)
    (packer, detachedCount) = (PackedCallBatch.Packer(), calls.count)
  }

  private func add(_ request: Words, _ info: CommandInfo?, in namespace: Bytes) {
    queuedBytes += request.memoryBytes
    calls.append(.ofConnection(request, info, in: namespace))
  }

  /// Gives the latest calls memory of their own, because EXEC may be long in coming.
  func detach() {
    for place in detachedCount..<calls.count { calls[place].arguments = calls[place].arguments.detached }
    detachedCount = calls.count
  }

  /// Completes ``calls``, and takes no more commands.
  func finish() {
    closeBundle()
    count = nil
  }

  /// Forgets everything since MULTI.
  func close() {
    calls.recycle(upTo: idleSlotsMax)
    if usesBundles { (packer, bundleCounts, usesBundles) = (PackedCallBatch.Packer(), [], false) }
    (count, detachedCount, queuedBytes, encodedBytes, work) = (nil, 0, 0, 0, RESPPipeline.CallProperties())
    (isPlain, isLight, mayGrowData, isAborted) = (true, true, false, false)
  }

  /// Makes EXEC fail, if the client has sent MULTI.
  func abort() { if isOpen { isAborted = true } }
}
