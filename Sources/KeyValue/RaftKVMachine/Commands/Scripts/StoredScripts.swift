import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The scripts that clients can call by digest, in one ``CodeScope``. The owners of a namespace have their own, with the same limits.
/// Those also have to fit into the namespace's ``ScriptRoom``.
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

  /// Stores a script that is about to run, so that any node can run it by its digest. One that exceeds the ``ScriptRoom`` runs
  /// without being stored.
  func keep(
    _ text: Bytes, named digest: Bytes, isStored: Bool = false, _ store: inout Keyspace
  ) throws(CommandError) {
    try store.meter.charge(WorkMeter.lookupUnits)
    guard !isStored, !isReady(digest, store) else { return }
    if store.rules.followsRedis74 {
      try store.meter.charge(2 * WorkMeter.changeUnits + text.count)
      if !hasTicket(digest, store) {
        let room = self.room(in: store)
        guard size(ofText: text.count) <= room?.bytes ?? .max else { return }
        try beginTurn(adding: text.count, within: room?.cachedBytes, &store)
        if let room { self.count(newText: text.count, in: room, &store) }
      }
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
  private func beginTurn(adding newBytes: Int, within cachedBytes: Int?, _ store: inout Keyspace)
    throws(CommandError)
  {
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
    let (keyBytes, formerSize) = (size(ofText: 0), cachedBytes == nil ? 0 : size(in: store))
    var freed = 0
    while resting.count >= scriptsMax || bytes > scriptBytesMax
      || bytes + (resting.count + 1) * keyBytes > cachedBytes ?? .max,
      let oldest = resting.indices.min(by: { resting[$0].turn < resting[$1].turn })
    {
      let evicted = resting.remove(at: oldest)
      try store.meter.charge(WorkMeter.changeUnits + evicted.bytes)
      store.backend.delete(evicted.key)
      bytes -= evicted.bytes
      freed += keyBytes + evicted.bytes
    }
    if cachedBytes != nil { set(size: max(formerSize - freed, 0), &store) }
  }

  /// Stores a script that no EVAL evicts.
  func load(_ text: Bytes, named digest: Bytes, _ store: inout Keyspace) throws(CommandError) {
    guard store.rules.followsRedis74 else { return try keep(text, named: digest, &store) }
    try store.meter.charge(2 * WorkMeter.lookupUnits)
    let isNew = !hasTicket(digest, store)
    if isNew, isReady(digest, store) { return }
    try store.meter.charge(3 * WorkMeter.changeUnits + text.count)
    let room = self.room(in: store)
    if !isNew {
      store.backend.delete(tickets + digest)
    } else if let room {
      guard self.size(ofText: text.count) <= room.bytes else { throw room.refusal }
      self.count(newText: text.count, in: room, &store)
    }
    let (former, size) = (store.backend.get(totalsKey) ?? Bytes(repeating: 0, count: 16), UInt64(text.count))
    var (count, bytes): (UInt64, UInt64) = (former.number(at: 0) &+ 1, former.number(at: 8) &+ size)
    if count > loadedMax || bytes > loadedBytesMax {
      try store.meter.charge(WorkMeter.clearUnits)
      removeAll(&store)
      (count, bytes) = (1, size)
      if room != nil { set(size: self.size(ofText: text.count), &store) }
    }
    store.backend.put([count, bytes].flatMap { InlineBytes(littleEndian: $0).array }, for: totalsKey)
    store.backend.put(text, for: scriptKey(digest).array)
  }

  func removeAll(_ store: inout Keyspace) {
    store.backend.delete(from: scope.prefix(of: .scripts), to: scope.end(of: .scripts))
    if let namespace = scope.namespace { store.namespaces.set(scriptBytes: 0, of: namespace) }
  }

  // MARK: - Counting

  /// Returns the room of a namespace's scripts; nil if these scripts aren't counted.
  private func room(in store: borrowing Keyspace) -> ScriptRoom? {
    guard let namespace = scope.namespace, store.rules.countsScripts else { return nil }
    return ScriptRoom(of: namespace, usedBytes: size(in: store), in: store)
  }

  /// Returns the size that a script counts as, whether or not it's at rest.
  private func size(ofText bytes: Int) -> Int { scope.prefix(of: .scripts).count + 40 + bytes }

  /// Returns the size of a namespace's scripts. Those from before feature level 12 are read, which their limits bound.
  private func size(in store: borrowing Keyspace) -> Int {
    guard let namespace = scope.namespace else { return 0 }
    if store.backend.size(of: scope.scriptSizeKey) != nil {
      return CodeScope.scriptBytes(of: namespace, in: store.backend)
    }
    var bytes = 0
    store.backend.scan(from: scope.prefix(of: .scripts), to: scope.end(of: .scripts), upTo: 0) { key, value in
      if !key.starts(with: tickets) {
        if key != totalsKey { bytes += size(ofText: value.total) }
      } else if value.total >= turnBytes {
        bytes += size(ofText: value.total - turnBytes)
      }
      return true
    }
    return bytes
  }

  private func set(size: Int, _ store: inout Keyspace) {
    guard let namespace = scope.namespace else { return }
    store.backend.put(number: UInt64(size), for: scope.scriptSizeKey)
    store.namespaces.set(scriptBytes: size, of: namespace)
  }

  /// Counts a script that is about to be stored. If it doesn't fit beside the others, those are removed, and clients resend the
  /// ones that they need.
  private func count(newText bytes: Int, in room: ScriptRoom, _ store: inout Keyspace) {
    var total = size(in: store) + size(ofText: bytes)
    if total > room.bytes {
      removeAll(&store)
      total = size(ofText: bytes)
    }
    set(size: total, &store)
  }

  // MARK: - Checking

  /// Whether a pair of a snapshot is well-formed, and any script in it is stored under its own digest.
  func isReadable(_ key: Bytes, _ value: Bytes) -> Bool {
    if key == totalsKey { return value.count == 16 }
    if key == scope.scriptSizeKey { return value.count == 8 }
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
