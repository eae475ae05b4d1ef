import RaftCore
import RaftServer

extension KeyValueMachine {
  /// Writes all pairs in key order. Each pair is true, the key, and the value. False marks the end.
  public func snapshot(into writer: inout SnapshotWriter) {
    defer { writer.write(false) }
    keyspace.backend.scan(from: [], to: nil) { key, value in
      writer.write(true)
      writer.write(key)
      writer.write(value)
      return true
    }
  }

  /// Replaces the data with the pairs of a snapshot, after checking each of them.
  ///
  /// - Throws: `MalformedBytes` if a pair is unreadable, or could not have been written by commands.
  public mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    var pairs = RestoredPairs()
    while try reader.read(Bool.self) {
      let key = try reader.read(Bytes.self)
      let value = try reader.read(Bytes.self)
      try pairs.take(key, value, into: &keyspace.backend)
      keyspace.count(restored: key, value)
    }
    pairs.end(in: &keyspace.backend)
    keyspace.time = keyspace.storedTime
    users = UserTable(in: keyspace.backend)
    keyspace.backend.keep(keyspace.counts, at: keyspace.time)
  }
}

/// Adds the pairs of a snapshot to a store. It trusts only the values, the time, and the users, and derives
/// the expiry times and key counts from the values.
///
/// Counter-example: a checksum doesn't prove who made a file. A snapshot that claims 2^63 - 1 keys would
/// crash the node at the next key. One that lists an expiry for a missing key would make every later command
/// look for that key in vain.
private struct RestoredPairs {
  private var last: Bytes?
  private var namespace: Bytes?
  private var count = 0
  private var userBytes = 0

  mutating func take(
    _ key: Bytes, _ value: Bytes, into backend: inout NodeBackend
  ) throws(MalformedBytes) {
    guard last.map({ $0.lexicographicallyPrecedes(key) }) ?? true else {
      throw MalformedBytes("the keys of the state are not in order", offset: 0)
    }
    last = key
    if let namespace = KeyLayout.split(key)?.namespace {
      guard StoredValue.isReadable(value) else {
        throw MalformedBytes("the value of a key of \(key.count) bytes is damaged", offset: 0)
      }
      if namespace != self.namespace {
        end(in: &backend)
        self.namespace = namespace
      }
      count += 1
      if let expiry = StoredValue.Header(value)?.expiry {
        backend.put([], for: KeyLayout.expiryKey(at: expiry, of: key))
      }
    } else if KeyLayout.isDerived(key) {
      return
    } else if KeyLayout.isUser(key, value), userBytes + value.count <= UserTable.bytesMax {
      userBytes += value.count
    } else if key.starts(with: KeyLayout.scripts.lower), KeyLayout.isScript(key, value) {
      // Clients still call the script by its digest, which must match its text.
    } else if key.count > 5,
      key.starts(with: KeyLayout.libraries.lower) || key.starts(with: KeyLayout.functions.lower)
    {
      // The content isn't checked here, because a library is parsed again each time it runs.
    } else if KeyLayout.isReadableMember(key) || KeyLayout.splitGarbageKey(key) != nil {
      // No content makes a command trap. Whether the records fit together isn't checked, so a forged
      // backup can make replicas disagree.
    } else if key == KeyLayout.collectionCountKey, value.count == 8, value.littleEndian(at: 0) < 1 << 62 {
      // New collections get higher numbers.
    } else if KeyLayout.isBackups(key, value) {
      // The cluster restored from the snapshot keeps the schedule.
    } else {
      guard key == KeyLayout.timeKey, value.count == 8, value.littleEndian(at: 0) <= KeyLayout.latestTime
      else {
        throw MalformedBytes("the state has a record that this version does not know", offset: 0)
      }
    }
    backend.put(value, for: key)
  }

  /// Stores the key count of the last namespace.
  mutating func end(in backend: inout NodeBackend) {
    guard let namespace, count > 0 else { return }
    var bytes: Bytes = []
    bytes.append(littleEndian: UInt64(count))
    backend.put(bytes, for: KeyLayout.countKey(namespace: namespace))
    count = 0
  }
}

extension StoredValue {
  /// Whether every command can read these stored bytes as a value.
  static func isReadable(_ bytes: Bytes) -> Bool {
    guard let header = Header(bytes) else { return false }
    switch header.kind {
    case .string: return true
    case .json: return JSONParser.accepts(Bytes(bytes[header.length...]))
    case .bloomFilter: return BloomFilter(bytes, from: header.length) != nil
    case .hash, .set, .sortedSet, .list, .stream:
      return StoredCollection.isReadable(bytes, from: header.length, header.kind)
    }
  }
}
