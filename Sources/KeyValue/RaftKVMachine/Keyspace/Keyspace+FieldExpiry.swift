import RaftCore

// The expiry of the fields of hashes. The record of a hash has the earliest one, and ``ExpiryIndex`` lists the key
// under that time. So whatever moves, copies or restores the record also takes care of its fields.
//
// Like an expired key, an expired field is treated as absent until it's reclaimed. Only the count includes it.

extension Keyspace {
  /// The latest expiry of a field, as in Redis.
  static var fieldExpiryMax: UInt64 { 1 << 46 - 1 }

  /// Returns the expiry of a field, even if it has passed; nil if there is none.
  mutating func expiry(ofField field: ArraySlice<UInt8>, in hash: StoredCollection) throws(CommandError)
    -> UInt64?
  {
    guard hash.fieldExpiry != nil else { return nil }
    if hash.isPacked { return try hash.packed.find(field, &meter).flatMap(hash.packed.expiry) }
    return try member(hash.stored(.fieldExpiries, field)).flatMap(Self.expiry(in:))
  }

  /// Whether a hash has fields that have expired and are not reclaimed yet.
  func hasExpiredFields(_ hash: StoredCollection) -> Bool { hash.fieldExpiry.map { $0 <= time } ?? false }

  mutating func isExpired(field: ArraySlice<UInt8>, in hash: StoredCollection) throws(CommandError) -> Bool {
    guard hasExpiredFields(hash) else { return false }
    return try expiry(ofField: field, in: hash).map { $0 <= time } ?? false
  }

  /// Returns members of a collection without those that have expired.
  mutating func unexpired<Member>(_ members: [Member], of hash: StoredCollection, field: (Member) -> Bytes)
    throws(CommandError) -> [Member]
  {
    guard hasExpiredFields(hash) else { return members }
    var kept: [Member] = []
    for member in members where try !isExpired(field: field(member)[...], in: hash) { kept.append(member) }
    return kept
  }

  /// Sets or removes the expiry of a field, and returns the former one. The earliest expiry in `hash` may then be
  /// too early, until ``updateFieldExpiry(of:)``.
  ///
  /// - Parameter keepsOrder: Whether a packed field stays in its place.
  @discardableResult
  mutating func setExpiry(
    _ expiry: UInt64?, ofField field: ArraySlice<UInt8>, in hash: inout StoredCollection,
    keepsOrder: Bool = false
  )
    throws(CommandError) -> UInt64?
  {
    let former = try self.expiry(ofField: field, in: hash)
    guard expiry != former else { return former }
    if hash.isPacked {
      if !hash.packed.hasExpiries { try meter.charge(hash.packed.units(copying: hash.count)) }
      hash.packed.allowExpiries()
      guard let row = try hash.packed.find(field, &meter) else { return nil }
      hash.packed.set(.integer(Int64(expiry ?? 0)), column: 2, inRowAt: row)
      try meter.charge(hash.packed.passUnits)
      if !keepsOrder { hash.packed.sortByExpiry(rowAt: row) }
      if let expiry { hash.fieldExpiry = min(expiry, hash.fieldExpiry ?? .max) }
      return former
    }
    if let former { try removeMember(hash.stored(.expiringFields, Self.bytes(of: former) + field)) }
    guard let expiry else {
      try removeMember(hash.stored(.fieldExpiries, field))
      return former
    }
    try assignID(to: &hash)
    try setMember(hash.stored(.fieldExpiries, field), to: Self.bytes(of: expiry))
    try setMember(hash.stored(.expiringFields, Self.bytes(of: expiry) + field), to: BorrowedBytes.empty)
    hash.fieldExpiry = min(expiry, hash.fieldExpiry ?? .max)
    return former
  }

  /// Finds the earliest expiry of the fields again.
  mutating func updateFieldExpiry(of hash: inout StoredCollection) throws(CommandError) {
    guard let bound = hash.fieldExpiry else { return }
    if hash.isPacked {
      try meter.charge(2 * hash.packed.passUnits)
      hash.fieldExpiry = hash.packed.expiries.map(\.time).min()
      return
    }
    var earliest: UInt64?
    try visit(.expiringFields, of: hash, from: Self.bytes(of: bound)) { rest, _ in
      earliest = Self.expiry(in: Bytes(rest.prefix(8)))
      return false
    }
    hash.fieldExpiry = earliest
  }

  /// Removes up to `limit` expired fields of a key, but at least one. Like all reclaiming, it has no charge.
  mutating func reclaimFields(of key: Bytes, in namespace: Bytes, limit: Int) {
    let (meter, command) = (exchange(&meter, with: .unlimited), exchange(&command, with: "hexpired"))
    defer { (self.meter, self.command) = (meter, command) }
    do throws(CommandError) {
      guard var hash = try collection(.hash, key, in: namespace) else { return }
      if hash.isPacked {
        let expired = hash.packed.expiries.filter { [time] in $0.time <= time }
        // Counter-example to heeding the limit: 500 fields expire together, and their record is rewritten 500 times.
        for (row, _) in expired.reversed() { hash.packed.removeRows(at: row) }
      } else {
        try removeExpiredRecords(of: &hash, limit: limit)
      }
      try updateFieldExpiry(of: &hash)
      try save(hash)
      commit()
    } catch {
      rollBack()
    }
  }

  private mutating func removeExpiredRecords(of hash: inout StoredCollection, limit: Int) throws(CommandError)
  {
    var (places, left) = ([Bytes](), limit)
    let (lower, upper) = (Self.bytes(of: hash.fieldExpiry ?? 0), Self.bytes(of: time &+ 1))
    try visit(.expiringFields, of: hash, from: lower, to: upper) { rest, _ in
      places.append(Bytes(rest))
      left -= 1 + rest.count / 1_024
      return left > 0
    }
    left = limit
    for place in places where left > 0 {
      let field = place.dropFirst(8)
      try removeMember(hash.stored(.expiringFields, place))
      try removeMember(hash.stored(.fieldExpiries, field))
      let valueBytes = try CollectionMemberMap.remove(field, from: &hash, &self)
      // A long value counts as many fields.
      left -= 1 + (valueBytes ?? 0) / 4_096
    }
  }

  private static func bytes(of expiry: UInt64) -> Bytes {
    var bytes: Bytes = []
    bytes.append(bigEndian: expiry)
    return bytes
  }

  /// A snapshot from an untrusted source can have any bytes in place of a time.
  private static func expiry(in bytes: Bytes) -> UInt64? {
    bytes.count == 8 && (1...fieldExpiryMax).contains(bytes.bigEndian(at: 0)) ? bytes.bigEndian(at: 0) : nil
  }
}
