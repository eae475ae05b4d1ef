import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The record of a key that holds a hash, set, sorted set, list, or stream.
///
/// A small collection has its members in this record, as ``PackedSmallCollection``.
///
/// Any other has the root of a tree there, which holds its ``mainSection``. The largest hashes and sets have a ``BucketTable``
/// instead, and large sorted sets have both. Other sections have a record for each item, and so do older collections.
///
/// The keys of all those records contain the number of the collection. So removing or renaming it changes only the record of
/// its key. The records of removed collections are deleted gradually.
struct StoredCollection: Hashable, Sendable {
  let namespace: Bytes
  let key: ArraySlice<UInt8>
  let kind: StoredValue.Kind
  /// The unique number of the collection, which is never reused; 0 while it needs no other records.
  var id: UInt64
  /// The number of members. Packed members and trees count themselves, so setting it has no effect on them.
  var count: Int {
    get { isPacked ? packed.count : tree.count + recordCount }
    set { if !hasTree { recordCount = newValue } }
  }
  /// The number of items in the ``mainSection`` outside the tree. While a collection is being converted, they follow the tree's entries.
  var recordCount = 0
  var tree = TreeRoot()
  var hasTree = false
  /// Whether the members of a sorted set have no records with their scores, because its root is its only leaf.
  var lacksScoreRecords = false
  var buckets = BucketTable()
  var hasBuckets = false
  var staleScores: StaleScores?
  /// Whether members outside the tree may have records of their own.
  var mayHaveLooseMembers: Bool { !hasBuckets || buckets.looseCount > 0 }
  /// The members, if the collection ``isPacked``.
  var packed = PackedSmallCollection()
  var isPacked: Bool { packed.isInUse }
  /// The position of a list's first element.
  var first: Int64 = 0
  /// The number of additions to the last block since it was counted. Lists have no blocks, so the record stores it
  /// in place of ``first``.
  var appendedCount: Int {
    get { Int(first) }
    set { first = Int64(newValue) }
  }
  /// The earliest expiry of a hash's fields; nil if none expires. The record stores it in place of ``first``.
  var fieldExpiry: UInt64? {
    @inline(__always) get { isPacked ? packed.fieldExpiry : kind == .hash && first > 0 ? UInt64(first) : nil }
    set { if isPacked { packed.fieldExpiry = newValue } else { first = Int64(clamping: newValue ?? 0) } }
  }
  /// Whether the collection has ever exceeded the size that Redis stores in a compact format. It is then
  /// never packed.
  var isLarge = false
  /// Whether all members so far have been integers.
  var isOfIntegers = true
  /// Whether blocks count the members. See ``LegacyRankIndex``.
  var hasBlocks = false
  var expiry: UInt64?
  /// Whether the running command has created the collection.
  var isNew = false
  /// The additional state of a stream. See ``StreamState``.
  var details: Bytes = []

  /// The length of the prefix in a member's stored key, before the part passed to ``stored(_:_:)``.
  var restOffset: Int { KeyLayout.startBytes(in: namespace) + 9 }

  init(_ kind: StoredValue.Kind, id: UInt64, namespace: Bytes, key: some ByteString) {
    (self.kind, self.id, self.namespace, self.key) = (kind, id, namespace, key.slice)
  }

  /// Returns a collection without members that takes the place of this one.
  func emptied(id: UInt64) -> StoredCollection {
    var empty = StoredCollection(kind, id: id, namespace: namespace, key: key)
    (empty.expiry, empty.isNew) = (expiry, isNew)
    return empty
  }

  /// Gives an empty collection a tree.
  mutating func beginTree() { (hasTree, lacksScoreRecords) = (true, kind == .sortedSet) }

  /// The section with one item for each member.
  var mainSection: RecordKind { kind == .sortedSet || kind == .stream ? .order : .members }

  func treeHolds(_ section: RecordKind) -> Bool {
    hasTree && (section == mainSection || section == .members && lacksScoreRecords)
  }

  /// Whether the items of a section may be in pages, so that a scan of its records would miss some.
  func pagesHold(_ section: RecordKind) -> Bool {
    treeHolds(section) || section == .members && (buckets.count > 0 || staleScores != nil)
  }

  /// Whether its whole ``mainSection`` is in a tree that may be appended to and pruned by pages.
  func changesByPages(by rules: Rules) -> Bool { hasTree && recordCount == 0 && rules.worksByPages }

  /// Whether the ``LayoutMigrationCursor`` must stop at it.
  func needsConversion(by rules: Rules) -> Bool { needsTree || rules.worksByPages && needsBuckets }

  /// Whether it has records that belong in a tree. Those of a large hash or set don't.
  var needsTree: Bool {
    guard !isPacked else { return false }
    return kind == .hash || kind == .set
      ? !hasTree && !hasBuckets && count <= 2_048 : !hasTree || recordCount > 0
  }

  /// Whether it may have records that belong in buckets.
  var needsBuckets: Bool {
    guard !isPacked, kind != .list, kind != .stream, !treeHolds(.members) else { return false }
    return !hasBuckets || buckets.unconvertedPlace != 0
  }

  /// The members outside the tree, as a collection from before feature level 9.
  var recordPart: StoredCollection {
    get {
      var part = self
      (part.tree, part.hasTree) = (TreeRoot(), false)
      return part
    }
    set { (recordCount, first, hasBlocks) = (newValue.recordCount, newValue.first, newValue.hasBlocks) }
  }

  /// Returns those of some ranks that lie beyond the tree, as ranks of the ``recordPart``; nil if there are none.
  func recordRanks(in ranks: Range<Int>) -> Range<Int>? {
    let (lower, upper) = (max(ranks.lowerBound - tree.count, 0), ranks.upperBound - tree.count)
    return lower < upper && recordCount > 0 ? lower..<upper : nil
  }

  // MARK: - Record

  /// Returns the length of the payload. It has the number, the count, and the first position (8 bytes each,
  /// little-endian), the flags, and the state of a stream. A ``BucketTable``, ``StaleScores`` and a ``TreeRoot`` may follow.
  private static func payloadBytes(of kind: StoredValue.Kind) -> Int { kind == .stream ? payloadBytes : 25 }
  /// The maximum length of a payload without members or a root.
  static let payloadBytes = 25 + detailsBytes

  /// The length of a stream's ``details``.
  static let detailsBytes = 42
  /// The maximum number and count in a snapshot, so that adding to them doesn't overflow.
  private static let numberMax: UInt64 = 1 << 62

  /// Reads the value of a key, or returns nil if it isn't a collection.
  init?(_ value: StoredValue, namespace: Bytes, key: some ByteString) {
    guard value.kind.isCollection else { return nil }
    self.init(value.kind, id: 0, namespace: namespace, key: key)
    guard value.payload.lend({ read($0, expiry: value.expiry) }) else { return nil }
  }

  /// Fills a new collection from a payload. Returns false if that is invalid.
  mutating func read(_ bytes: BorrowedBytes, expiry: UInt64?) -> Bool {
    var spare: Bytes?
    return read(bytes, expiry: expiry, spare: &spare)
  }

  /// Does the same, and copies a root into a spare array if there is one.
  mutating func read(_ bytes: BorrowedBytes, expiry: UInt64?, spare: inout Bytes?) -> Bool {
    self.expiry = expiry
    if let members = PackedSmallCollection(kind, bytes) {
      packed = members
      return true
    }
    guard Self.isReadable(bytes, kind) else { return false }
    id = bytes.littleEndian(at: 0)
    recordCount = Int(bytes.littleEndian(at: 8))
    first = Int64(bitPattern: bytes.littleEndian(at: 16))
    let flags = bytes[24]
    (isLarge, isOfIntegers, hasBlocks) = (flags & 1 != 0, flags & 2 != 0, flags & 4 != 0)
    if kind == .stream { details = bytes.part(from: Self.fixedBytes, upTo: Self.detailsBytes).array }
    hasBuckets = flags & 32 != 0
    if hasBuckets { buckets.read(bytes.part(from: Self.fixedBytes)) }
    if flags & 64 != 0 {
      staleScores = StaleScores(bytes.part(from: Self.fixedBytes + BucketTable.fieldBytes))
    }
    guard Self.hasTree(bytes) else { return true }
    let hasSpare = spare != nil
    tree.page = spare.take() ?? []
    tree.read(bytes.part(from: Self.payloadBytes(of: kind) + tableBytes))
    if hasSpare { spare = tree.page }
    (hasTree, lacksScoreRecords) = (true, flags & 16 != 0)
    recordCount -= tree.count
    return true
  }

  /// Whether a payload that isn't packed has the root of a tree.
  static func hasTree(_ payload: BorrowedBytes) -> Bool { payload.count > 24 && payload[24] & 8 != 0 }

  /// The size of the payload of a collection that isn't packed, without the details of a stream.
  static var fixedBytes: Int { 25 }

  var payload: InlineBytes { InlineBytes(upTo: payloadSize) { writePayload(to: &$0) } }

  private var tableBytes: Int {
    (hasBuckets ? BucketTable.fieldBytes : 0) + (staleScores == nil ? 0 : StaleScores.fieldBytes)
  }

  var payloadSize: Int {
    Self.fixedBytes + details.count + tableBytes
      + (hasTree ? TreeRoot.fieldBytes + tree.page.count : 0)
  }

  func writePayload(to payload: inout ByteArrayBuilder) {
    var flags: UInt8 = (isLarge ? 1 : 0) | (isOfIntegers ? 2 : 0) | (hasBlocks ? 4 : 0)
    if hasTree { flags |= lacksScoreRecords ? 24 : 8 }
    if hasBuckets { flags |= staleScores == nil ? 32 : 96 }
    payload.append(littleEndian: id)
    // A damaged snapshot can have uncounted members, and removing them makes the count negative.
    payload.append(littleEndian: UInt64(tree.count + max(recordCount, 0)))
    payload.append(littleEndian: first)
    payload.append(flags)
    if !details.isEmpty { payload.append(details) }
    if hasBuckets { buckets.write(to: &payload) }
    staleScores?.write(to: &payload)
    if hasTree { tree.write(to: &payload) }
  }

  /// Whether the bytes from `start` on are a valid payload of a collection. The payload in a snapshot can come from an
  /// untrusted source.
  static func isReadable(_ bytes: Bytes, from start: Int, _ kind: StoredValue.Kind) -> Bool {
    bytes.lend {
      PackedSmallCollection(kind, $0.part(from: start))?.isReadable ?? isReadable($0.part(from: start), kind)
    }
  }

  private static func isReadable(_ bytes: BorrowedBytes, _ kind: StoredValue.Kind) -> Bool {
    guard bytes.count >= fixedBytes else { return false }
    var (fixed, flags) = (payloadBytes(of: kind), bytes[24])
    if flags & 32 != 0 {
      guard kind == .sortedSet ? flags & 16 == 0 : (kind == .hash || kind == .set) && !hasTree(bytes),
        BucketTable.isReadable(bytes.part(from: fixed))
      else { return false }
      (fixed, flags) = (fixed + BucketTable.fieldBytes, flags - 32)
      if flags & 64 != 0 {
        guard hasTree(bytes), StaleScores(bytes.part(from: fixed)) != nil else { return false }
        (fixed, flags) = (fixed + StaleScores.fieldBytes, flags - 64)
      }
    }
    if hasTree(bytes) {
      guard flags < (kind == .sortedSet ? 32 : 16),
        TreeRoot.isReadable(bytes.part(from: fixed), total: bytes.littleEndian(at: 8))
      else { return false }
    } else {
      guard bytes.count == fixed, flags < 8 else { return false }
    }
    let first = Int64(bitPattern: bytes.littleEndian(at: 16))
    return bytes.littleEndian(at: 0) < numberMax && bytes.littleEndian(at: 8) < numberMax / 2
      && abs(first / 2) < Int64(numberMax / 4)
  }

  // MARK: - Member keys

  /// The groups of records that a collection has.
  enum RecordKind: UInt8, CaseIterable {
    /// The members themselves, ordered by a hash and then by their bytes. Elements of a list are ordered by
    /// position.
    case members = 1
    /// The members of a sorted set, or the entries of a stream, in order.
    case order = 2
    /// The number of members in each block of that order.
    case blocks = 3
    /// The groups that read a stream, by name.
    case groups = 4
    /// The consumers of these groups.
    case consumers = 5
    /// The entries that consumers have received but not acknowledged.
    case pending = 6
    /// The expiry of each field of a hash that has one (8 bytes, big-endian), by field.
    case fieldExpiries = 7
    /// The same fields, each after its expiry. The values are empty.
    case expiringFields = 8
    /// The pages and overflow records of the tree, and the buckets, by number (6 bytes, big-endian).
    case pages = 9
  }

  /// The sections that may have records. Looking into a section has a charge, which must stay the same for the
  /// collections that older versions know.
  var sections: [RecordKind] {
    RecordKind.allCases.filter {
      $0 == .pages ? hasTree : fieldExpiry != nil || $0 != .fieldExpiries && $0 != .expiringFields
    }
  }

  /// The same without the pages, and without the sections that are surely empty.
  var sectionsWithRecords: [RecordKind] {
    sections.filter {
      switch $0 {
      case .members: kind != .stream && mayHaveLooseMembers && (!treeHolds(.members) || recordCount > 0)
      case .order, .blocks: mainSection == .order && (!hasTree || recordCount > 0 || hasBlocks)
      case .groups, .consumers, .pending: kind == .stream
      case .fieldExpiries, .expiringFields: true
      case .pages: false
      }
    }
  }

  /// Returns the prefix of the members' keys for a collection.
  static func prefix(of id: UInt64, in namespace: Bytes) -> Bytes {
    Bytes(upTo: KeyLayout.startBytes(in: namespace) + 8) { writePrefix(of: id, in: namespace, to: &$0) }
  }

  private static func writePrefix(of id: UInt64, in namespace: Bytes, to key: inout ByteArrayBuilder) {
    KeyLayout.writeStart(in: .members, namespace, to: &key)
    key.append(bigEndian: id)
  }

  /// Whether a key of ``StoredTable/members`` from an untrusted source has all of its parts.
  static func isReadable(member stored: Bytes) -> Bool {
    guard let rest = KeyLayout.splitNamespace(stored)?.rest, rest.count > 8 else { return false }
    return RecordKind(rawValue: rest[rest.startIndex + 8]) != nil
  }

  /// Returns a stored key in a section. `fill` writes the part after the section, which has at most `size` bytes.
  @inline(__always)
  func stored(_ section: RecordKind, upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void) -> InlineBytes
  {
    InlineBytes(upTo: KeyLayout.startBytesMax(in: namespace) + 9 + size) { [id, namespace] key in
      Self.writePrefix(of: id, in: namespace, to: &key)
      key.append(section.rawValue)
      fill(&key)
    }
  }

  /// Returns the start of the stored keys in a section.
  func stored(_ section: RecordKind) -> InlineBytes { stored(section, BorrowedBytes.empty) }

  /// Returns the stored key for an item in a section.
  func stored(_ section: RecordKind, _ rest: some ByteString) -> InlineBytes {
    stored(section, upTo: rest.count) { $0.append(string: rest) }
  }

  /// Returns the stored key of a member that is looked up by its bytes. The key starts with a hash, so that
  /// clients can't control the order of the members. A random place then leads to a random member, and a
  /// number is enough to describe the position of a scan.
  func stored(member: some ByteString) -> InlineBytes {
    stored(.members, upTo: Self.hashBytes + member.count) { Self.write(member: member, to: &$0) }
  }

  /// Lends the same key, which needs no allocation for a member of ordinary length.
  @inline(__always)
  func withStored<Value>(member: some ByteString, _ body: (BorrowedBytes) throws(CommandError) -> Value)
    throws(CommandError) -> Value
  {
    try BorrowedBytes.borrow(
      upTo: KeyLayout.startBytesMax(in: namespace) + 9 + Self.hashBytes + member.count,
      { [id, namespace] key in
        Self.writePrefix(of: id, in: namespace, to: &key)
        key.append(RecordKind.members.rawValue)
        Self.write(member: member, to: &key)
      }, to: body)
  }

  /// Returns the key of such a member within its section.
  static func key(ofMember member: some ByteString) -> InlineBytes {
    InlineBytes(upTo: hashBytes + member.count) { write(member: member, to: &$0) }
  }

  /// Lends the same key.
  @inline(__always)
  static func withKey<Value>(
    ofMember member: some ByteString, _ body: (BorrowedBytes) throws(CommandError) -> Value
  )
    throws(CommandError) -> Value
  {
    try BorrowedBytes.borrow(upTo: hashBytes + member.count, { write(member: member, to: &$0) }, to: body)
  }

  private static func write(member: some ByteString, to key: inout ByteArrayBuilder) {
    key.append(bigEndian: member.lend { place(of: $0) }, length: hashBytes)
    key.append(string: member)
  }

  /// Lends the stored key of a page or an overflow record.
  @inline(__always)
  func lendStored(page number: UInt64, to body: (BorrowedBytes) -> Void) {
    BorrowedBytes.lend(
      upTo: KeyLayout.startBytesMax(in: namespace) + 9 + LeafEntry.numberBytes,
      { [id, namespace] key in
        Self.writePrefix(of: id, in: namespace, to: &key)
        key.append(RecordKind.pages.rawValue)
        key.append(bigEndian: number, length: LeafEntry.numberBytes)
      }, to: body)
  }

  func stored(page number: UInt64) -> Bytes {
    var key: Bytes = []
    lendStored(page: number) { key = $0.array }
    return key
  }

  /// The length of the hash in a member's stored key, in bytes.
  static let hashBytes = 6
  /// The end of all hash places.
  static let placesEnd: UInt64 = 1 << 48

  /// Returns the place of a member in the order of scans, which is never 0. Copies of a collection have the
  /// same order.
  static func place(of member: BorrowedBytes) -> UInt64 {
    max(1, ByteHash.hash(borrowed: member, seed: 0) >> 16)
  }

  /// Returns the place with which the key of a member starts. Zeros complete a shorter key.
  static func place(atStartOf key: BorrowedBytes) -> UInt64 {
    guard key.count < 8 else { return key.littleEndian(at: 0).byteSwapped >> 16 }
    return (0..<hashBytes).reduce(0) { $0 << 8 | UInt64($1 < key.count ? key[$1] : 0) }
  }

  static func bytes(ofPlace place: UInt64) -> Bytes {
    Bytes(upTo: hashBytes) { $0.append(bigEndian: place, length: hashBytes) }
  }

  /// Returns the stored key of a list element.
  func stored(position: Int64) -> InlineBytes {
    stored(.members, upTo: 8) { $0.append(bigEndian: UInt64(bitPattern: position) ^ 1 << 63) }
  }
}

extension StoredValue.Kind {
  /// Whether the value has members.
  package var isCollection: Bool {
    switch self {
    case .hash, .set, .sortedSet, .list, .stream: true
    case .string, .json, .bloomFilter: false
    }
  }

  /// Whether string commands can read the value.
  var isString: Bool { self == .string || self == .json }
}
