import RaftCore
import RaftStore

import struct RaftSystem.ByteFiller

/// The scripts that clients can call by digest.
enum StoredScripts {
  private static var table: StoredTable { .scripts }

  /// The maximum number of stored scripts. Beyond this limit or the one in bytes, all scripts are removed,
  /// and clients resend the ones that they need. Counter-example to keeping all of them: an application
  /// inserts values into its scripts, so that each call is a new script.
  private static var scriptsMax: Int { 500 }
  private static var scriptBytesMax: Int { 4 << 20 }

  /// Returns the text of a script, or nil if it's unknown. The digest's letters may have either case.
  static func text(named digest: ArraySlice<UInt8>, _ store: borrowing Keyspace) -> Bytes? {
    guard digest.count == 40 else { return nil }
    let key = Bytes(upTo: StoredTable.prefixBytes + digest.count) { key in
      table.writePrefix(to: &key)
      for digit in digest { key.append(digit &- 0x41 < 6 ? digit + 0x20 : digit) }
    }
    return store.backend.get(key)
  }

  /// Returns enough of a script for its ``ScriptHeader``, or nil if it's unknown.
  static func head(named digest: Bytes, _ store: borrowing Keyspace) -> Bytes? {
    var head: Bytes?
    store.backend.lend(scriptKey(digest), upTo: ScriptHeader.bytesMax) { text, _ in
      head = ScriptHeader.isPresent(in: text) ? text.array : []
    }
    return head
  }

  static func contains(_ digest: Bytes, _ store: borrowing Keyspace) -> Bool {
    store.backend.size(of: scriptKey(digest)) != nil
  }

  /// Stores a script, so that any node can run it by its digest.
  static func keep(
    _ text: Bytes, named digest: Bytes, isStored: Bool = false, _ store: inout Keyspace
  ) throws(CommandError) {
    try store.meter.charge(WorkMeter.lookupUnits)
    guard !isStored, !contains(digest, store) else { return }
    try store.meter.charge(WorkMeter.changeUnits + Self.scriptsMax * WorkMeter.visitUnits + text.count)
    var (count, bytes) = (0, text.count)
    store.backend.scan(from: table.prefix, to: table.end, upTo: 0) { _, value in
      (count, bytes) = (count + 1, bytes + value.total)
      return true
    }
    if count >= Self.scriptsMax || bytes > Self.scriptBytesMax { removeAll(&store) }
    store.backend.put(text, for: scriptKey(digest).array)
  }

  static func removeAll(_ store: inout Keyspace) { store.backend.delete(from: table.prefix, to: table.end) }

  /// Whether a pair of a snapshot is a script stored under its own digest.
  static func isReadable(_ key: Bytes, _ value: Bytes) -> Bool {
    key == scriptKey(CompiledScripts.digest(of: value)).array
  }

  /// Returns the stored key for a digest in lowercase.
  private static func scriptKey(_ digest: Bytes) -> InlineBytes {
    InlineBytes(upTo: StoredTable.prefixBytes + digest.count) { key in
      table.writePrefix(to: &key)
      key.append(digest)
    }
  }
}
