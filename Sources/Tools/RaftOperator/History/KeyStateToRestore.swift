import RaftCore
import RaftDigest
import RaftKVClient

/// The state that an import gives to a key of the cluster.
package struct KeyStateToRestore {
  package struct NamespaceAndKey: Hashable {
    package let namespace: Bytes
    package let name: Bytes
  }

  /// The state in which an accident has left a key. An undo changes only a key that is still in it.
  package struct StateBeforeUndo {
    /// The version; 0 if the key was absent.
    package var version: UInt64 = 0
    package var expiry: UInt64?
    var isLeased = false
    /// The digest of the dump, where the version isn't enough. The groups of a stream change without it, and only JSON
    /// tells versions, which needs a namespace that is text.
    var digest: Bytes?

    package func matches(dump: Bytes?) -> Bool {
      digest == nil || digest == dump.map { SHA256Digest.of(DumpCommands.comparable($0)) }
    }
  }

  package let namespace: Bytes
  package let name: Bytes
  /// The value; nil to remove the key.
  package var value: DumpedKey?
  /// The condition of an undo; nil to replace any value.
  package var trace: StateBeforeUndo?
  /// The changes of others after the accident, and within it, that the log archive has.
  package var later: UndoExemptWrite?
  package var earlier: UndoExemptWrite?
  /// The key from which the accident has moved data to this one, if that data doesn't return there.
  package var origin: NamespaceAndKey?
  /// Whether a later write may have had another effect without the accident, so that the right value is unknown.
  package var isUncertain = false
  /// The accident's key on which that write depends, if it is another one.
  package var dependency: NamespaceAndKey?

  package var id: NamespaceAndKey { NamespaceAndKey(namespace: namespace, name: name) }

  /// Returns the state in which ``LeasedKeys`` count as absent, as they do for a revert; nil if the key must stay as it is.
  package var sparingLeases: KeyStateToRestore? {
    guard !LeasedKeys.isOfLock(name), trace?.isLeased != true else { return nil }
    guard value?.isLeased == true else { return self }
    // All that is left to do is to remove an ordinary value that an accident has put in its place.
    guard trace?.version ?? 0 > 0, later == nil else { return nil }
    var key = self
    key.value = nil
    return key
  }
}

extension KeyStateToRestore {
  package init(_ value: DumpedKey, in namespace: Bytes? = nil) {
    self.init(namespace: namespace ?? value.namespace, name: value.name, value: value)
  }
}

extension KeyStateToRestore.StateBeforeUndo {
  /// Returns nil if the key is absent.
  init?(of key: UndoKeyChangeTracker.Key, in machine: KeyValueMachine) throws {
    guard let head = machine.savedHead(of: key.name, in: key.namespace) else { return nil }
    self.init(
      version: head.version, expiry: head.expiry, isLeased: machine.isLeased(key.name, in: key.namespace))
    guard head.kind == .stream || String(validating: key.namespace, as: UTF8.self) == nil else { return }
    digest = try machine.savedKey(key.name, in: key.namespace).map {
      SHA256Digest.of(DumpCommands.comparable($0.dump))
    }
  }
}
