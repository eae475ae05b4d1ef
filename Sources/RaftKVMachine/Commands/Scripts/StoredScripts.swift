import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The scripts that clients can call by digest, in one ``CodeScope``. The owners of a namespace have their own, with the same limits.
///
/// A script that only EVAL has brought has a ticket, and is evicted when it's the least recently used one.
/// Counter-example to keeping all: an application inserts values into its scripts, so that each call is a new script.
///
/// When EVAL brings a new script, the others with tickets go to rest: each text moves into its ticket, after the
/// number of that turn. The next use moves it back. A script in steady use therefore costs one lookup and no write.
struct StoredScripts {
  private let scope: CodeScope

  init(_ scope: CodeScope) { self.scope = scope }

  /// The limits for the scripts with tickets. Without ``Rules/followsRedis74``, they hold for all scripts together.
  private var scriptsMax: Int { 500 }
  private var scriptBytesMax: Int { 4 << 20 }
  /// The limits for SCRIPT LOAD. Beyond them, all scripts are removed, and clients resend the ones that they need.
  private var loadedMax: UInt64 { 10_000 }
  private var loadedBytesMax: UInt64 { 16 << 20 }

  /// The key of the number and the size of the loaded scripts, and the prefix of tickets. No digest starts like them.
  private var totalsKey: Bytes { scope.prefix(of: .scripts) + [UInt8(ascii: "s")] }
  private var tickets: Bytes { scope.prefix(of: .scripts) + [UInt8(ascii: "t")] }
  private var turnBytes: Int { 8 }

  // MARK: - Finding

  /// Returns the text of a script, or nil if it's unknown. The digest's letters may have either case.
  func find(_ digest: ArraySlice<UInt8>, _ store: borrowing Keyspace) -> (
    text: Bytes, isResting: Bool
  )? {
    guard digest.count == 40 else { return nil }
    let prefix = scope.prefix(of: .scripts)
    let key = Bytes(upTo: prefix.count + digest.count) { key in
      key.append(prefix)
      for digit in digest { key.append(digit &- 0x41 < 6 ? digit + 0x20 : digit) }
    }
    if let text = store.backend.get(key) { return (text, false) }
    return store.backend.get(tickets + key.suffix(digest.count)).map {
      (Bytes($0.dropFirst(turnBytes)), true)
    }
  }

  /// Returns enough of a script for its ``ScriptHeader``, or nil if it's unknown or at rest.
  func head(named digest: Bytes, _ store: borrowing Keyspace) -> Bytes? {
    var head: Bytes?
    store.backend.lend(scriptKey(digest), upTo: ScriptHeader.bytesMax) { text, _ in
      head = ScriptHeader.isPresent(in: text) ? text.array : []
    }
    return head
  }

  func contains(_ digest: Bytes, _ store: borrowing Keyspace) -> Bool {
    isReady(digest, store) ? true : hasTicket(digest, store)
  }

  private func isReady(_ digest: Bytes, _ store: borrowing Keyspace) -> Bool {
    store.backend.size(of: scriptKey(digest)) != nil
  }

  private func hasTicket(_ digest: Bytes, _ store: borrowing Keyspace) -> Bool {
    store.backend.size(of: tickets + digest) != nil
  }

  // MARK: - Storing

  /// Stores a script that is about to run, so that any node can run it by its digest.
  func keep(
    _ text: Bytes, named digest: Bytes, isStored: Bool = false, _ store: inout Keyspace
  ) throws(CommandError) {
    try store.meter.charge(WorkMeter.lookupUnits)
    guard !isStored, !isReady(digest, store) else { return }
    if store.rules.followsRedis74 {
      try store.meter.charge(2 * WorkMeter.changeUnits + text.count)
      if !hasTicket(digest, store) { try beginTurn(adding: text.count, &store) }
      store.backend.put([], for: tickets + digest)
    } else {
      try store.meter.charge(WorkMeter.changeUnits + scriptsMax * WorkMeter.visitUnits + text.count)
      var (count, bytes) = (0, text.count)
      store.backend.scan(from: scope.prefix(of: .scripts), to: scope.end(of: .scripts), upTo: 0) { _, value in
        (count, bytes) = (count + 1, bytes + value.total)
        return true
      }
      if count >= scriptsMax || bytes > scriptBytesMax { removeAll(&store) }
    }
    store.backend.put(text, for: scriptKey(digest).array)
  }

  /// Puts all scripts with tickets to rest, and evicts the oldest until a new one fits.
  private func beginTurn(adding newBytes: Int, _ store: inout Keyspace) throws(CommandError) {
    try store.meter.charge(scriptsMax * WorkMeter.visitUnits)
    var (resting, used) = ([(key: Bytes, turn: UInt64, bytes: Int)](), [Bytes]())
    store.backend.scan(from: tickets, to: scope.end(of: .scripts), upTo: turnBytes) { key, value in
      if value.total < turnBytes {
        used.append(key)
      } else {
        resting.append((key, value.bytes.lend { $0.littleEndian(at: 0) }, value.total - turnBytes))
      }
      return true
    }
    let turn = (resting.map(\.turn).max() ?? 0) &+ 1
    for key in used {
      let text =
        store.backend.replace(nil, for: scope.prefix(of: .scripts) + key.dropFirst(tickets.count)) ?? []
      try store.meter.charge(2 * WorkMeter.changeUnits + text.count)
      store.backend.put(InlineBytes(littleEndian: turn).array + text, for: key)
      resting.append((key, turn, text.count))
    }
    var bytes = resting.reduce(newBytes) { $0 + $1.bytes }
    while resting.count >= scriptsMax || bytes > scriptBytesMax,
      let oldest = resting.indices.min(by: { resting[$0].turn < resting[$1].turn })
    {
      let evicted = resting.remove(at: oldest)
      try store.meter.charge(WorkMeter.changeUnits + evicted.bytes)
      store.backend.delete(evicted.key)
      bytes -= evicted.bytes
    }
  }

  /// Stores a script that no EVAL evicts.
  func load(_ text: Bytes, named digest: Bytes, _ store: inout Keyspace) throws(CommandError) {
    guard store.rules.followsRedis74 else { return try keep(text, named: digest, &store) }
    try store.meter.charge(2 * WorkMeter.lookupUnits)
    if hasTicket(digest, store) {
      store.backend.delete(tickets + digest)
    } else if isReady(digest, store) {
      return
    }
    try store.meter.charge(3 * WorkMeter.changeUnits + text.count)
    let (former, size) = (store.backend.get(totalsKey) ?? Bytes(repeating: 0, count: 16), UInt64(text.count))
    var (count, bytes): (UInt64, UInt64) = (former.number(at: 0) &+ 1, former.number(at: 8) &+ size)
    if count > loadedMax || bytes > loadedBytesMax {
      try store.meter.charge(WorkMeter.clearUnits)
      removeAll(&store)
      (count, bytes) = (1, size)
    }
    store.backend.put([count, bytes].flatMap { InlineBytes(littleEndian: $0).array }, for: totalsKey)
    store.backend.put(text, for: scriptKey(digest).array)
  }

  func removeAll(_ store: inout Keyspace) {
    store.backend.delete(from: scope.prefix(of: .scripts), to: scope.end(of: .scripts))
  }

  /// Whether a pair of a snapshot is well-formed, and any script in it is stored under its own digest.
  func isReadable(_ key: Bytes, _ value: Bytes) -> Bool {
    if key == totalsKey { return value.count == 16 }
    guard key.starts(with: tickets) else {
      return key == scriptKey(CompiledScriptCache.digest(of: value)).array
    }
    if value.isEmpty { return key.count == tickets.count + 40 }
    return value.count >= turnBytes
      && key == tickets + CompiledScriptCache.digest(of: Bytes(value[turnBytes...]))
  }

  /// Returns the stored key for a digest in lowercase.
  private func scriptKey(_ digest: Bytes) -> InlineBytes { scope.key(digest, in: .scripts) }
}
