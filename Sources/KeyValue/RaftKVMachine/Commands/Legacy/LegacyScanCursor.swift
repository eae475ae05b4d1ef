import RaftCore

/// The cursor of SCAN in entries of version 0.2.
///
/// Its upper 48 bits are the first six bytes of the next key. If too many keys share these bytes, they are
/// returned in slices by their hashes, and the lower 16 bits are the next slice.
struct LegacyScanCursor {
  typealias Page = (keys: [Bytes], next: LegacyScanCursor?)

  private static let sliceCount = 1 << 16

  private let start: UInt64
  private let slice: Int

  init(number: UInt64) { (start, slice) = (number >> 16, Int(number & 0xFFFF)) }

  private init(start: UInt64, slice: Int = 0) { (self.start, self.slice) = (start, slice) }

  var number: UInt64 { start << 16 | UInt64(slice) }

  /// Returns the keys from this cursor on. A page only ends where the first six bytes change.
  func page(_ options: ScanOptions, in namespace: Bytes, _ store: inout Keyspace) throws(CommandError) -> Page
  {
    var (group, keys) = (self, [Bytes]())
    var (visited, before) = (0, (visited: 0, keys: 0))
    var (isLarge, next) = (false, LegacyScanCursor?.none)
    try store.scanKeys(
      namespace: namespace, from: lowestKey(options), to: options.pattern?.prefix.afterAllWithPrefix
    ) { key, header, meter throws(CommandError) in
      if Self.start(of: key) != group.start {
        group = LegacyScanCursor(start: Self.start(of: key))
        before = (visited, keys.count)
        guard visited < options.count else {
          next = group
          return false
        }
      }
      guard Self.slice(of: key) >= group.slice else { return true }
      visited += 1
      if try options.allows(key, header.kind, charging: &meter) { keys.append(key.array) }
      isLarge = visited - before.visited > 4 * options.count
      return !isLarge
    }
    guard isLarge else { return (keys, next) }
    guard before.visited == 0 else { return (Array(keys.prefix(before.keys)), group) }
    return try group.slices(options, in: namespace, &store)
  }

  /// Returns the next slices of the keys with this start.
  private func slices(
    _ options: ScanOptions, in namespace: Bytes, _ store: inout Keyspace
  ) throws(CommandError) -> Page {
    let following: LegacyScanCursor? = start + 1 < 1 << 48 ? LegacyScanCursor(start: start + 1) : nil
    let ends: [Bytes?] = [following?.lowestKey, options.pattern?.prefix.afterAllWithPrefix]
    let upper = ends.compactMap { $0 }.min { $0.lexicographicallyPrecedes($1) }
    var (end, total) = (Self.sliceCount, 0)
    var found: [(slice: Int, key: Bytes?)] = []
    try store.scanKeys(namespace: namespace, from: lowestKey(options), to: upper) {
      key, header, meter throws(CommandError) in
      total += 1
      let own = Self.slice(of: key)
      guard (slice..<end).contains(own) else { return true }
      let isAllowed = try options.allows(key, header.kind, charging: &meter)
      found.append((own, isAllowed ? key.array : nil))
      if found.count / 2 > max(options.count, total / 64), end - slice > 1 {
        end = slice + (end - slice) / 2
        found.removeAll { $0.slice >= end }
      }
      return true
    }
    return (
      found.compactMap(\.key), end < Self.sliceCount ? LegacyScanCursor(start: start, slice: end) : following
    )
  }

  private static func start(of key: BorrowedBytes) -> UInt64 {
    var start: UInt64 = 0
    for index in 0..<6 { start = start << 8 | (index < key.count ? UInt64(key[index]) : 0) }
    return start
  }

  private static func slice(of key: BorrowedBytes) -> Int { Int(ByteHash.hash(key.array, seed: 0) >> 48) }

  private var lowestKey: Bytes {
    var key: Bytes = []
    key.append(bigEndian: start << 16)
    while key.last == 0 { key.removeLast() }
    return key
  }

  private func lowestKey(_ options: ScanOptions) -> Bytes {
    let prefix = options.pattern?.prefix ?? []
    return lowestKey.lexicographicallyPrecedes(prefix) ? prefix : lowestKey
  }
}
