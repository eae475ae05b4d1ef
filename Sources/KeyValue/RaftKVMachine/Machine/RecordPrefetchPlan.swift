import RaftCore
import RaftStore

/// The records that a command or a query will probably read, judging by its words. A wrong guess only costs time.
package struct RecordPrefetchPlan {
  /// It covers all victims of an eviction, which are rarely in a cache.
  private static var recordsMax: Int { EvictionCandidatePool.victimsMax }
  /// The size of the longest key or member, in bytes.
  static var nameBytesMax: Int { 1_024 }

  package private(set) var records: [PrefetchRequest] = []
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

  package init(_ query: KeyValueQuery) { add(query: query) }

  private mutating func add(query: KeyValueQuery) {
    switch query {
    case .get(let namespace, let key), .lookup(let namespace, let key):
      add(key[...], in: namespace, members: .shown)
    case .run(let calls): add(calls)
    case .versions(let watched): add(watched)
    case .by(_, let query): add(query: query)
    default: break
    }
  }

  private mutating func add(_ watched: [WatchedKey]) {
    for key in watched.prefix(Self.recordsMax) { add(key.key[...], in: key.namespace) }
  }

  private mutating func add(_ calls: [KeyValueCall]) {
    for call in calls where hasRoom {
      guard let info = call.info else {
        add(reserved: call)
        continue
      }
      let members = CollectionPrefetchPlan(call.arguments, info)
      for position in info.keyIndices(of: call.arguments).prefix(Self.recordsMax) {
        add(call.arguments.slice(position), in: call.namespace, members: members)
      }
    }
  }

  private mutating func add(reserved call: KeyValueCall) {
    switch InternalOperationCall(call) {
    case .reads(let watched): add(watched)
    case .evict(let eviction):
      for victim in eviction.victims.prefix(Self.recordsMax) { add(victim.key, in: victim.namespace) }
    case .query(let read): add(query: read.query)
    default: break
    }
  }

  private mutating func add(
    _ key: ArraySlice<UInt8>, in namespace: Bytes, members: CollectionPrefetchPlan? = nil
  ) {
    guard hasRoom, namespace.count + key.count <= Self.nameBytesMax else { return }
    let key = Bytes(key)
    let stored = KeyLayout.storedKey(namespace: namespace, key: key)
    guard let members else { return records.append(PrefetchRequest(stored)) }
    records.append(PrefetchRequest(stored) { members.records(behind: $0, of: key, in: namespace) })
  }
}
