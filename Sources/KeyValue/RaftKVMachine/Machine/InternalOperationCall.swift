import RaftCore
import RaftStateMachine

/// An operation of feature level 6 or later that travels as a call of ``KeyValueCommand/run(_:watched:)``, because that public
/// enum can't grow. Clients can't send one, since no command has such a name.
///
/// Layout: an empty namespace, and one word. It has a byte 0, the kind (1 byte: 1 marks, 2 set, 3 evict, 4 used,
/// 5 victims, 7 start, 9 reads, 10 query, 11 limit memory, 12 configure, 13 evict from namespaces, 14 namespace victims,
/// 15 counted, 20 store provision, 21 provision, 22 namespace), and the fields of that kind, with integers little-endian. Kind 6 is a ``PackedCallBatch``,
/// kind 8 is ``KeyValueCall/transaction(of:)``, kind 23 is a ``VersionOperation``, and kind 25 is an ``ExportQuery``.
package enum InternalOperationCall: Hashable, Sendable {
  /// Says how to run the calls after it (1 byte). It has no reply of its own.
  case marks(CallListFlags)
  /// Changes settings: their count (4 bytes), and for each its raw value (1 byte) and number (8 bytes). The ``KeyValueCall/selectedNamespace``
  /// may follow.
  case set([SettingChange])
  /// Changes those of some settings that were never set, with the same fields. It needs feature level 7.
  case start([SettingChange])
  /// Removes keys to make room.
  case evict(EvictionBatch)
  /// Says that keys were read: their count (4 bytes), and the ``KeyAccessTable/digest(namespace:key:)`` of each (8 bytes).
  case used([UInt64])
  /// A query for the ``EvictionBatch`` that brings the data below a size (8 bytes). The reply is the word of its call, 0 if
  /// none is needed, null if no key can be evicted, or ``undecided``.
  case victims(bytesMax: Int)
  /// Starts a ``KeyValueQuery/transaction(_:watched:)``: the number of watched keys (4 bytes), and each of them.
  case reads(watched: [WatchedKey])
  /// Answers a read of a JSON client.
  indirect case query(LoggedReadQuery)
  /// Sets the most memory that one command may take (8 bytes); 0 for no limit. It needs feature level 9.
  case limitMemory(Int)
  /// Changes settings of namespaces: their count (4 bytes), and for each the namespace, the setting's raw value (1 byte), and the
  /// number or -1 (8 bytes). The ``KeyValueCall/capacity(after:)`` may follow. This and the next three need feature level 10.
  case configure([NamespaceSettingChange])
  /// Removes keys from the namespaces that exceed their own limits, with the victims as in an ``EvictionBatch``.
  case evictFromNamespaces(NamespaceEviction)
  /// A query for that call. The reply is as for ``victims(bytesMax:)``.
  case namespaceVictims
  /// Says how often keys were read: their count (4 bytes), and a ``KeyAccessCount`` for each (8 bytes).
  case counted([UInt64])
  /// Replaces the ``ReplicatedProvisionState``, whose fields follow, if the stored one has its revision. This and the next need feature
  /// level 10.
  case storeProvision(ReplicatedProvisionState)
  /// A query for that record. The reply is its encoding.
  case provision
  /// Shows, changes or removes what a namespace owns, with the fields of the operation. It needs feature level 11.
  indirect case namespace(NamespaceOperation)

  /// The reply to a query for victims whose search continues with the next such query.
  package static var undecided: Reply { .integer(1) }

  private static var startKind: UInt8 { 7 }
  private static var queryKind: UInt8 { 10 }
  private static var memoryKind: UInt8 { 11 }
  private static var namespaceKinds: ClosedRange<UInt8> { 12...15 }
  private static var provisionKinds: ClosedRange<UInt8> { 20...21 }
  private static var ownedKind: UInt8 { 22 }

  /// Returns the lowest feature level at which a log may contain a call that names no command.
  static func level(of call: KeyValueCall) -> UInt8 {
    guard let kind = call.kind else { return FeatureLevel.lowest }
    if kind == VersionOperation.kind { return FeatureLevel.ofVersions }
    guard call.namespace.isEmpty else { return FeatureLevel.lowest }
    if kind == queryKind, call.arguments.withWord(0, { $0.count > 2 && $0[2] == LoggedReadQuery.rankKind }) {
      return FeatureLevel.ofBackpressure
    }
    if kind == memoryKind { return FeatureLevel.ofBackpressure }
    if kind == KeyValueCall.transactionKind || kind == queryKind { return FeatureLevel.ofSharedGroups }
    if let marks = call.marks {
      if !marks.isDisjoint(with: [.onlyReservedRoom, .beyondMargin]) { return FeatureLevel.ofReservedRoom }
      if marks.contains(.resumable) { return FeatureLevel.ofBackpressure }
      if marks.contains(.stopsAtWait) { return FeatureLevel.ofSharedGroups }
    }
    if kind == 12, case .configure(let changes) = Self(call), changes.includeLaterSettings {
      return FeatureLevel.ofVersions
    }
    if namespaceKinds.contains(kind) { return FeatureLevel.ofNamespaceSettings }
    if provisionKinds.contains(kind) { return ReplicatedProvisionState.level }
    if kind == ownedKind { return FeatureLevel.ofOwners }
    let least = kind == startKind ? FeatureLevel.ofFirstSettings : FeatureLevel.ofReservedCalls
    guard kind == 2 || kind == startKind else { return least }
    return switch Self(call) {
    case .set(let changes), .start(let changes): changes.reduce(least) { max($0, $1.level) }
    default: least
    }
  }

  /// Reads a call of a log entry. Returns nil for one that is too new for the entry, as the entry's author would have.
  init?(_ call: KeyValueCall, by rules: Rules) {
    guard rules.hasReservedCalls, let known = Self(call),
      rules.isolatesNamespaces || Self.level(of: call) < FeatureLevel.ofNamespaceSettings,
      rules.choosesOutageReplies || Self.level(of: call) < FeatureLevel.ofOutageReplies
    else { return nil }
    self = known
  }

  /// The call that carries it.
  package var call: KeyValueCall { KeyValueCall(namespace: [], arguments: [word]) }

  var word: Bytes {
    var writer = ByteWriter(capacity: 16)
    writer.write(0 as UInt8)
    switch self {
    case .marks(let marks):
      writer.write(1 as UInt8)
      writer.write(marks.rawValue)
    case .set(let changes), .start(let changes):
      writer.write(self == .set(changes) ? 2 : Self.startKind)
      writer.write(UInt32(changes.count))
      for change in changes {
        writer.write(change.setting.rawValue)
        writer.write(UInt64(truncatingIfNeeded: change.number))
      }
    case .evict(let eviction):
      writer.write(3 as UInt8)
      eviction.encode(into: &writer)
    case .used(let digests), .counted(let digests):
      if case .used = self { writer.write(4 as UInt8) } else { writer.write(15 as UInt8) }
      writer.write(UInt32(digests.count))
      for digest in digests { writer.write(digest) }
    case .victims(let bytesMax):
      writer.write(5 as UInt8)
      writer.write(UInt64(truncatingIfNeeded: bytesMax))
    case .reads(let watched):
      writer.write(9 as UInt8)
      writer.write(UInt32(watched.count))
      for key in watched { key.encode(into: &writer) }
    case .query(let read):
      writer.write(Self.queryKind)
      read.encode(into: &writer)
    case .limitMemory(let bytes):
      writer.write(Self.memoryKind)
      writer.write(UInt64(truncatingIfNeeded: bytes))
    case .configure(let changes):
      writer.write(12 as UInt8)
      writer.write(UInt32(changes.count))
      for change in changes { change.encode(into: &writer) }
    case .evictFromNamespaces(let eviction):
      writer.write(13 as UInt8)
      eviction.victims.encode(into: &writer)
    case .namespaceVictims: writer.write(14 as UInt8)
    case .storeProvision(let record):
      writer.write(20 as UInt8)
      record.encode(into: &writer)
    case .provision: writer.write(21 as UInt8)
    case .namespace(let operation):
      writer.write(Self.ownedKind)
      operation.encode(into: &writer)
    }
    return writer.bytes
  }

  /// Reads a call. Returns nil if it's an ordinary or a malformed one, which then runs as a command.
  init?(_ call: KeyValueCall) {
    guard call.isReserved else { return nil }
    var reader = ByteReader(Bytes(call.arguments.slice(0).dropFirst()))
    guard let read = try? Self.read(from: &reader) else { return nil }
    self = read
  }

  private static func read(from reader: inout ByteReader) throws(MalformedBytes) -> InternalOperationCall? {
    let kind = try reader.readUInt8()
    switch kind {
    case 1: return .marks(CallListFlags(rawValue: try reader.readUInt8()))
    case 2, startKind:
      var changes: [SettingChange] = []
      for _ in 0..<(try reader.readCount(elementBytes: 9)) {
        guard let setting = ClusterSetting(rawValue: try reader.readUInt8()),
          let number = Int(exactly: try reader.readUInt64()), setting.range.contains(number),
          setting != .keepVersions
        else { return nil }
        changes.append(SettingChange(setting, to: number))
      }
      return kind == startKind ? .start(changes) : .set(changes)
    case 3: return .evict(try EvictionBatch(from: &reader))
    case 4, 15:
      var digests: [UInt64] = []
      for _ in 0..<(try reader.readCount(elementBytes: 8)) { digests.append(try reader.readUInt64()) }
      return kind == 4 ? .used(digests) : .counted(digests)
    case 5: return .victims(bytesMax: Int(clamping: try reader.readUInt64()))
    case 9:
      var watched: [WatchedKey] = []
      for _ in 0..<(try reader.readCount(elementBytes: 16)) { watched.append(try WatchedKey(from: &reader)) }
      return .reads(watched: watched)
    case queryKind: return try LoggedReadQuery.read(from: &reader).map { .query($0) }
    case memoryKind: return .limitMemory(Int(clamping: try reader.readUInt64()))
    case 12:
      var changes: [NamespaceSettingChange] = []
      for _ in 0..<(try reader.readCount(elementBytes: 13)) {
        changes.append(try NamespaceSettingChange(from: &reader))
      }
      return changes.count <= NamespaceSettingChange.countMax ? .configure(changes) : nil
    case 13: return .evictFromNamespaces(NamespaceEviction(victims: try EvictionKeyList(from: &reader)))
    case 14: return .namespaceVictims
    case 20: return .storeProvision(try ReplicatedProvisionState(from: &reader))
    case 21: return .provision
    case ownedKind: return .namespace(try NamespaceOperation(from: &reader))
    default: return nil
    }
  }
}

/// The ways in which a list of calls differs from a pipeline.
package struct CallListFlags: OptionSet, Hashable, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  /// If the calls exceed a limit, all of them are undone, and the only reply is that error.
  package static let transaction = CallListFlags(rawValue: 1)
  /// The node that received them was full, so scripts must not start with a command that adds data.
  package static let whileFull = CallListFlags(rawValue: 2)
  /// If a blocking command outside of a transaction finds nothing, the calls after it neither run nor get a reply. It
  /// needs feature level 8.
  package static let stopsAtWait = CallListFlags(rawValue: 4)
  /// Once the replies have ``ReplySizeLimit/pipelineBytes``, the work has ``WorkMeter/pipelineUnits``, or the entry has taken
  /// ``WorkMeter/entryMemoryBytes``, the calls after the current command or transaction neither run nor get a reply. If
  /// earlier commands have taken that memory, or the ``ReplicatedCommandMemoryBudget`` postpones the calls, there are no replies at all. It
  /// needs feature level 9.
  package static let resumable = CallListFlags(rawValue: 8)
  /// The resumable calls were postponed, and their node has no other retry under way. The marks may be followed by a ceiling
  /// (8 bytes), beyond which the ``ReplicatedCommandMemoryBudget`` postpones the calls again.
  package static let retry = CallListFlags(rawValue: 16)
  /// The resumable calls were postponed, and run at once within the small budget of ``WorkMeter/beginTrial()``. From the first
  /// command or transaction that exceeds it, they neither run nor get a reply.
  package static let trial = CallListFlags(rawValue: 32)
  /// The node that received them had only ``ReservedRoom`` left, so namespaces without a limit count as full. It needs feature
  /// level 12.
  package static let onlyReservedRoom = CallListFlags(rawValue: 64)
  /// That node was also beyond the margin of the ``ReservedRoom``, so scripts must not add data to a namespace without a limit even
  /// after their first write. It needs feature level 12.
  package static let beyondMargin = CallListFlags(rawValue: 128)
}

extension KeyValueCall {
  /// The content of an ``InternalOperationCall/marks(_:)``, read without an allocation; nil for any other call.
  var marks: CallListFlags? {
    guard namespace.isEmpty, kind == 1 else { return nil }
    return arguments.withWord(0) { $0.count > 2 ? CallListFlags(rawValue: $0[2]) : nil }
  }

  /// The ceiling after the marks of a ``CallListFlags/retry``; nil if there is none.
  var ceiling: UInt64? {
    marks != nil && arguments.length(of: 0) == 11 ? arguments[0].littleEndian(at: 3) as UInt64 : nil
  }
}

/// The meaning of the calls in a ``KeyValueCommand/run(_:watched:)`` or a ``KeyValueQuery/run(_:)``.
enum CommandsOrInternalCall {
  /// A pipeline or a transaction, from a position on. Its calls may be bundles, or change settings.
  case commands(from: Int, CallListFlags)
  /// An operation that takes the place of commands, or that starts a query.
  case reserved(InternalOperationCall)

  @inline(__always)
  init(_ calls: [KeyValueCall]) {
    let isOrdinary = calls.isEmpty || !calls[0].namespace.isEmpty || calls[0].transactionCount != nil
    self = isOrdinary ? .commands(from: 0, calls.isResumableCall ? .resumable : []) : Self.read(calls)
  }

  private static func read(_ calls: [KeyValueCall]) -> Self {
    if let marks = calls[0].marks { return .commands(from: 1, marks) }
    return switch InternalOperationCall(calls[0]) {
    case nil, .set: .commands(from: 0, [])
    case .reads(let watched): .reserved(.reads(watched: watched))
    // The others aren't followed by calls.
    case let call?: calls.count == 1 ? .reserved(call) : .commands(from: 0, [])
    }
  }
}

extension KeyValueQuery {
  /// Returns the query for a transaction that only reads. Its calls may be bundles.
  ///
  /// The answer has the replies of all calls, or only the error of a limit. If a watched key has changed, it's an empty
  /// ``KeyValueAnswer/versions(_:)``.
  package static func transaction(_ calls: [KeyValueCall], watched: [WatchedKey]) -> Self {
    .run([InternalOperationCall.reads(watched: watched).call] + calls)
  }
}

extension KeyValueCommand {
  /// Returns calls with marks, which need feature level 6.
  package static func run(_ calls: [KeyValueCall], watched: [WatchedKey] = [], marks: CallListFlags) -> Self {
    .run(marks.isEmpty ? calls : [InternalOperationCall.marks(marks).call] + calls, watched: watched)
  }

  /// Returns calls as a ``CallListFlags/retry`` with a ceiling.
  package static func retry(
    _ calls: [KeyValueCall], watched: [WatchedKey] = [], marks: CallListFlags, ceiling: UInt64
  ) -> Self {
    var word = InternalOperationCall.marks(marks.union(.retry)).word
    word.append(littleEndian: ceiling)
    return .run([KeyValueCall(namespace: [], arguments: [word])] + calls, watched: watched)
  }
}
