import RaftCore
import RaftRDB
import RaftStateMachine
import RaftStore

// What operators read from a machine that was rebuilt from a backup, outside of any cluster.

/// A key with its whole value.
package struct DumpedKey: Sendable {
  package let namespace: Bytes
  package let name: Bytes
  /// The argument for RESTORE.
  package let dump: Bytes
  /// The value as JSON text, if it has one and only JSON can name the namespace; otherwise empty.
  package let json: Bytes
  /// The time of day at which the key expires.
  package let expiry: UInt64?
  /// Whether ordinary commands of Redis can create the value.
  package let isDivisible: Bool
  /// Whether it is one of the ``LeasedKeys``.
  package let isLeased: Bool

  /// The fields, if the value is a hash whose fields expire. Redis can't read such a dump.
  package var expiringFields: [RDBValueItem]? { ExpiringHashDump.items(of: dump) }
}

extension DumpedKey: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    for field in [namespace, name, json] { writer.write(field) }
    writer.write(expiry ?? 0)
    writer.write(isDivisible)
    writer.write(isLeased)
    writer.writeRaw(dump)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    (namespace, name, json) = (try reader.readBytes(), try reader.readBytes(), try reader.readBytes())
    let time = try reader.readUInt64()
    (expiry, isDivisible) = (time == 0 ? nil : time, try reader.readBool())
    isLeased = try reader.readBool()
    dump = try reader.readRaw(reader.remaining)
  }
}

extension KeyValueMachine {
  /// Returns a view for reading, whose expiries and dumps have their dates as after a later clock correction.
  package func dated(by offset: LogToWallClockOffset) -> KeyValueMachine {
    var view = self
    view.keyspace.timeOffset = offset
    return view
  }

  /// Returns a key's value without its payload, and with its expiry as a time of day; nil if it is absent.
  package func savedHead(of key: Bytes, in namespace: Bytes) -> StoredValue? {
    let stored = KeyLayout.storedKey(namespace: namespace, key: key)
    return keyspace.backend.part(StoredValue.headRange, of: stored).flatMap { keyspace.live($0.bytes) }.map {
      StoredValue(
        kind: $0.kind, payload: [], expiry: $0.expiry.map(keyspace.timeOffset.date), version: $0.version)
    }
  }

  /// Returns whether a key is one of the ``LeasedKeys``.
  package func isLeased(_ key: Bytes, in namespace: Bytes) -> Bool {
    guard !LeasedKeys.isOfLock(key) else { return true }
    let stored = KeyLayout.storedKey(namespace: namespace, key: key)
    guard let (header, _) = keyspace.backend.head(of: stored), header.expiry != nil else { return false }
    return OutageProtectedRenewableKeys.contain(stored, with: header, in: keyspace.backend)
  }

  /// Returns a key with its value, whatever the users may read; nil if it is absent.
  package func savedKey(_ key: Bytes, in namespace: Bytes) throws -> DumpedKey? {
    guard let head = savedHead(of: key, in: namespace) else { return nil }
    var view = keyspace
    (view.rules, view.meter) = (keyspace.rules.forReads, .offline)
    let reply = CommandInterpreter.execute([Bytes("DUMP".utf8), key], namespace: namespace, on: &view)
    guard case .bulk(let dump) = reply else {
      if reply == .null { return nil }
      throw CommandError("\(RDBKey(key, in: 0).quoted) cannot be read: \(reply)")
    }
    var json: Bytes?
    if NumberedDatabases.namespace(named: namespace) != namespace {
      var copy = self
      if case .value(let text) = copy.answer(.get(namespace: namespace, key: key)) { json = text }
    }
    return DumpedKey(
      namespace: namespace, name: key, dump: dump, json: json ?? [], expiry: head.expiry,
      isDivisible: head.kind != .json && head.kind != .bloomFilter, isLeased: isLeased(key, in: namespace))
  }

  /// Visits the keys that haven't expired, in the order of their namespaces. No limit on work applies.
  package func visitKeys(
    in only: Bytes?, matching pattern: GlobPattern?, _ visit: (DumpedKey) throws -> Void
  )
    throws
  {
    let prefix =
      only.map { KeyLayout.storedKey(namespace: $0, key: pattern?.prefix ?? []) } ?? StoredTable.values.prefix
    var lower = prefix
    while true {
      var page: [Bytes] = []
      keyspace.backend.scan(from: lower, to: prefix.afterAllWithPrefix, upTo: 0) { stored, _ in
        page.append(stored)
        return page.count < 1_024
      }
      guard let last = page.last else { return }
      lower = last + [0]
      for stored in page {
        guard let (namespace, key) = KeyLayout.split(stored), pattern?.matches(key) ?? true else { continue }
        if let saved = try savedKey(key, in: namespace) { try visit(saved) }
      }
    }
  }
}

extension KeyValueCall {
  /// The settings that the call changes, each with its namespace unless it is the cluster's.
  package var changedSettings: [(setting: ClusterSetting, namespace: Bytes?)] {
    switch InternalOperationCall(self) {
    case .set(let changes): changes.map { ($0.setting, nil) }
    case .configure(let changes): changes.map { ($0.setting, $0.namespace) }
    default: []
    }
  }
}
