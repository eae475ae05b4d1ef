import RaftCore
import RaftStore

// MARK: - Counting

extension Keyspace {
  /// Returns the number of keys in `namespace`, including expired ones that are not removed yet.
  ///
  /// - Complexity: O(log n).
  package func count(namespace: Bytes) -> Int {
    guard let bytes = backend.get(KeyLayout.countKey(namespace: namespace)), bytes.count == 8 else {
      return 0
    }
    return Int(truncatingIfNeeded: bytes.littleEndian(at: 0))
  }

  /// The namespaces that have keys, in the order of their bytes.
  package var namespaces: [Bytes] { namespaces(limit: .max) }

  func namespaces(limit: Int) -> [Bytes] {
    var found: [Bytes] = []
    let range = KeyLayout.counts
    backend.scan(from: range.lower, to: range.upper) { key, _ in
      found.append(KeyLayout.splitCountKey(key))
      return found.count < limit
    }
    return found
  }

  mutating func add(_ change: Int, to namespace: Bytes) {
    let key = KeyLayout.countKey(namespace: namespace)
    let count = count(namespace: namespace) + change
    guard count > 0 else {
      backend.delete(key)
      return
    }
    var bytes: Bytes = []
    bytes.append(littleEndian: UInt64(count))
    backend.put(bytes, for: key)
  }
}

// MARK: - Expiring

extension Keyspace {
  /// The earliest expiry of any key, even if it has already passed.
  ///
  /// - Complexity: O(log n); O(1) if no key is known to expire.
  package var nextExpiry: UInt64? {
    guard nothingExpiresBefore < .max else { return nil }
    var earliest: UInt64?
    let range = KeyLayout.expiries
    backend.scan(from: range.lower, to: range.upper) { key, _ in
      earliest = KeyLayout.splitExpiryKey(key)?.expiry
      return false
    }
    return earliest
  }

  /// Removes expired keys, starting with the earliest expiry.
  ///
  /// - Returns: The number of entries removed from the expiry table, at most `limit`.
  @discardableResult
  package mutating func reclaimExpired(limit: Int) -> Int {
    guard limit > 0, time >= nothingExpiresBefore else { return 0 }
    var expired: [(expiry: UInt64, stored: Bytes)] = []
    var next = UInt64.max
    let range = KeyLayout.expiries
    backend.scan(from: range.lower, to: range.upper) { key, _ in
      guard let (expiry, stored) = KeyLayout.splitExpiryKey(key) else { return false }
      guard expiry <= time, expired.count < limit else {
        next = expiry
        return false
      }
      expired.append((expiry, stored))
      return true
    }
    nothingExpiresBefore = next
    for (expiry, stored) in expired {
      let found = backend.part(Self.glance, of: stored).flatMap { StoredValue.Header($0.bytes) }
      if found?.expiry == expiry, let (namespace, key) = KeyLayout.split(stored) {
        erase(namespace, key)
      } else {
        // The key is absent, or has a different expiry.
        backend.delete(KeyLayout.expiryKey(at: expiry, of: stored))
      }
    }
    return expired.count
  }
}

// MARK: - Clearing

extension Keyspace {
  /// The maximum number of keys that are removed one by one when a namespace is cleared.
  static var removedSingly: Int { 1_000 }

  /// Removes all keys of `namespace`.
  ///
  /// - Complexity: O(log n) if no other namespace has keys; otherwise, at most O(keys of the namespace).
  mutating func empty(_ namespace: Bytes) {
    let count = count(namespace: namespace)
    if count > Self.removedSingly, namespaces(limit: 2).count == 1 { return emptyAll(noting: namespace) }
    let range = KeyLayout.range(of: namespace)
    if count > Self.removedSingly {
      removeExpiries(in: range, keys: count)
      backend.delete(from: range.lower, to: range.upper)
      counts.clear(namespace, keys: count, bytes: nil)
    } else {
      var (keys, bytes) = ([Bytes](), 0)
      backend.scan(from: range.lower, to: range.upper, upTo: Self.glance.count) { stored, value in
        keys.append(stored)
        bytes += stored.count + value.total
        if let expiry = StoredValue.Header(value.bytes)?.expiry {
          keys.append(KeyLayout.expiryKey(at: expiry, of: stored))
        }
        return true
      }
      for key in keys { backend.delete(key) }
      counts.clear(namespace, keys: count, bytes: bytes)
    }
    discardAllMembers(in: namespace)
    backend.delete(KeyLayout.countKey(namespace: namespace))
    note(.cleared, namespace, [])
  }

  /// Removes the expiry times of the `count` keys of a namespace, whose stored keys are in `range`. It scans
  /// either the expiry table or the keys, whichever is shorter.
  private mutating func removeExpiries(in range: (lower: Bytes, upper: Bytes), keys count: Int) {
    var (keys, visited) = ([Bytes](), 0)
    let all = KeyLayout.expiries
    backend.scan(from: all.lower, to: all.upper) { key, _ in
      visited += 1
      if let stored = KeyLayout.splitExpiryKey(key)?.stored, stored.starts(with: range.lower) {
        keys.append(key)
      }
      return visited <= count
    }
    if visited > count {
      keys = []
      backend.scan(from: range.lower, to: range.upper, upTo: Self.glance.count) { stored, value in
        if let expiry = StoredValue.Header(value.bytes)?.expiry {
          keys.append(KeyLayout.expiryKey(at: expiry, of: stored))
        }
        return true
      }
    }
    for key in keys { backend.delete(key) }
  }

  /// Removes all keys of all namespaces.
  mutating func emptyAll(noting namespace: Bytes? = nil) {
    for range in [KeyLayout.userTables, KeyLayout.collectionTables] {
      backend.delete(from: range.lower, to: range.upper)
    }
    counts.clear()
    note(.cleared, namespace, [])
  }
}

// MARK: - Scanning

extension Keyspace {
  /// Visits the unexpired keys of `namespace` in the order of their bytes, until `visit` returns false. It
  /// starts at `lower`, and ends before `upper` unless that is nil.
  mutating func scanKeys(
    namespace: Bytes, from lower: Bytes = [], to upper: Bytes? = nil,
    _ visit: (Bytes, StoredValue.Header, inout WorkMeter) throws(CommandError) -> Bool
  ) throws(CommandError) {
    if let upper, !lower.lexicographicallyPrecedes(upper) { return }
    try meter.charge(WorkMeter.lookupUnits)
    let range = KeyLayout.range(of: namespace)
    var (meter, failure) = (exchange(&meter, with: WorkMeter()), CommandError?.none)
    backend.scan(
      from: range.lower + lower, to: upper.map { range.lower + $0 } ?? range.upper, upTo: Self.glance.count
    ) { stored, value in
      do throws(CommandError) {
        try meter.charge(WorkMeter.visitUnits + stored.count)
        try meter.note(loaded: value.total, at: stored)
        guard let header = live(value.bytes) else { return true }
        return try visit(Bytes(stored[range.lower.count...]), header, &meter)
      } catch {
        failure = error
        return false
      }
    }
    self.meter = meter
    if let failure { throw failure }
  }
}

extension Bytes {
  /// The first byte string after all those with this prefix; nil if there is none.
  var afterAllWithPrefix: Bytes? {
    guard let last = lastIndex(where: { $0 != .max }) else { return nil }
    return Bytes(self[..<last]) + [self[last] + 1]
  }
}
