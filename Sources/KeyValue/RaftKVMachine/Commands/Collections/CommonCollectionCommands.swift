import RaftCore

/// The options of HSCAN, SSCAN, and ZSCAN after the cursor.
private struct MemberScanOptions {
  private(set) var pattern: GlobPattern?
  private(set) var count = 10
  private(set) var hasValues = true
  private static let countMax = 4_096

  init(_ call: CommandCall) throws(CommandError) {
    var index = 3
    while index < call.count {
      let word = call.option(index)
      if call.rules.hasMemberOptions && word == "NOVALUES" || call.rules.followsRedis88 && word == "NOSCORES"
      {
        let command = word == "NOVALUES" ? "hscan" : "zscan"
        guard call.info.name == command else {
          throw CommandError("ERR \(word) option can only be used in \(command.uppercased())")
        }
        (hasValues, index) = (false, index + 1)
        continue
      }
      guard index + 1 < call.count else { throw .syntax }
      switch word {
      case "MATCH": pattern = GlobPattern(call[index + 1])
      case "COUNT":
        let number = try call.integer(index + 1)
        guard number > 0 else { throw .syntax }
        count = Int(min(number, Int64(Self.countMax)))
      default: throw .syntax
      }
      index += 2
    }
  }
}

/// The commands that all kinds of collections have in common.
enum CommonCollectionCommands {
  /// Returns the reply with all members of a set, or with the fields or values of a hash.
  static func list(
    _ shape: PackedStringListReply.Shape, members: Bool = true, values: Bool = false, for call: CommandCall,
    _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    var list = ReplyListBuilder(shape, mayBeFlat: call.mayReplyFlat)
    guard let record = try store.collection(shape == .set ? .set : .hash, call.key, in: call.namespace) else {
      return list.finish()
    }
    list.expect(
      items: record.count * (members && values ? 2 : 1),
      bytes: record.packed.bytes.count + record.tree.page.count)
    if !record.isPacked, !store.hasExpiredFields(record) {
      try CollectionMemberAccessor(record).lendUnpacked(&store) { member, value in
        if members { list.add(member) }
        if values { list.add(value) }
      }
      return list.finish()
    }
    guard record.isPacked, !record.packed.hasExpiries else {
      for (member, value) in try CollectionMemberAccessor(record).all(&store) {
        if members { list.add(member) }
        if values { list.add(value) }
      }
      return list.finish()
    }
    try store.meter.charge(record.packed.units(copying: record.count))
    let (count, hasValues) = (record.count, shape != .set)
    record.packed.read { rows in
      for _ in 0..<count {
        if members { rows.next().lend { list.add($0) } } else { rows.skip(1) }
        if values { rows.next().lend { list.add($0) } } else if hasValues { rows.skip(1) }
      }
    }
    return list.finish()
  }

  /// Returns the number of members in a collection.
  static func count(
    _ kind: StoredValue.Kind, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Int64 {
    Int64(try store.collection(kind, call.key, in: call.namespace)?.count ?? 0)
  }

  /// Returns a page of members. The cursor is the position of the next member in a fixed order, so the scan
  /// misses no member, whatever is added or removed in the meantime.
  static func scanMembers(
    _ kind: StoredValue.Kind, _ call: CommandCall, _ store: inout Keyspace
  ) throws(CommandError) -> Reply {
    try store.meter.charge(GlobPattern.work(toRead: call.arguments))
    guard let cursor = ScanCommand.scanCursor(call[2]) else { throw CommandError("ERR invalid cursor") }
    guard let collection = try store.collection(kind, call.key, in: call.namespace) else {
      return .array([.bulk("0"), .array([])])
    }
    let options = try MemberScanOptions(call)
    let (found, next) = try CollectionMemberAccessor(collection).page(
      from: cursor, count: options.count, &store)
    // Only the store's own meter may reject a command, because later commands are then sent again.
    let limit = store.meter.replyLimit
    var (items, bytes) = (ReplyListBuilder(.array, mayBeFlat: call.mayReplyFlat), 0)
    items.expect(items: 2 * found.count, bytes: 16 * found.count)
    func add(_ item: Bytes) throws(CommandError) {
      bytes += Reply.overheadBytes + item.count
      try limit.check(bytes)
      items.add(item)
    }
    for (member, value) in found {
      if let pattern = options.pattern, try !pattern.matches(member, charging: &store.meter) { continue }
      if kind == .sortedSet { try store.meter.charge(score: StoredSortedSet.score(value)) }
      try add(member)
      if options.hasValues, kind != .set { try add(scanned(value, of: collection, by: call.rules)) }
    }
    return .array([.bulk("\(next)"), items.finish()])
  }

  /// Returns the text of a value in a scan. Redis 7.4 shortens the scores only in a small set.
  private static func scanned(_ value: Bytes, of collection: StoredCollection, by rules: Rules) -> Bytes {
    guard collection.kind == .sortedSet else { return value }
    let score = StoredSortedSet.score(value)
    return collection.isLarge && !collection.isPacked
      ? ScoreText.long(score) : ScoreText.bytes(score, by: rules)
  }

  // MARK: - Random members

  /// Answers HRANDFIELD, SRANDMEMBER, and ZRANDMEMBER with one member, or with as many as the optional count.
  /// If the count is negative, members may repeat.
  ///
  /// - Parameter detail: Returns the additional information about a member, given its value; nil if there is
  ///   none.
  static func randomMembers(
    _ kind: StoredValue.Kind, _ call: CommandCall, _ store: inout Keyspace, _ detail: (Bytes) -> Reply?
  ) throws(CommandError) -> Reply {
    let wanted = call.count > 2 ? try call.integer(2) : nil
    if let wanted, abs(Int64.min / 2 + 1) < wanted.magnitude { throw outOfRange }
    guard let collection = try store.collection(kind, call.key, in: call.namespace) else {
      return wanted == nil ? .null : .array([])
    }
    guard let wanted else {
      return try CollectionMemberAccessor(collection).chosen(1, walk: call.context.walk, &store).first.map {
        .bulk($0.field)
      } ?? .null
    }
    let mayRepeat = wanted < 0
    let chosen = try CollectionMemberAccessor(collection).chosen(
      Int(wanted.magnitude), mayRepeat: mayRepeat, walk: call.context.walk, &store)
    if kind == .sortedSet, call.count > 3 {
      // The score is formatted again each time that a member repeats.
      try store.meter.charge(max(chosen.count - collection.count, 0) * WorkMeter.visitUnits)
    }
    var items = SizeLimitedReplyList(store.meter)
    var pairs: [Reply.Pair] = []
    for (field, value) in chosen {
      try items.append(.bulk(field))
      guard let extra = detail(value) else { continue }
      // Values count towards the size of the answer too.
      try items.append(extra)
      pairs.append(.init(.bulk(field), extra))
    }
    return pairs.isEmpty ? .array(items.items) : .pairs(pairs)
  }

  private static var outOfRange: CommandError { CommandError("ERR value is out of range") }
}
