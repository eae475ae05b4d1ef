import RaftCore

// Short strings go between a request and the store without an array in between. Whatever is unusual about a key is left
// to the general methods, which give the same results.

/// The result of reading a string in place.
package enum PlainRead {
  case found
  case absent
  /// The key needs the command `GET`, for example because it has another type or a long value.
  case other
}

extension Keyspace {
  /// Lends the string of a key to `body`, if it has at most `bytesMax` bytes.
  func readPlainly(
    _ key: PlainPair.Raw, in namespace: PlainPair.Raw, bytesMax: Int, _ body: (PlainPair.Raw) -> Void
  ) -> PlainRead {
    // A closure that used `self` would get a copy of the whole keyspace.
    let time = time
    var result = PlainRead.absent
    let isShort: Bool? = PlainPair.with(.values, namespace, key: key) { pair in
      backend.withValue(of: pair.key) { record in
        guard let (payload, expiry) = PlainPair.string(in: record), payload.count <= bytesMax else {
          result = .other
          return
        }
        guard expiry ?? .max > time else { return }
        result = .found
        body(payload)
      }
    }
    return isShort == nil ? .other : result
  }

  /// Runs `SET key value` outside of scripts, with the same charges and changes as the command.
  mutating func setPlainly(_ payload: ArraySlice<UInt8>, for key: ArraySlice<UInt8>, in namespace: Bytes)
    -> Reply
  {
    do throws(CommandError) {
      try meter.beginCommand(words: 3)
      try meter.charge(WorkMeter.changeUnits + key.count + payload.count)
      try meter.hold(WorkMeter.recordBytes + key.count + payload.count)
      command = ChangeHistory.packedCommand
      // The charge for an undo depends on the former value. Storing finds that without another lookup, but must be
      // certain that no rejection follows.
      let room = backend.undoLog.isOpen ? min(meter.unitsLeft, meter.memoryBytesLeft) : .max
      let formerBytes: Int? = key.withUnsafeBytes { key in
        guard meter.fits(.ok) else { return nil }
        return payload.withUnsafeBytes { storePlainly($0, for: key, in: namespace, formerBytesMax: room) }
      }
      if let formerBytes {
        if backend.undoLog.isOpen { try chargeForUndo(ofBytes: formerBytes) }
        try meter.admit(.ok)
      } else {
        try chargeForUndo(namespace, Bytes(key))
        try meter.admit(.ok)
        let record = StoredValue.encoded(.string, payload, expiry: nil, version: revision)
        store(record, expiry: nil, namespace, Bytes(key))
      }
      tally.keys += 1
      return .ok
    } catch {
      meter.note(error)
      return .error(error.text)
    }
  }

  /// Stores a string, and returns the size of the former record, which is 0 if there was none. Does nothing, and returns
  /// nil, if the key has a longer one, or a value whose removal takes more than overwriting it.
  private mutating func storePlainly(
    _ payload: PlainPair.Raw, for key: PlainPair.Raw, in namespace: Bytes, formerBytesMax: Int
  )
    -> Int?
  {
    namespace.withUnsafeBytes { name in
      PlainPair.with(.values, name, key: key, payloadBytes: payload.count) { pair -> Int? in
        pair.append(string: payload, version: revision)
        var formerBytes: Int?
        let isStored = backend.put(pair.record, for: pair.key) { former in
          guard let former else { return true }
          formerBytes = former.count
          return former.count <= formerBytesMax
            && PlainPair.string(in: former).map { $0.expiry == nil } ?? false
        }
        guard isStored else { return nil }
        let isNew = formerBytes == nil
        counts.change(
          namespace, keys: isNew ? 1 : 0, bytes: pair.record.count - (formerBytes ?? -pair.keyBytes),
          expiring: 0)
        counts.changes &+= 1
        if isNew { countNewKey(in: namespace, named: name) }
        history.record(pair, at: revision, isNew: isNew)
        return formerBytes ?? 0
      }
    } ?? nil
  }

  private mutating func countNewKey(in namespace: Bytes, named name: PlainPair.Raw) {
    let isCounted = PlainPair.with(.keyCounts, name, key: PlainPair.Raw(start: nil, count: 0)) { pair in
      var count: UInt64 = 0
      _ = backend.withValue(of: pair.key) { count = PlainPair.number(in: $0) }
      pair.append(number: count &+ 1)
      return backend.put(pair.record, for: pair.key) { _ in true }
    }
    if isCounted != true { NamespaceCounts.add(1, to: namespace, in: &backend) }
  }
}
