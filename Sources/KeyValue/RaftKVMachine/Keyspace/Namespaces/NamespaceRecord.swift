import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The size of a namespace's records, or a change of it. The arithmetic wraps, because a snapshot may claim any numbers.
package struct NamespaceUsage: Hashable, Sendable {
  /// The bytes of its keys and values, of their records in the ``ExpiryIndex``, and of the members of collections. Those of a
  /// removed collection count until they are reclaimed.
  package internal(set) var valueBytes = 0
  package internal(set) var indexBytes = 0
  package internal(set) var memberBytes = 0
  /// The number of keys with an expiry.
  package internal(set) var expiring = 0
  /// The bytes of its own functions and scripts. Their ``CodeScope`` stores these numbers, so the record doesn't.
  package internal(set) var functionBytes = 0
  package internal(set) var scriptBytes = 0
  /// The bytes of the versions of its keys. They count from the start, wherever the record's cursor is.
  package internal(set) var versionBytes = 0

  /// The size that the namespace's `maxmemory` limits.
  package var bytes: Int { bytesWithoutVersions &+ versionBytes }
  /// The part that can make the namespace full. Versions give way to it.
  package var bytesWithoutVersions: Int { valueBytes &+ indexBytes &+ memberBytes &+ codeBytes }
  package var codeBytes: Int { functionBytes &+ scriptBytes }
  /// The part that outlasts a flush of all keys.
  var afterFlush: Self {
    Self(functionBytes: functionBytes, scriptBytes: scriptBytes, versionBytes: versionBytes)
  }

  /// Returns the share of one key, given the size of its record and a summary of that; nothing if there is no record.
  static func of(_ stored: some ByteString, _ summary: KeyRecordMetadata?, recordBytes: Int) -> Self {
    guard let summary else { return Self() }
    return Self(
      valueBytes: stored.count &+ recordBytes,
      indexBytes: summary.due == nil ? 0 : ExpiryIndex.recordBytes(of: stored),
      expiring: summary.header?.expiry == nil ? 0 : 1)
  }

  /// Returns a size such as `512B` or `1.5MiB`, in the units in which operators set limits.
  package static func text(bytes: Int) -> String {
    guard let power = (1...5).last(where: { bytes >> (10 * $0) > 0 }) else { return "\(bytes)B" }
    let tenths = Int((Double(bytes) * 10 / Double(1 << (10 * power))).rounded())
    return "\(tenths / 10)\(tenths % 10 == 0 ? "" : ".\(tenths % 10)")\(Array("KMGTP")[power - 1])iB"
  }

  static func + (one: Self, other: Self) -> Self {
    Self(
      valueBytes: one.valueBytes &+ other.valueBytes, indexBytes: one.indexBytes &+ other.indexBytes,
      memberBytes: one.memberBytes &+ other.memberBytes, expiring: one.expiring &+ other.expiring,
      functionBytes: one.functionBytes &+ other.functionBytes,
      scriptBytes: one.scriptBytes &+ other.scriptBytes, versionBytes: one.versionBytes &+ other.versionBytes)
  }

  static func - (one: Self, other: Self) -> Self {
    Self(
      valueBytes: one.valueBytes &- other.valueBytes, indexBytes: one.indexBytes &- other.indexBytes,
      memberBytes: one.memberBytes &- other.memberBytes, expiring: one.expiring &- other.expiring,
      functionBytes: one.functionBytes &- other.functionBytes,
      scriptBytes: one.scriptBytes &- other.scriptBytes, versionBytes: one.versionBytes &- other.versionBytes)
  }
}

/// The replicated settings and size of a namespace. It needs feature level 10.
///
/// A key in ``StoredTable/namespaces`` is the unmodified namespace. The value has nine numbers (8 bytes each, little-endian):
/// the ``NamespaceSettings/inherited`` settings, with -1 for none, four fields of the ``NamespaceUsage``, and the ``lastVictim``. If it has
/// `keep-versions`, a byte 1 follows, with that setting and the size of the versions. If it has `notify-keyspace-events`, a byte 2 follows,
/// with that setting. The ``cursor`` comes last, and starts with a byte 0.
package struct NamespaceRecord: Hashable, Sendable {
  package let name: Bytes
  package internal(set) var settings = NamespaceSettings()
  /// The size of the records before the ``cursor``.
  package internal(set) var usage = NamespaceUsage()
  /// The stored key with which measuring goes on; nil once all records count. A change counts only if it lies before the
  /// cursor, because measuring will find the others.
  package private(set) var cursor: Bytes?

  /// At feature level 10, the number of the collection that was evicted last, while it may have members left; otherwise 0.
  var lastVictim: UInt64 = 0
  /// Whether the namespace has an owner. That follows from the users, and isn't stored here.
  var isOwned = false

  private static var fixedBytes: Int { 72 }
  private static var versionFieldBytes: Int { 17 }
  private static var noticeFieldBytes: Int { 9 }

  /// Creates a record whose measuring hasn't begun.
  init(_ name: Bytes) { (self.name, cursor) = (name, KeyLayout.range(of: name).lower) }

  /// Reads a pair of the table. Returns nil if it's invalid.
  init?(key: Bytes, value: Bytes) {
    guard value.count >= Self.fixedBytes else { return nil }
    name = Bytes(key.dropFirst(StoredTable.prefixBytes))
    let numbers = (0..<8).map { Int(truncatingIfNeeded: value.littleEndian(at: 8 * $0) as UInt64) }
    for (setting, number) in zip(NamespaceSettings.inherited, numbers) where number != -1 {
      guard NamespaceSettingChange(setting, of: name, to: number).isValid else { return nil }
      settings[setting] = number
    }
    guard numbers[4...].allSatisfy({ (-1 << 56...1 << 56).contains($0) }) else { return nil }
    usage = NamespaceUsage(
      valueBytes: numbers[4], indexBytes: numbers[5], memberBytes: numbers[6], expiring: numbers[7])
    lastVictim = value.littleEndian(at: 64)
    var end = Self.fixedBytes
    if value.count >= end + Self.versionFieldBytes, value[end] == 1 {
      let kept = Int(truncatingIfNeeded: value.littleEndian(at: end + 1) as UInt64)
      usage.versionBytes = Int(truncatingIfNeeded: value.littleEndian(at: end + 9) as UInt64)
      guard ClusterSetting.keepVersions.range.contains(kept),
        (-1 << 56...1 << 56).contains(usage.versionBytes)
      else {
        return nil
      }
      (settings[.keepVersions], end) = (kept, end + Self.versionFieldBytes)
    }
    if value.count >= end + Self.noticeFieldBytes, value[end] == 2 {
      let classes = Int(truncatingIfNeeded: value.littleEndian(at: end + 1) as UInt64)
      guard ClusterSetting.notices.range.contains(classes) else { return nil }
      (settings[.notices], end) = (classes, end + Self.noticeFieldBytes)
    }
    cursor = value.count > end ? Bytes(value[end...]) : nil
  }

  var key: Bytes { StoredTable.namespaces.prefix + name }

  var value: Bytes {
    Bytes(upTo: Self.fixedBytes + Self.versionFieldBytes + Self.noticeFieldBytes + (cursor?.count ?? 0)) {
      for setting in NamespaceSettings.inherited { $0.append(littleEndian: settings[setting] ?? -1) }
      $0.append(littleEndian: usage.valueBytes)
      $0.append(littleEndian: usage.indexBytes)
      $0.append(littleEndian: usage.memberBytes)
      $0.append(littleEndian: usage.expiring)
      $0.append(littleEndian: lastVictim)
      if let kept = settings[.keepVersions] {
        $0.append(1)
        $0.append(littleEndian: kept)
        $0.append(littleEndian: usage.versionBytes)
      }
      if let classes = settings[.notices] {
        $0.append(2)
        $0.append(littleEndian: classes)
      }
      if let cursor { $0.append(cursor) }
    }
  }

  package var isMeasured: Bool { cursor == nil }

  /// The bytes beyond its own limit; 0 if there are none.
  var excessBytes: Int { settings.bytesMax.map { max(usage.bytesWithoutVersions &- $0, 0) } ?? 0 }

  /// Whether versions have to go because of its limit.
  var hasExcessVersions: Bool { usage.versionBytes > 0 && usage.bytes > settings.bytesMax ?? .max }

  /// The part of its own limit that is free. It is 0 during measuring, when the rest of the data would count twice.
  var unusedBytes: Int { isMeasured ? settings.bytesMax.map { max($0 &- usage.bytes, 0) } ?? 0 : 0 }

  /// Returns the margin beyond a limit, which is a tenth, but at least 1 MiB. A new margin needs a new feature level.
  static func margin(of limit: Int) -> Int { max(limit / 10, 1 << 20) }

  /// The bytes beyond its own limit and the margin. It is negative if there is room. Scripts have a bound of their own, because a
  /// full namespace must be able to store one that deletes.
  var bytesBeyondMargin: Int {
    settings.bytesMax.map { usage.bytesWithoutVersions &- usage.scriptBytes &- $0 &- Self.margin(of: $0) }
      ?? .min
  }

  /// The bytes to evict. That is a hundredth more than the excess, so that not every write needs an eviction.
  var bytesToEvict: Int { settings.bytesMax.map { usage.bytesWithoutVersions &- ($0 - $0 / 100) } ?? 0 }

  /// Returns whether evictions can make room, given the policy of the cluster.
  package func mayEvict(inheriting policy: EvictionPolicy) -> Bool {
    let policy = settings.policy ?? policy
    // Code is never evicted. Writes would otherwise wait in vain if that alone exceeds the limit.
    guard usage.codeBytes <= settings.bytesMax ?? .max else { return false }
    return policy != .noEviction && (!policy.isVolatile || usage.expiring > 0 || !isMeasured)
  }

  /// Counts the next records, until a budget of records is used up. A long one counts as several.
  mutating func measure(in backend: NodeBackend, budget: inout Int) {
    for table in [StoredTable.values, .members] {
      let range = KeyLayout.range(of: name, in: table)
      guard let start = cursor, LexicographicMemberOrder.precedes(start, range.upper) else { continue }
      var next = range.upper
      budget -= 8
      backend.scan(
        from: LexicographicMemberOrder.precedes(start, range.lower) ? range.lower : start, to: range.upper,
        upTo: table == .values ? StoredValue.headRange.count : 0
      ) { stored, value in
        if table == .values {
          usage = usage + .of(stored, value.bytes.lend { KeyRecordMetadata($0) }, recordBytes: value.total)
        } else {
          usage.memberBytes &+= stored.count + value.total
        }
        budget -= 1 + (stored.count + value.total) / 1_024
        if budget <= 0 { next = stored + [0] }
        return budget > 0
      }
      cursor = next
      guard next == range.upper else { return }
    }
    cursor = nil
  }
}
