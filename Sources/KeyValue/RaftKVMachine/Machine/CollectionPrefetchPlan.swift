import RaftCore
import RaftStore

/// The way from the record of a key to those of its members or pages that a request will probably read.
enum CollectionPrefetchPlan: Sendable {
  case named([Bytes])
  /// Members of a sorted set, their present places in its order, and those for their new scores or increments.
  case moved([Bytes], scores: [Double] = [], areIncrements: Bool = false)
  case entries([TreePrefetchTarget])
  /// One forecast for a collection with a tree, and one for a collection without.
  indirect case either(tree: Self, records: Self?)
  case firstElement, lastElement
  /// The records that a read needs. Only running it shows which they are.
  case rehearsed(Words)
  /// All that a JSON client gets.
  case shown

  /// The maximum number of named members.
  private static var membersMax: Int { 32 }
  /// The budget of a rehearsal. It also bounds the memory of each thread.
  private static var rehearsalUnits: Int { 2 << 20 }

  /// Returns nil if the key's record is enough, or if there is no good guess.
  init?(_ words: Words, _ info: CommandInfo) {
    let usual = Self(byName: words, info)
    if let positions = TreePrefetchTarget.positions(in: words, info) {
      self = .either(tree: .entries(positions), records: usual)
    } else if info.name == "zrank" || info.name == "zrevrank", words.count > 2 {
      self = .either(
        tree: .moved([words.slice(2).prefix(RecordPrefetchPlan.nameBytesMax).array]), records: usual)
    } else if let usual {
      self = usual
    } else {
      return nil
    }
  }

  private init?(byName words: Words, _ info: CommandInfo) {
    let count = words.count
    // It makes copies, because a slice would keep its whole request in memory.
    func copies(from first: Int, to end: Int, by step: Int = 1) -> [Bytes] {
      stride(from: first, to: end, by: step).prefix(Self.membersMax).map {
        Bytes(words.slice($0).prefix(RecordPrefetchPlan.nameBytesMax))
      }
    }
    func read(_ name: String, upTo end: Int, _ rest: String...) -> Self {
      let given = copies(from: 1, to: min(end, count))
      return .rehearsed(Words([Bytes(name.utf8)] + given + rest.map { Bytes($0.utf8) }))
    }
    switch info.name {
    case "lpop", "blpop": self = .firstElement
    case "rpop", "brpop", "rpoplpush", "brpoplpush": self = .lastElement
    case "hget", "hmget", "hexists", "hstrlen", "hdel", "sadd", "srem", "sismember", "smismember", "zscore",
      "zmscore":
      self = .named(copies(from: 2, to: count))
    case "hset", "hmset", "hsetnx", "hincrby", "hincrbyfloat":
      self = .named(copies(from: 2, to: count, by: 2))
    case "zrem": self = .moved(copies(from: 2, to: count))
    // Options come first, so the members are counted from the end.
    case "zadd", "zincrby":
      let scores = copies(from: count - 2, to: 1, by: -2).compactMap { ScoreText.parse($0[...]) }
      self = .moved(
        copies(from: count - 1, to: 2, by: -2), scores: scores, areIncrements: info.name == "zincrby")
    // A write never runs outside the log, so a read of the same records stands in for it.
    case "zpopmin", "bzpopmin": self = read("zrange", upTo: 2, "0", "0")
    case "zpopmax", "bzpopmax": self = read("zrange", upTo: 2, "-1", "-1")
    case "zremrangebyscore": self = read("zrangebyscore", upTo: 4)
    case "zremrangebyrank": self = read("zrange", upTo: 4)
    case "lset": self = read("lindex", upTo: 3)
    case "xdel": self = read("xrange", upTo: 3, "+", "count", "1")
    case "xtrim": self = read("xrange", upTo: 2, "-", "+", "count", "1")
    case "xack": self = read("xpending", upTo: 4, "+", "1")
    // Options come first, so the last word stands for the IDs.
    case "xdelex" where count > 2, "xackdel" where count > 2:
      let id = String(decoding: words.slice(count - 1).prefix(41), as: UTF8.self)
      self = read("xrange", upTo: 2, id, "+", "count", "1")
    case "setbit": self = read("getbit", upTo: 3)
    case "append": self = read("getrange", upTo: 2, "-1", "-1")
    case "setrange" where count > 2:
      self = read("getrange", upTo: 3, String(decoding: words.slice(2).prefix(20), as: UTF8.self))
    case "bf.add", "bf.madd", "bf.insert": self = read("bf.mexists", upTo: count)
    case "hlen", "llen", "scard", "zcard", "xlen", "strlen": return nil
    default:
      guard !info.isWrite, !info.isScript, !info.isConnection, !info.isInspecting else { return nil }
      self = .rehearsed(Words(copies(from: 0, to: count)))
    }
  }

  /// Returns the records that the record of a key leads to.
  func records(behind record: Bytes, of key: Bytes, in namespace: Bytes) -> [PrefetchRequest] {
    guard let header = StoredValue.Header(record) else { return [] }
    guard header.kind.isCollection else { return header.isPaged ? rehearsal(for: key, in: namespace) : [] }
    var head = StoredCollection(header.kind, id: 0, namespace: namespace, key: key)
    guard
      record.lend({
        KeyRecordMetadata($0).collection != nil && head.read($0.part(from: header.length), expiry: nil)
      })
    else { return [] }
    return records(of: head)
  }

  private func records(of head: StoredCollection) -> [PrefetchRequest] {
    switch self {
    case .either(let tree, let records):
      return (head.hasTree && head.recordCount == 0 ? tree : records)?.records(of: head) ?? []
    case .entries(let entries): return entries.flatMap { $0.pages(of: head) }
    case .named(let names) where head.treeHolds(.members):
      return names.flatMap {
        TreePrefetchTarget.key(StoredCollection.key(ofMember: $0).array).pages(of: head)
      }
    case .named(let names): return names.flatMap { Self.records(ofMember: $0, in: head) }
    case .moved(let names, let scores, let areIncrements):
      let members = names.flatMap { Self.member($0, adding: areIncrements ? scores.first : nil, in: head) }
      guard !areIncrements else { return members }
      return members
        + zip(names, scores).flatMap { TreePrefetchTarget.key(ScoredMember($0, $1).place).pages(of: head) }
    case .firstElement: return [PrefetchRequest(head.stored(position: head.first).array)]
    case .lastElement:
      return [PrefetchRequest(head.stored(position: head.first &+ Int64(head.count) &- 1).array)]
    case .rehearsed, .shown: return rehearsal(for: head.key.array, in: head.namespace)
    }
  }

  private static func member(_ name: Bytes, adding increment: Double?, in set: StoredCollection)
    -> [PrefetchRequest]
  {
    records(ofMember: name, in: set) { value in
      guard value.count == 8 else { return [] }
      let member = ScoredMember(name, Double(bitPattern: value.littleEndian(at: 0)))
      guard set.hasTree else { return [PrefetchRequest(set.stored(.order, member.place).array)] }
      let moved = increment.map { [ScoredMember(name, member.score + $0)] } ?? []
      return ([member] + moved).flatMap { TreePrefetchTarget.key($0.place).pages(of: set) }
    }
  }

  /// Returns the records that may have a member. `follow` gets its value.
  private static func records(
    ofMember name: Bytes, in collection: StoredCollection,
    follow: (@Sendable (Bytes) -> [PrefetchRequest])? = nil
  ) -> [PrefetchRequest] {
    var records: [PrefetchRequest] = []
    if collection.mayHaveLooseMembers {
      let key = collection.stored(member: name).array
      records.append(PrefetchRequest(key, further: follow))
    }
    guard collection.buckets.mayHold(memberBytes: name.count) else { return records }
    let search = BucketDepthSearch(
      for: name.lend(StoredCollection.place(of:)), in: collection.buckets, avoidsAbsent: true)
    return records + buckets(search, for: StoredCollection.key(ofMember: name).array, in: collection, follow)
  }

  /// An absent page leads nowhere. The command then waits for its bucket itself.
  private static func buckets(
    _ search: BucketDepthSearch, for key: Bytes, in collection: StoredCollection,
    _ follow: (@Sendable (Bytes) -> [PrefetchRequest])?
  ) -> [PrefetchRequest] {
    guard let number = search.number else { return [] }
    let wanted = PrefetchRequest(collection.stored(page: number)) { page in
      var search = search
      guard let span = page.lend({ search.take($0) }) else {
        return buckets(search, for: key, in: collection, follow)
      }
      let bucket = CollectionMemberBucket(
        span: span, page: LoadedTreePage(number: number, count: 0, bytes: page))
      let range = key.lend(bucket.range)
      return range.isEmpty
        ? [] : follow?(bucket.page.withEntry(at: range.lowerBound) { $0.value.array }) ?? []
    }
    return [wanted]
  }

  private func rehearsal(for key: Bytes, in namespace: Bytes) -> [PrefetchRequest] {
    let words: Words?
    switch self {
    case .rehearsed(let read): words = read
    case .shown: words = nil
    default: return []
    }
    let name: Bytes = words?.first ?? []
    let details: Bytes = words.map { Bytes($0.joined()) } ?? []
    let topic = name + KeyLayout.storedKey(namespace: namespace, key: key)
    let wanted = PrefetchRequest(topic: topic, details: details) { view in
      var keyspace = Keyspace(backend: NodeBackend(view))
      keyspace.meter = WorkMeter()
      keyspace.meter.isQuery = true
      keyspace.meter.leave(Self.rehearsalUnits)
      if let words {
        _ = CommandInterpreter.execute(words, namespace: namespace, on: &keyspace)
      } else {
        _ = ValueJSONRenderer.value(of: key, in: namespace, &keyspace)
      }
    }
    return [wanted]
  }
}
