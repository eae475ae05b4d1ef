import RaftCore
import RaftText

/// The reason why bytes in the format of Redis can't be read.
package enum RDBError: Error, Hashable, CustomStringConvertible {
  /// The bytes end too early.
  case truncated
  /// The bytes contradict the format.
  case damaged(String)
  /// The bytes may be valid, but this reader can't get past them.
  case unsupported(String)
  /// Reading takes more work than the caller has allowed.
  case overBudget

  package var description: String {
    switch self {
    case .truncated: "it is truncated"
    case .damaged(let reason): "it is damaged: \(reason)"
    case .unsupported(let reason): reason
    case .overBudget: "it takes too much work"
    }
  }
}

/// The kind of a value, whatever its encoding.
package enum RDBKind: Hashable, Sendable {
  case string, list, set, sortedSet, hash, stream
  /// An array, or a value of a module of Redis. Only JSON documents can be read.
  case module
}

/// The ID of a stream entry.
package struct RDBStreamID: Hashable, Comparable, Sendable {
  package var time: UInt64
  package var number: UInt64

  package static let zero = RDBStreamID(0, 0)

  package init(_ time: UInt64, _ number: UInt64) { (self.time, self.number) = (time, number) }

  package static func < (one: Self, other: Self) -> Bool {
    (one.time, one.number) < (other.time, other.number)
  }

  package var text: Bytes { Bytes("\(time)-\(number)".utf8) }
}

/// A part of a value. A collection may be larger than memory, so it is read one member at a time. All times are in
/// milliseconds since 1970.
package enum RDBValueItem: Hashable, Sendable {
  case string(Bytes)
  /// The text of a JSON document, which no parser has checked.
  case document(Bytes)
  /// An element of a list, or a member of a set.
  case element(Bytes)
  case scored(Bytes, Double)
  case field(Bytes, Bytes, expiry: UInt64?)
  /// An entry of a stream, with alternating fields and values. Entries come first, in ascending order.
  case entry(RDBStreamID, [Bytes])
  /// The state of a stream, which follows its entries.
  case streamState(last: RDBStreamID, deleted: RDBStreamID, added: UInt64)
  case group(Bytes, last: RDBStreamID, read: UInt64?)
  /// A consumer of the latest group.
  case consumer(Bytes, seen: UInt64)
  /// The start of the entries that XNACK has released, in place of a consumer.
  case releases
  /// An entry that the latest consumer hasn't acknowledged. The stream may no longer have it.
  case pending(RDBStreamID, time: UInt64, count: UInt64)
  /// How long, and how many, messages of each producer a stream remembers. It's left out if they are the defaults.
  case producerLimits(seconds: UInt64, count: UInt64)
  /// A message that a producer has added to a stream, which may no longer have it.
  case message(Bytes, producer: Bytes, RDBStreamID)
  /// The numbers of such messages that were ever added and repeated. It's left out if both are 0.
  case messageCounts(added: UInt64, repeated: UInt64)
  /// The reason why the rest of the value was skipped.
  case skipped(String)

  /// The stream entry that commands need to create this item.
  package var neededEntry: RDBStreamID? {
    switch self {
    case .pending(let id, _, _), .message(_, _, let id): id
    default: nil
    }
  }
}

/// A key in one of the numbered databases.
package struct RDBKey: Hashable, Sendable {
  package var database: UInt64
  package var name: Bytes

  package init(_ name: Bytes, in database: UInt64) { (self.database, self.name) = (database, name) }

  /// The name in quotes, cut short if it's long.
  package var quoted: String { name.quoted(upTo: 200) }
  /// The key with its database, for messages.
  package var title: String { "\(quoted) in database \(database)" }
}

/// A part of a file.
package enum RDBEvent: Hashable, Sendable {
  /// The text of a library of functions.
  case library(Bytes)
  /// The start of a key. Its items and ``end`` follow.
  case key(RDBKey, RDBKind, expiry: UInt64?)
  case item(RDBValueItem)
  case end
}

/// The byte before a value, which names its encoding.
enum RDBType: UInt8 {
  case string = 0
  case list = 1
  case set = 2
  case sortedSetOfTexts = 3
  case hash = 4
  case sortedSet = 5
  case module = 7
  case hashZipmap = 9
  case listZiplist = 10
  case intset = 11
  case sortedSetZiplist = 12
  case hashZiplist = 13
  case listOfZiplists = 14
  case stream = 15
  case hashListpack = 16
  case sortedSetListpack = 17
  case listOfListpacks = 18
  case streamWithCounts = 19
  case setListpack = 20
  case streamWithActivity = 21
  /// Valkey's hash with expiry times. Only release candidates of Redis used this number.
  case valkeyHash = 22
  case expiringHash = 24
  case expiringHashListpack = 25
  case streamWithProducers = 26
  case streamWithReleases = 27
  case array = 28
  /// The hashes of Redis 8.10 that share their fields with others. In a dump, the fields precede the values. In a file, the
  /// number of a template does.
  case compactHashListpack = 29
  case templateHashListpack = 30
  case compactHash = 31
  case templateHash = 32

  /// Returns nil if the number is unknown in the program that wrote it.
  init?(_ number: UInt8, isValkey: Bool) {
    guard isValkey ? number <= 22 : number != 22 else { return nil }
    self.init(rawValue: number)
  }

  var kind: RDBKind {
    switch self {
    case .string: .string
    case .list, .listZiplist, .listOfZiplists, .listOfListpacks: .list
    case .set, .intset, .setListpack: .set
    case .sortedSetOfTexts, .sortedSet, .sortedSetZiplist, .sortedSetListpack: .sortedSet
    case .hash, .hashZipmap, .hashZiplist, .hashListpack, .valkeyHash, .expiringHash, .expiringHashListpack:
      .hash
    case .compactHashListpack, .templateHashListpack, .compactHash, .templateHash: .hash
    case .stream, .streamWithCounts, .streamWithActivity, .streamWithProducers, .streamWithReleases: .stream
    case .module, .array: .module
    }
  }
}

/// The bytes that start the parts of a file other than keys.
enum RDBOpcode: UInt8 {
  /// Valkey gives these two numbers other meanings.
  case hashTemplate = 242
  case keyMetadata
  case slotSizes
  case library, earlyLibrary, moduleData, idleTime, frequency, note, databaseSize, expiry, expiryInSeconds
  case database, end
}
