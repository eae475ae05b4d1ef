import RaftCore
import RaftStore

/// The records that a command or a query will probably read, judging by its words. A wrong guess only costs time.
package struct RecordForecast {
  private static var recordsMax: Int { 2_048 }
  /// The maximum number of members for one call.
  private static var membersMax: Int { 32 }
  /// The size of the longest key, and of all members of one call, in bytes.
  private static var nameBytesMax: Int { 1_024 }

  package private(set) var records: [WantedRecord] = []
  private var hasRoom: Bool { records.count < Self.recordsMax }

  package init(_ command: KeyValueCommand) {
    switch command {
    case .put(let namespace, let key, _), .delete(let namespace, let key): add(key[...], in: namespace)
    case .run(let calls, let watched):
      add(watched)
      add(calls)
    case .change(let changes): for change in changes { add(change.key[...], in: change.namespace) }
    case .by(_, let command): self = Self(command)
    case .tick, .users, .backup: break
    }
  }

  package init(_ query: KeyValueQuery) {
    switch query {
    case .get(let namespace, let key), .lookup(let namespace, let key): add(key[...], in: namespace)
    case .run(let calls): add(calls)
    case .versions(let watched): add(watched)
    case .by(_, let query): self = Self(query)
    default: break
    }
  }

  private mutating func add(_ watched: [WatchedKey]) {
    for key in watched.prefix(Self.recordsMax) { add(key.key[...], in: key.namespace) }
  }

  private mutating func add(_ calls: [KeyValueCall]) {
    for call in calls where hasRoom {
      guard let info = call.info else { continue }
      let members = Self.members(of: call, named: info.name)
      for position in info.keyIndices(of: call.arguments).prefix(Self.recordsMax) {
        add(call.arguments.slice(position), in: call.namespace, members: members)
      }
    }
  }

  /// A function that returns the stored keys of some members.
  private typealias MemberKeys = @Sendable (StoredCollection) -> [Bytes]

  private mutating func add(_ key: ArraySlice<UInt8>, in namespace: Bytes, members: MemberKeys? = nil) {
    guard hasRoom, namespace.count + key.count <= Self.nameBytesMax else { return }
    let stored = KeyLayout.storedKey(namespace: namespace, key: Bytes(key))
    guard let members else { return records.append(WantedRecord(stored)) }
    records.append(WantedRecord(stored) { Self.collection(in: $0, of: namespace).map(members) ?? [] })
  }

  /// Returns the collection in a key's record, if its members have records of their own.
  private static func collection(in record: Bytes, of namespace: Bytes) -> StoredCollection? {
    guard let header = StoredValue.Header(record), header.kind.isCollection else { return nil }
    var collection = StoredCollection(header.kind, id: 0, namespace: namespace, key: Bytes())
    let isRead = record.lend { collection.read($0.part(from: header.length), expiry: nil) }
    return isRead && !collection.isPacked ? collection : nil
  }

  private static func members(of call: KeyValueCall, named name: String) -> MemberKeys? {
    let count = call.arguments.count
    let positions: StrideTo<Int>
    switch name {
    case "lpop", "blpop": return { [$0.stored(position: $0.first).array] }
    case "rpop", "brpop": return { [$0.stored(position: $0.first &+ Int64($0.count) &- 1).array] }
    case "hget", "hmget", "hexists", "hstrlen", "hdel", "sadd", "srem", "sismember", "smismember", "zscore",
      "zmscore", "zrem":
      positions = stride(from: 2, to: count, by: 1)
    case "hset", "hmset", "hsetnx", "hincrby", "hincrbyfloat", "zrank", "zrevrank":
      positions = stride(from: 2, to: count, by: 2)
    // Options come first, so the members are counted from the end.
    case "zadd", "zincrby": positions = stride(from: count - 1, to: 2, by: -2)
    default: return nil
    }
    let words = positions.prefix(membersMax).map { call.arguments.slice($0) }
    guard words.reduce(0, { $0 + $1.count }) <= nameBytesMax else { return nil }
    // A slice would keep its whole request in memory.
    let names = words.map { Bytes($0) }
    return { collection in names.map { collection.stored(member: $0).array } }
  }
}
