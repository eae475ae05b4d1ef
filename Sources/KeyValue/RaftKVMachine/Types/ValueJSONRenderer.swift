import RaftCore
import RaftJSON
import RaftStateMachine

/// The JSON form of values. A hash is an object, and so is a sorted set, with the scores as values. A list is an array,
/// and so is a set.
enum ValueJSONRenderer {
  /// Returns the value of a key for JSON clients, or nil if there is none.
  static func value(of key: Bytes, in namespace: Bytes, _ store: inout Keyspace) -> StoredValue? {
    let bytesMax = store.reading.isBrief ? Keyspace.eagerBytesMax : .max
    guard let (value, count) = try? store.value(namespace: namespace, key: key, upTo: bytesMax) else {
      return store.meter.hasRefused ? unmetered(key, in: namespace, store) : nil
    }
    guard count <= bytesMax else {
      store.reading.hasMetLongValue = true
      return nil
    }
    let mayOutgrowClaim =
      count > Keyspace.eagerBytesMax && StoredValue.jsonBytes(ofString: count) > count / 2 * 3
    if mayOutgrowClaim, !makeRoom(for: count, beside: 0, in: store.backend) { return nil }
    var units = 0
    return value.kind.isCollection
      ? shown(value, namespace: namespace, key: key, units: &units, store) : value
  }

  /// Draws the memory for a long value and its JSON text. If it returns false, the read fails.
  static func makeRoom(for size: Int, beside held: Int, in backend: borrowing NodeBackend) -> Bool {
    let hasRoom = StateMachineMemoryBudget.draw(
      forRead: held + size, valueBytes: StoredValue.jsonBytes(ofString: size))
    if !hasRoom { backend.longQuery?.abandon() }
    return hasRoom
  }

  /// Reads a value that exceeds the limit on work or memory. Otherwise, the client would hear that its key is absent.
  private static func unmetered(_ key: Bytes, in namespace: Bytes, _ store: Keyspace) -> StoredValue? {
    guard !abandonIfShortOfMemory(store) else { return nil }
    var view = store
    view.meter = .unlimited
    return try? view.value(namespace: namespace, key: key)
  }

  /// Makes a long read fail if the node lacks the memory for it, because its answer has no form for that error.
  @discardableResult
  private static func abandonIfShortOfMemory(_ store: borrowing Keyspace) -> Bool {
    guard let query = store.backend.longQuery, store.meter.refusal == .noFreeMemory else { return false }
    query.abandon()
    return true
  }

  /// Returns a collection as JSON with all of its members. If there are too many, or if one of them isn't
  /// valid text, returns the value unchanged. The work is added to `units`.
  static func shown(
    _ value: StoredValue, namespace: Bytes, key: Bytes, units: inout Int, _ store: Keyspace
  ) -> StoredValue {
    var view = store
    view.meter = store.meter.settings.map { WorkMeter($0) } ?? WorkMeter(answerBytesMax: .max)
    view.meter.isQuery = store.meter.isQuery
    defer { units += view.meter.refusal == nil ? view.meter.units : WorkMeter.unitsMax }
    guard let collection = StoredCollection(value, namespace: namespace, key: key),
      let text = (try? json(of: collection, &view)) ?? nil
    else {
      abandonIfShortOfMemory(view)
      return value
    }
    return StoredValue(kind: .json, payload: text, expiry: value.expiry, version: value.version)
  }

  private static func json(of collection: StoredCollection, _ store: inout Keyspace) throws(CommandError)
    -> Bytes?
  {
    switch collection.kind {
    case .hash:
      var fields = try StoredHash(collection).fields(&store)
      try charge(texts: fields.flatMap { [$0.field, $0.value] }, &store.meter)
      fields.sort { LexicographicMemberOrder.precedes($0.field, $1.field) }
      return Self.object(fields) { value, writer in writer.write(text: value) }
    case .sortedSet:
      let members = try StoredSortedSet(collection).all(&store).map { ($0.member, $0.score) }
      try charge(texts: members.map(\.0), &store.meter)
      for (_, score) in members { try store.meter.charge(score: score) }
      return Self.object(members) { score, writer in
        guard score.isFinite else { return writer.write(text: Bytes((score > 0 ? "inf" : "-inf").utf8)) }
        writer.write(raw: ScoreText.shortest(score))
        return true
      }
    case .set:
      let members = try StoredSet(collection).members(&store)
      try charge(texts: members, &store.meter)
      return Self.array(members.sorted(by: LexicographicMemberOrder.precedes))
    case .list:
      let elements = try StoredList(collection).elements(0..<collection.count, &store)
      try charge(texts: elements, &store.meter)
      return Self.array(elements)
    case .stream:
      let records = try StoredStream(collection).entries.records(at: SortedIndexKeyRange(), &store)
      try charge(texts: records.map(\.value), &store.meter)
      let entries = records.map { record in
        (Bytes(StreamID(record.place).text.utf8), StreamEntryCodec.pairs(record.value))
      }
      return Self.object(entries) { pairs, writer in
        guard let object = Self.object(pairs, { value, writer in writer.write(text: value) }) else {
          return false
        }
        writer.write(raw: object)
        return true
      }
    case .string, .json, .bloomFilter: return nil
    }
  }

  /// Charges for writing texts as JSON. A control character becomes six bytes.
  private static func charge(texts: [Bytes], _ meter: inout WorkMeter) throws(CommandError) {
    for text in texts { try meter.charge(16 * text.count + 80 * text.count { $0 < 0x20 }) }
  }

  private static func object<Value>(
    _ members: [(Bytes, Value)], _ write: (Value, inout JSONWriter) -> Bool
  ) -> Bytes? {
    var (writer, isText) = (JSONWriter(), true)
    writer.object {
      for (name, value) in members where isText {
        let name = String(validating: name, as: UTF8.self)
        $0.name(text: name ?? "")
        isText = name != nil && write(value, &$0)
      }
    }
    return isText ? writer.bytes : nil
  }

  private static func array(_ items: [Bytes]) -> Bytes? {
    var (writer, isText) = (JSONWriter(), true)
    writer.array(items) { if isText { isText = $0.write(text: $1) } }
    return isText ? writer.bytes : nil
  }
}

extension JSONWriter {
  /// Writes bytes as a string, or returns false if they aren't valid text.
  fileprivate mutating func write(text: Bytes) -> Bool {
    guard let text = String(validating: text, as: UTF8.self) else { return false }
    write(text)
    return true
  }
}

extension StoredValue.Kind {
  /// The name that JSON clients see if JSON cannot hold the value.
  package var jsonName: String {
    switch self {
    case .string: "string"
    case .json: "json"
    case .bloomFilter: "bloom_filter"
    case .hash: "hash"
    case .set: "set"
    case .sortedSet: "sorted_set"
    case .list: "list"
    case .stream: "stream"
    }
  }
}
