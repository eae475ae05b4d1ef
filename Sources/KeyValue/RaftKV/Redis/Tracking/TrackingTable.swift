import RaftCore

/// The keys that a node's clients may have cached, as a value without I/O. Groups and changes go in, and
/// invalidations come out. As in Redis, a name stands for its keys in all databases.
///
/// A group's keys count from its beginning, and its client is told nothing until its end. Counter-example to counting
/// them from the reply: a long read runs on a frozen view while its key changes. Counter-example to telling at once:
/// the client drops the key, then gets the old value, and keeps it.
struct TrackingTable {
  struct Invalidation: Equatable {
    let client: UInt64
    /// The keys; nil for all.
    let keys: [Bytes]?
  }

  private struct ClientCacheState {
    var options = TrackingOptions()
    /// The permissions under which it was filled; nil for all.
    var userPermissions: UserPermissions?
    var keys: Set<Bytes> = []
    /// The changes that the client wasn't told yet. The revision is 0 if no client has made the change.
    var changes: [(key: Bytes, revision: UInt64)] = []
    /// The memory use of the keys and the changes, in bytes.
    var bytes = 0
    /// Whether the client has yet to be told to drop everything.
    var isVoid = false
    var isInGroup = false
    /// The revision of the client's latest write, if it doesn't want to be told of it.
    var ownRevision: UInt64?
  }

  /// The approximate memory for a key besides its name, in bytes.
  private static let overheadBytes = 256
  /// The number of calls and keys from which a group voids its cache, because noting them would hold up the loop.
  private static let groupWorkMax = 1 << 17

  private let bytesMax: Int
  private(set) var bytes = 0
  private var caches: [UInt64: ClientCacheState] = [:]
  private var readers: [Bytes: Set<UInt64>] = [:]
  /// The clients of each prefix, by its length.
  private var listeners: [Int: [Bytes: Set<UInt64>]] = [:]
  /// The clients that may have to be told something.
  private var due: Set<UInt64> = []

  /// - Parameter bytesMax: The memory beyond which the largest cache is voided.
  init(bytesMax: Int) { self.bytesMax = bytesMax }

  var clientCount: Int { caches.count }
  var keyCount: Int { readers.count }
  var prefixCount: Int { listeners.values.reduce(0) { $0 + $1.count } }

  // MARK: - Clients

  /// Starts, changes or ends the tracking for a client.
  mutating func set(_ options: TrackingOptions, of client: UInt64, userPermissions: UserPermissions?) {
    let former = caches[client]?.options.prefixes ?? []
    if former != options.prefixes {
      for prefix in former {
        listeners[prefix.count]?.remove(client, from: prefix)
        if listeners[prefix.count]?.isEmpty == true { listeners[prefix.count] = nil }
      }
      for prefix in options.prefixes {
        listeners[prefix.count, default: [:]][prefix, default: []].insert(client)
      }
    }
    guard options.isOn else {
      void(client)
      caches[client] = nil
      due.remove(client)
      return
    }
    caches[client, default: ClientCacheState(userPermissions: userPermissions)].options = options
    renew(userPermissions, of: client)
  }

  /// Begins a group, with the calls whose replies the client may cache.
  mutating func beginGroup(of client: UInt64, caching calls: [KeyValueCall]) {
    caches[client]?.isInGroup = true
    var workLeft = Self.groupWorkMax
    add(calls, to: client, &workLeft)
    if workLeft <= 0 { void(client) }
  }

  /// Ends a group, after its replies.
  ///
  /// - Parameter revision: That of the group, if it has only writes that the client doesn't want to be told of.
  mutating func endGroup(of client: UInt64, ignoring revision: UInt64?) {
    caches[client]?.isInGroup = false
    if let revision { caches[client]?.ownRevision = revision }
    if caches[client]?.isVoid == true || caches[client]?.changes.isEmpty == false { due.insert(client) }
  }

  private mutating func add(_ calls: some Sequence<KeyValueCall>, to client: UInt64, _ workLeft: inout Int) {
    for call in calls {
      workLeft -= 1
      guard workLeft > 0 else { return }
      if let bundle = PackedCallBatch(call) { add(bundle.calls, to: client, &workLeft) }
      guard let info = call.info?.part(for: call.arguments), info.isScript || info.flags.contains("readonly")
      else { continue }
      for position in info.keyIndices(of: call.arguments) {
        workLeft -= 1
        guard workLeft > 0, caches[client]?.isVoid == false else { return }
        let key = call.arguments[position]
        guard caches[client]?.keys.insert(key).inserted == true else { continue }
        readers[key, default: []].insert(client)
        count(key, times: 1, for: client)
        makeRoom()
      }
    }
  }

  /// Has a client drop everything.
  mutating func void(_ client: UInt64) {
    guard var cache = caches[client] else { return }
    for key in cache.keys { readers.remove(client, from: key) }
    bytes -= cache.bytes
    (cache.keys, cache.changes, cache.bytes, cache.isVoid) = ([], [], 0, true)
    caches[client] = cache
    due.insert(client)
  }

  /// Voids a cache if its permissions have changed. Otherwise, it would keep the keys whose changes are now hidden from it.
  private mutating func renew(_ userPermissions: UserPermissions?, of client: UInt64) {
    guard caches[client]?.userPermissions !== userPermissions else { return }
    caches[client]?.userPermissions = userPermissions
    void(client)
  }

  private mutating func count(_ key: Bytes, times: Int, for client: UInt64) {
    let size = times * (key.count + Self.overheadBytes)
    caches[client]?.bytes += size
    bytes += size
  }

  private mutating func makeRoom() {
    while bytes > bytesMax,
      let largest = caches.max(by: { ($0.value.bytes, $0.key) < ($1.value.bytes, $1.key) })?.key
    {
      void(largest)
    }
  }

  // MARK: - Changes

  /// Notes the changes that the node has applied; nil if some are unknown.
  ///
  /// - Parameter userPermissions: Returns the current permissions of a client, or nil for all.
  mutating func note(_ events: [KeyEvent]?, userPermissions: (UInt64) -> UserPermissions?) {
    guard let events else {
      for client in Array(caches.keys) { void(client) }
      return
    }
    for event in events where event.content.isWatched {
      for client in clients(concernedBy: event) where caches[client]?.isVoid == false {
        let userPermissions = userPermissions(client)
        renew(userPermissions, of: client)
        guard userPermissions?.maySee(event) != false, caches[client]?.isVoid == false else { continue }
        guard event.content != .cleared else {
          void(client)
          continue
        }
        // Any command also reclaims what has expired, under its own revision.
        let isExpiry = event.content == .expired || event.command == "hexpired"
        caches[client]?.changes.append((event.key, isExpiry ? 0 : event.index))
        count(event.key, times: 1, for: client)
        due.insert(client)
      }
      makeRoom()
    }
  }

  private func clients(concernedBy event: KeyEvent) -> Set<UInt64> {
    guard event.content != .cleared else { return Set(caches.keys) }
    var clients = readers[event.key] ?? []
    for (length, prefixes) in listeners where length <= event.key.count {
      if let more = prefixes[Bytes(event.key.prefix(length))] { clients.formUnion(more) }
    }
    return clients
  }

  /// Returns what clients must be told now. Those keys are no longer tracked until they are read again.
  mutating func takeInvalidations() -> [Invalidation] {
    var all: [Invalidation] = []
    for client in exchange(&due, with: []).sorted() where caches[client]?.isInGroup == false {
      if caches[client]?.isVoid == true { all.append(Invalidation(client: client, keys: nil)) }
      caches[client]?.isVoid = false
      let keys = takeChangedKeys(of: client)
      guard !keys.isEmpty else { continue }
      let lists = caches[client]?.options.mode == .broadcast ? [keys] : keys.map { [$0] }
      all += lists.map { Invalidation(client: client, keys: $0) }
    }
    return all
  }

  private mutating func takeChangedKeys(of client: UInt64) -> [Bytes] {
    var (keys, seen) = ([Bytes](), Set<Bytes>())
    for (key, revision) in caches[client]?.changes ?? [] {
      count(key, times: -1, for: client)
      guard revision != caches[client]?.ownRevision, seen.insert(key).inserted else { continue }
      keys.append(key)
      guard caches[client]?.keys.remove(key) != nil else { continue }
      readers.remove(client, from: key)
      count(key, times: -1, for: client)
    }
    caches[client]?.changes = []
    return keys
  }
}

extension [Bytes: Set<UInt64>] {
  fileprivate mutating func remove(_ client: UInt64, from name: Bytes) {
    self[name]?.remove(client)
    if self[name]?.isEmpty == true { self[name] = nil }
  }
}
