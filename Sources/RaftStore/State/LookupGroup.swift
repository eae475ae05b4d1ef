import RaftCore

/// The values of the keys that a state is about to read, which its database has looked up together.
///
/// A lookup asks the filter of each new file, and waits for the memory every time. A group shares these waits, so
/// its cost grows less with the number of files. Counter-example to putting the values into the ``RecordCache``: each would
/// count as read again, and displace a record that really is.
final class LookupGroup {
  private struct Member {
    let hash: UInt32
    /// The places of the stored key and of its value in ``bytes``.
    let key: Range<Int>
    var value: Range<Int>?
  }

  /// The number of lookups from which a group saves time.
  private static var countMin: Int { 4 }
  /// The size from which values are too long to hold many of them at once.
  private static var longBytes: Int { 64 << 10 }
  /// The number of single lookups at the start, after a long value, and after a group has failed.
  static var pauseLength: Int { 512 }
  /// The number of single lookups after a group whose keys were all in memory. Counter-example to none: calls on busy keys
  /// miss only their records of expiry, and each step gathers a group in vain.
  static var shortPauseLength: Int { 64 }

  private var members: [Member] = []
  private var bytes: Bytes = []
  /// The number of lookups that have missed the caches since the last ``begin()``. It is negative during a pause.
  private var demand = -pauseLength

  /// Forgets the values. Counter-example to keeping them beyond a flush: a key is written after its lookup, the state drops
  /// the flushed change, and the former value comes back.
  func clear() { if !bytes.isEmpty { (members, bytes) = ([], []) } }

  /// Returns whether a new group is likely to pay. If so, add its keys, and then load it.
  @inline(__always)
  func begin() -> Bool {
    guard demand > 0, exchange(&demand, with: 0) >= Self.countMin else { return false }
    members.removeAll(keepingCapacity: true)
    bytes.removeAll(keepingCapacity: true)
    return true
  }

  func add(_ key: StateKey) {
    guard !members.contains(where: { $0.hash == key.hash }) else { return }
    let start = bytes.count
    bytes += repeatElement(0, count: key.storedCount)
    bytes.withUnsafeMutableBytes { if let base = $0.baseAddress { key.copy(to: base + start) } }
    members.append(Member(hash: key.hash, key: start..<bytes.count))
  }

  /// Looks up the wanted keys. After a failure it has none, and their own lookups report it.
  func load(from database: RocksDatabase, isWanted: (StateKey) -> Bool) {
    let names = bytes.withUnsafeBytes { Bytes($0) }
    names.withUnsafeBytes { names in
      func name(_ member: Member) -> UnsafeRawBufferPointer { .init(rebasing: names[member.key]) }
      members.removeAll { !isWanted(StateKey(stored: name($0), hash: $0.hash)) }
      if members.isEmpty { demand = -Self.shortPauseLength }
      guard members.count >= Self.countMin else { return members.removeAll(keepingCapacity: true) }
      let isLoaded = database.withValues(of: members.map(name), shorterThan: Self.longBytes) { place, value in
        members[place].value = bytes.count..<bytes.count + value.count
        bytes += value
      }
      if !isLoaded { (members, demand) = ([], -Self.pauseLength) }
    }
  }

  /// Lends the value of a key that has missed the caches. Returns false if the database lacks it, and nil if that isn't known.
  func lendValue(of key: StateKey, to body: (UnsafeRawBufferPointer) -> Void) -> Bool? {
    demand &+= 1
    guard let member = members.first(where: { $0.hash == key.hash }) else { return nil }
    return bytes.withUnsafeBytes { bytes in
      guard key.compare(with: UnsafeRawBufferPointer(rebasing: bytes[member.key])) == 0 else { return nil }
      return member.value.map { body(UnsafeRawBufferPointer(rebasing: bytes[$0])) } != nil
    }
  }

  /// Notes the size of a value that a lookup has found.
  @inline(__always)
  func note(valueBytes: Int) { if valueBytes >= Self.longBytes { demand = -Self.pauseLength } }
}
