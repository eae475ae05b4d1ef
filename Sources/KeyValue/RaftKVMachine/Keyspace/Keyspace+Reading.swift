import RaftCore
import RaftStore

extension Keyspace {
  /// The most that is read of a record before the meter knows its size. A longer one is read again after the charge.
  /// Otherwise, a command would allocate 64 MiB twice before it draws from the memory budget, or learns that it is too long.
  static var eagerBytesMax: Int { WorkMeter.drawBytes }

  /// Returns the value of `key`, or nil if it's absent or has expired.
  mutating func value(namespace: Bytes, key: some ByteString) throws(CommandError) -> StoredValue? {
    try value(namespace: namespace, key: key, upTo: .max)?.value
  }

  /// Returns the value of `key` with the first `length` bytes of its payload, and the size of the whole
  /// payload.
  mutating func value(
    namespace: Bytes, key: some ByteString, upTo length: Int
  ) throws(CommandError) -> (value: StoredValue, count: Int)? {
    var payload: Bytes = []
    guard let (header, count) = try find(namespace, key, upTo: length, { payload = $1.array }) else {
      return nil
    }
    return (
      StoredValue(kind: header.kind, payload: payload, expiry: header.expiry, version: header.version), count
    )
  }

  mutating func contains(namespace: Bytes, key: some ByteString) throws(CommandError) -> Bool {
    try header(namespace: namespace, key: key) != nil
  }

  /// Returns the header of a value, which has its kind, version, and expiry.
  mutating func header(namespace: Bytes, key: some ByteString) throws(CommandError) -> StoredValue.Header? {
    try measure(namespace: namespace, key: key)?.header
  }

  /// Returns the revision of the last change to a watched key, or 0 if the key is absent.
  mutating func version(of key: WatchedKey) throws(CommandError) -> UInt64 {
    try header(namespace: key.namespace, key: key.key)?.version ?? 0
  }

  /// Returns the header of a value, and the size of its payload.
  mutating func measure(
    namespace: Bytes, key: some ByteString
  ) throws(CommandError) -> (header: StoredValue.Header, count: Int)? {
    try find(namespace, key, upTo: 0) { _, _ in }
  }

  /// Returns the stored form of a value, which avoids copying a long payload. Of a paged value, it has only the head.
  mutating func record(
    namespace: Bytes, key: some ByteString
  ) throws(CommandError) -> (header: StoredValue.Header, bytes: Bytes)? {
    try meter.charge(WorkMeter.lookupUnits + key.count)
    let stored = KeyLayout.storedKey(namespace: namespace, key: key.array)
    guard let start = backend.part(0..<Self.eagerBytesMax, of: stored) else { return nil }
    let header = live(start.bytes)
    if let header { reading.note(header, of: start.bytes) }
    try noteReading(start.total, of: start.total, namespace, key, isLive: header != nil)
    guard let header else { return nil }
    return (header, start.total > Self.eagerBytesMax ? backend.get(stored) ?? start.bytes : start.bytes)
  }

  /// Returns the bytes in `range` of a value's payload, which follows `header`.
  mutating func payload(
    _ range: Range<Int>, behind header: StoredValue.Header, namespace: Bytes, key: some ByteString
  ) throws(CommandError) -> Bytes {
    if header.isPaged {
      let paged = try paged(key, in: namespace)
      // A single page is read like the record that it would have been.
      return try read(range, of: paged, in: namespace, isKept: !paged.hasSinglePage || !rules.boundsPageCosts)
    }
    try meter.charge(copying: WorkMeter.lookupUnits + key.count + range.count)
    let place = range.lowerBound + header.length..<range.upperBound + header.length
    return backend.part(place, of: KeyLayout.storedKey(namespace: namespace, key: key.array))?.bytes ?? []
  }

  /// Lends the same bytes for the same charge. The start of a single page needs no copy.
  mutating func lendPayload(
    _ range: Range<Int>, behind header: StoredValue.Header, namespace: Bytes, key: some ByteString,
    to body: (BorrowedBytes) -> Void
  ) throws(CommandError) {
    if header.isPaged, range.lowerBound == 0, case let paged = try paged(key, in: namespace),
      paged.hasSinglePage
    {
      return try lend(paged, in: namespace, upTo: range.count, isKept: !rules.boundsPageCosts, body)
    }
    try payload(range, behind: header, namespace: namespace, key: key).lend(body)
  }

  /// Lends the header of a value and the first `length` bytes of its payload to `read`, unless the key is absent.
  ///
  /// - Returns: The header, and the size of the whole payload.
  mutating func find(
    _ namespace: Bytes, _ key: some ByteString, upTo length: Int,
    _ read: (StoredValue.Header, BorrowedBytes) -> Void
  ) throws(CommandError) -> (header: StoredValue.Header, count: Int)? {
    try meter.charge(WorkMeter.lookupUnits + key.count)
    let headBytes = StoredValue.headRange.count
    // A closure that used `self` would get a copy of the whole keyspace.
    let time = time
    var reading = reading
    var (size, live): (Int?, StoredValue.Header?) = (nil, nil)
    seek(namespace, key, upTo: min(length, Self.eagerBytesMax) &+ headBytes) { record, total in
      size = total
      guard let header = StoredValue.Header(borrowed: record), !header.isExpired(at: time) else { return }
      live = header
      reading.note(header, of: record)
      guard !header.isPaged, record.count <= Self.eagerBytesMax else { return }
      read(header, record.part(from: header.length, upTo: length))
    }
    if reading.hasSeenOverdue { self.reading = reading }
    guard let size else { return nil }
    let wanted = min(size &- headBytes, length) &+ headBytes
    try noteReading(wanted, of: size, namespace, key, isLive: live != nil)
    guard let live else { return nil }
    guard live.isPaged || wanted > Self.eagerBytesMax else { return (live, size &- live.length) }
    return (live, try lendLong(key.array, in: namespace, behind: live, size: size, upTo: length, read))
  }

  /// Lends the first `length` bytes of a payload that is paged, or too long to read before its charge. Returns its size.
  @inline(never)
  private mutating func lendLong(
    _ key: Bytes, in namespace: Bytes, behind header: StoredValue.Header, size: Int, upTo length: Int,
    _ read: (StoredValue.Header, BorrowedBytes) -> Void
  ) throws(CommandError) -> Int {
    guard header.isPaged else {
      seek(namespace, key, upTo: header.length + min(length, size)) { record, _ in
        read(header, record.part(from: header.length, upTo: length))
      }
      return size - header.length
    }
    let paged = try paged(key, in: namespace)
    try lend(paged, in: namespace, upTo: length) { read(header, $0) }
    return paged.count
  }

  /// Lends the first `length` bytes of a key's record and its whole size, even if the key has expired.
  @inline(never)
  mutating func seek(
    _ namespace: Bytes, _ key: some ByteString, upTo length: Int, _ body: (BorrowedBytes, Int) -> Void
  ) {
    KeyLayout.lend(key, in: namespace) { backend.seek($0, upTo: length, body) }
  }

  /// Notes the use of a key, and charges for the first bytes of its record.
  @inline(__always)
  private mutating func noteReading(
    _ bytes: Int, of total: Int, _ namespace: Bytes, _ key: some ByteString, isLive: Bool
  ) throws(CommandError) {
    touched.note(key, in: namespace)
    if total >= LargeValueReadBudget.longBytes {
      try meter.note(loaded: total, at: KeyLayout.storedKey(namespace: namespace, key: key.array))
    }
    // An expired value is loaded too. The charge for the lookup covers a short one.
    guard isLive else { return try meter.charge(bytes - WorkMeter.lookupUnits) }
    try meter.charge(bytes)
    try meter.gather(bytes)
  }
}
