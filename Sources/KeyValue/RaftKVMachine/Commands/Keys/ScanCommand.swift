import RaftCore

import struct RaftSystem.ByteBuffer

/// The options of SCAN after the cursor.
struct ScanOptions {
  private(set) var pattern: GlobPattern?
  private(set) var count = 10
  /// The maximum number of keys to request at once. A reply may have a few more.
  private static let countMax = 4_096
  private(set) var typeName: String?

  init(_ call: CommandCall) throws(CommandError) {
    var index = 2
    while index < call.count {
      guard index + 1 < call.count else { throw .syntax }
      switch call.option(index) {
      case "MATCH": pattern = GlobPattern(call[index + 1])
      case "TYPE": typeName = call.option(index + 1)
      case "COUNT":
        count = Int(try call.integer(index + 1))
        guard count > 0 else { throw .syntax }
        count = min(count, Self.countMax)
      default: throw .syntax
      }
      index += 2
    }
  }

  func allows(
    _ key: BorrowedBytes, _ kind: StoredValue.Kind, charging meter: inout WorkMeter
  ) throws(CommandError) -> Bool {
    if let typeName, typeName != kind.typeName.uppercased() { return false }
    return try pattern?.matches(borrowed: key, charging: &meter) ?? true
  }
}

/// SCAN, which lists the keys of a namespace in pages.
enum ScanCommand {
  static func scan(_ call: CommandCall, _ store: inout Keyspace) throws(CommandError) -> Reply {
    try store.meter.charge(GlobPattern.work(toRead: call.arguments))
    guard let number = scanCursor(call[1]) else { throw CommandError("ERR invalid cursor") }
    let options = try ScanOptions(call)
    guard store.rules.scansAlongPaths else {
      let page = try LegacyScanCursor(number: number).page(options, in: call.namespace, &store)
      return reply(page.next?.number ?? 0, Words(page.keys), to: call)
    }
    let landmarks = ScanKeyRange(namespace: call.namespace, prefix: options.pattern?.prefix ?? [])
    let lower = try ScanCursor(number: number).place(among: landmarks, call.context.bookmarks, &store)
    // A page must end at a key that a cursor can describe. If there is none nearby, the page is longer.
    var visitedMax = 2 * options.count
    while true {
      let before = store.meter.units
      let page = try page(from: lower, options, visiting: visitedMax, landmarks, &store)
      guard let next = page.next else { return reply(0, page.keys, to: call) }
      if let cursor = try ScanCursor(to: next.key, among: landmarks, &store) {
        return reply(cursor.number, page.keys, upTo: next.position, to: call)
      }
      let fitsLongerPage = 5 * (store.meter.units - before) < min(store.meter.unitsLeft, WorkMeter.unitsMax)
      if !fitsLongerPage, let cursor = call.context.bookmarks?.cursor(to: next.key, among: landmarks) {
        return reply(cursor.number, page.keys, upTo: next.position, to: call)
      }
      visitedMax *= 4
    }
  }

  private static func reply(_ cursor: UInt64, _ keys: Words, upTo count: Int = .max, to call: CommandCall)
    -> Reply
  {
    var list = ReplyListBuilder(.array, mayBeFlat: call.mayReplyFlat)
    list.expect(items: keys.count, bytes: keys.bytes.count)
    for index in 0..<min(count, keys.count) { keys.withWord(index) { list.add(BorrowedBytes($0)) } }
    return .array([.bulk(String(cursor)), list.finish()])
  }

  /// Parses an unsigned number with an optional sign. A negative number wraps around, as in Redis.
  static func scanCursor(_ text: Bytes) -> UInt64? {
    var digits = text[...]
    let isNegative = digits.first == UInt8(ascii: "-")
    if isNegative || digits.first == UInt8(ascii: "+") {
      digits.removeFirst()
      guard !digits.isEmpty else { return nil }
    }
    var number: UInt64 = 0
    for byte in digits {
      guard let digit = NumberText.digit(byte) else { return nil }
      let (shifted, overflow) = number.multipliedReportingOverflow(by: 10)
      let (sum, overflowed) = shifted.addingReportingOverflow(UInt64(digit))
      guard !overflow, !overflowed else { return nil }
      number = sum
    }
    return isNegative ? 0 &- number : number
  }

  /// Returns the matching keys from `lower` on, and the best start for the next page. Among the keys after
  /// the requested number, that is the one with the shortest common prefix with its predecessor. The start is
  /// nil if no keys are left.
  private static func page(
    from lower: Bytes, _ options: ScanOptions, visiting visitedMax: Int, _ landmarks: ScanKeyRange,
    _ store: inout Keyspace
  ) throws(CommandError) -> (keys: Words, next: (key: Bytes, position: Int)?) {
    var (found, count) = (ByteBuffer(), 0)
    var next: (key: Bytes, position: Int, common: Int)?
    var (visited, last) = (0, Bytes())
    try store.scanKeys(
      namespace: landmarks.namespace, from: lower, to: landmarks.prefix.afterAllWithPrefix
    ) { key, header, meter throws(CommandError) in
      if visited >= options.count {
        let common = key.commonPrefixLength(with: last)
        if common < next?.common ?? .max { next = (key.array, count, common) }
      }
      visited += 1
      if visited >= options.count { key.copy(to: &last) }
      guard visited <= visitedMax else { return false }
      guard try options.allows(key, header.kind, charging: &meter) else { return true }
      found.append(upTo: 4 + key.count) {
        $0.append(littleEndian: UInt32(key.count))
        $0.append(string: key)
      }
      count += 1
      return true
    }
    let keys = Words(found.take()[...], count: count)
    guard visited > visitedMax, let next else { return (keys, nil) }
    return (keys, (next.key, next.position))
  }
}
