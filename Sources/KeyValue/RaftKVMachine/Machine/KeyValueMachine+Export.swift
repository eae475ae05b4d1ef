import RaftCore

extension KeyValueMachine {
  /// The size after which a page takes no more new keys, and the one after which it takes no more changes.
  private static var exportedBytes: (new: Int, all: Int) { (4 << 20, 16 << 20) }

  /// Answers an ``ExportQuery``, on a frozen view.
  @inline(never)
  mutating func answer(export: ExportQuery) -> Reply {
    guard !keyspace.reading.isBrief else {
      keyspace.reading.hasMetLongValue = true
      return .null
    }
    do throws(PermissionDenial) {
      if let permissions = readContext.userPermissions { try export.check(permissions) }
    } catch {
      return .error(error.text)
    }
    if let error = keyspace.claims.refusal(of: export.namespace) { return .error(error.text) }
    do throws(CommandError) { return try page(of: export) } catch { return .error(error.text) }
  }

  private mutating func page(of export: ExportQuery) throws(CommandError) -> Reply {
    var cursor = export.cursor ?? ExportQuery.Cursor()
    guard let changes = export.cursor == nil ? [] : changesForExport, cursor.sparePages > 0 else {
      return .null
    }
    let stale = Self.latest(of: changes, below: cursor.next)
    let libraries = try code(of: export.namespace)
    var page = ExportPage()
    if let lower = cursor.next, !cursor.catchesUp {
      cursor.next = addKeys(from: lower, of: export.namespace, to: &page)
      cursor.sparePages = min(cursor.sparePages, .max - 2) + 2
    } else {
      cursor.sparePages -= 1
    }
    var missed: HistoryPosition?
    for change in stale {
      guard page.entries.isEmpty || keyspace.meter.answeredBytes < Self.exportedBytes.all,
        add(ExportPage.Entry(name: change.name, isChange: true), of: export.namespace, to: &page)
      else {
        missed = change.position
        break
      }
    }
    cursor.position = missed ?? HistoryPosition(index: keyspace.revision + 1)
    cursor.catchesUp = missed != nil && !cursor.catchesUp
    let isLast = cursor.next == nil && missed == nil
    if isLast { page.libraries = libraries }
    // The page is encoded, and then becomes text.
    let bytes = keyspace.meter.answeredBytes
    if bytes >= WorkMeter.drawBytes { try keyspace.meter.makeRoom(for: 3 * bytes, valueBytes: bytes) }
    return .array([.bulk(page.encoded()), isLast ? .null : .bulk(cursor.encoded())])
  }

  /// Returns the last change of each key that earlier pages have reached, oldest first.
  private static func latest(of changes: [ChangedKey], below end: Bytes?) -> [ChangedKey] {
    var seen = Set<Bytes>()
    let newestFirst = changes.sorted {
      ($0.position.index, $0.position.seen) > ($1.position.index, $1.position.seen)
    }
    return newestFirst.filter { change in
      (end.map { change.name.lexicographicallyPrecedes($0) } ?? true) && seen.insert(change.name).inserted
    }.reversed()
  }

  /// Adds keys until they have taken half of the budget, which leaves the rest to the changes. Returns the next key.
  private mutating func addKeys(from lower: Bytes, of namespace: Bytes, to page: inout ExportPage) -> Bytes? {
    let bytesMax = min(Self.exportedBytes.new, keyspace.meter.limits.answerBytes / 2)
    let limit = max(min(keyspace.meter.unitsLeft / (8 * WorkMeter.lookupUnits), 10_000), 1)
    var reading = keyspace.reading
    let names = KeyPage.read(
      PageQuery(
        namespace: namespace, from: lower, to: nil, limit: limit, bytesMax: 1 << 20, hasValues: false),
      from: keyspace, noting: &reading)
    keyspace.meter.spend(names.items.count * WorkMeter.visitUnits, holding: 0)
    for item in names.items {
      let hasRoom = keyspace.meter.answeredBytes < bytesMax && keyspace.meter.units < keyspace.meter.unitsLeft
      guard hasRoom || page.entries.isEmpty,
        add(ExportPage.Entry(name: item.key, isChange: false), of: namespace, to: &page)
      else { return item.key }
    }
    return names.next
  }

  /// Adds a key with its value, or with the reason why no page can have that. Returns false if it needs another page.
  private mutating func add(_ key: ExportPage.Entry, of namespace: Bytes, to page: inout ExportPage) -> Bool {
    var entry = key
    let words = [Bytes("DUMP".utf8), key.name]
    try? keyspace.meter.admit(.bulk(entry.name))
    if let head = savedHead(of: entry.name, in: namespace) {
      let reply = replyForExport(to: words, in: namespace)
      if case .bulk(let dump) = reply { (entry.dump, entry.expiry) = (dump, head.expiry ?? 0) }
      if case .error(let text) = reply { entry.refusal = CommandError(text).message }
    } else {
      try? keyspace.meter.charge(WorkMeter.lookupUnits)
      // `SCAN` names only the keys that exist, so the name of a former one is only for those who may read it.
      let call = KeyValueCall(namespace: namespace, arguments: words)
      if readContext.userPermissions?.denial(of: call, &keyspace.meter) != nil {
        return !keyspace.meter.hasRefused
      }
    }
    guard page.entries.isEmpty || !keyspace.meter.hasRefused else { return false }
    page.entries.append(entry)
    return true
  }

  private mutating func code(of namespace: Bytes) throws(CommandError) -> [Bytes] {
    let reply = replyForExport(to: ["FUNCTION", "LIST", "WITHCODE"].map { Bytes($0.utf8) }, in: namespace)
    if case .error(let text) = reply { throw CommandError(text) }
    guard case .array(let libraries) = reply else { return [] }
    return libraries.compactMap { library -> Bytes? in
      guard case .map(let fields) = library, case .bulk(let code)? = fields.last?.value else { return nil }
      return code
    }
  }

  private mutating func replyForExport(to words: [Bytes], in namespace: Bytes) -> Reply {
    let call = KeyValueCall(namespace: namespace, arguments: words)
    if let denial = readContext.userPermissions?.denial(of: call, &keyspace.meter) {
      return .error(denial.text)
    }
    return CommandInterpreter.execute(call.arguments, namespace: namespace, in: readContext, on: &keyspace)
  }
}
