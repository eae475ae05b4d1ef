import RaftCore

// For a state machine that keeps its own changes until a flush. It reads only the device, so the state's caches and its
// filter never learn of those keys.

/// Adds a state machine's changes to a flush, on the thread that writes it.
package struct LateChangeWriter {
  var changes: UnflushedStateChanges

  /// Sets the value of `key`, or removes it if `value` is nil.
  package mutating func set(_ value: Bytes?, for key: Bytes) {
    BorrowedStateKey.KeyOwnerPrefix.machine.withKey(key) {
      changes.set(value.map { BorrowedKeyOrValue($0) }, for: $0)
    }
  }

  /// Removes all keys with `lower <= key < upper`.
  package mutating func remove(from lower: Bytes, to upper: Bytes) {
    let owner = BorrowedStateKey.KeyOwnerPrefix.machine
    changes.remove(from: owner.stored(lower), to: owner.stored(upper))
  }
}

/// The state machine's pairs that a device held at one instant. Any thread may read them.
package struct MachineDeviceView: Sendable {
  let view: any OrderedView

  package func get(_ key: Bytes) throws(StoreError) -> Bytes? {
    try view.get(BorrowedStateKey.KeyOwnerPrefix.machine.stored(key))
  }

  /// Visits the pairs with `lower <= key < upper` in ascending order, until `visit` returns false. If it throws, the pairs
  /// visited last may have been wrong.
  package func scan(from lower: Bytes, to upper: Bytes, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
    let owner = BorrowedStateKey.KeyOwnerPrefix.machine
    try view.scan(from: owner.stored(lower), to: owner.stored(upper)) {
      visit(BorrowedStateKey.content(of: $0), $1)
    }
  }

  /// Returns the key from which a scan to `upper` visits the last `count` pairs, or fewer that have about `bytes`. Returns
  /// `lower` if there are no more than those. It only divides a range, so damage is noticed by the scan.
  package func startOfLast(_ count: Int, bytes: Int, from lower: Bytes, to upper: Bytes) throws(StoreError)
    -> Bytes
  {
    #if RocksDB
    if let view = view as? RocksDatabase.View {
      let owner = BorrowedStateKey.KeyOwnerPrefix.machine
      return try view.startOfLast(count, bytes: bytes, from: owner.stored(lower), to: owner.stored(upper))
        .map { BorrowedStateKey.content(of: $0) } ?? lower
    }
    #endif
    // Other devices scan only forward.
    var keys: ArraySlice<Bytes> = []
    try scan(from: lower, to: upper) { key, _ in
      keys.append(key)
      if keys.count > count { keys.removeFirst() }
      return true
    }
    return keys.count == count ? keys.first ?? lower : lower
  }
}

extension MachineState {
  package typealias LateChanges = @Sendable (inout LateChangeWriter) throws(StoreError) -> Void

  /// Returns what the device holds now, without the changes that wait for a flush.
  package func deviceView() throws(StoreError) -> MachineDeviceView {
    guard let view = attempt({ device throws(StoreError) in try device.view() }) else {
      throw failure ?? .failed("the state can't be read")
    }
    return MachineDeviceView(view: view)
  }

  /// Counter-example to a flush without them: the device says that it has applied entries whose rows it lacks.
  func takeLateChanges() -> LateChanges? {
    precondition(lateChanges != nil || !needsLateChanges, "the state machine prepares each flush")
    lateSize = (0, 0)
    return lateChanges.take()
  }
}

extension UnflushedStateChanges {
  func adding(_ late: MachineState.LateChanges?) throws(StoreError) -> UnflushedStateChanges {
    var writer = LateChangeWriter(changes: self)
    try late?(&writer)
    return writer.changes
  }
}
