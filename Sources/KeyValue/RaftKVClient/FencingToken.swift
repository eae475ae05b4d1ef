import RaftKVMachine

/// The proof that a client has acquired a lock.
///
/// A holder can be paused for longer than its lease, and carry on without knowing. To keep such a holder from
/// writing to the store, use ``KeyValueStore/fenced(by:)``. To keep it out of another system, send ``number``
/// with each request, and let that system reject numbers below the highest that it has seen.
public struct FencingToken: Hashable, Comparable, Codable, Sendable, CustomStringConvertible {
  /// A number that is higher than that of every earlier holder of the lock. It stays below 2⁵³.
  public let number: UInt64
  /// The name of the lock.
  public let lock: String
  /// The namespace of the lock.
  public let namespace: String
  /// The value of the lock's key. It can't be ``number``, which is known only once the key is written.
  let holder: UInt64

  /// Compares the numbers.
  public static func < (left: FencingToken, right: FencingToken) -> Bool { left.number < right.number }

  /// The number.
  public var description: String { "\(number)" }

  /// A write that fails unless the lock is held. Adding 0 keeps both the value and the expiry time.
  var check: KeyValueWrite {
    KeyValueWrite.increment(LockKeys.lock(lock), by: 0, if: .value(holder)).inNamespace(namespace)
  }

  func loss(_ reason: String) -> KeyValueError {
    var error = KeyValueError(.lockLost, "the lock with the token \(number) is lost: \(reason)", key: lock)
    error.lostToken = self
    return error
  }
}

/// The keys that hold locks. They are in the lock's namespace and begin with its name, so a user who may write
/// a key of that name may also take the lock.
package enum LockKeys {
  /// The key that holds a random number of the lock's holder, and expires with its lease.
  static func lock(_ name: String) -> String { name + LeasedKeys.lockSuffix }

  /// The key that holds the name of an election's leader, and expires together with its lock.
  static func leader(_ name: String) -> String { name + LeasedKeys.leaderSuffix }

  /// The start of all keys of a lock.
  static func prefix(_ name: String) -> String { name + "#raftnode." }

  /// The key that describes the holder. Like those of waiters, it ends like the lock's own, so that older clients omit it too.
  static func holder(_ name: String) -> String { lock(prefix(name) + "holder") }

  static func waiter(_ id: UInt64, of name: String) -> String { lock(prefix(name) + "waiter.\(id)") }

  static func isWaiter(_ key: String, of name: String) -> Bool {
    key.utf8.starts(with: (prefix(name) + "waiter.").utf8) && contain(key)
  }

  package static func contain(_ key: String?) -> Bool {
    key.map { LeasedKeys.isOfLock($0.utf8) } ?? false
  }
}
