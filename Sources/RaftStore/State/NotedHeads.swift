import RaftCore

/// The first bytes of values that a scan has passed, and that the state machine will soon ask for again.
///
/// A head is right unless the state's recent changes cover its key. Writes therefore needn't look here, but
/// ``forget(_:)`` must see those changes before they stop being recent.
struct NotedHeads {
  private struct Head {
    /// The position of the stored key in ``bytes``, that of the value's first bytes, and their end.
    let key, start, end: Int32
    let hash: UInt32
    /// The length of the whole value; negative once the head is forgotten.
    var total: Int
  }

  private var heads: [Head] = []
  private var bytes: Bytes = []
  private var index = KeyIndex()

  /// Notes a head, unless the keys and heads would exceed a size.
  mutating func note(_ part: ValuePart, of key: StateKey, bytesMax: Int) {
    let start = bytes.count + key.storedCount
    let end = start + part.bytes.count
    guard end <= min(bytesMax, Int(Int32.max)) else { return }
    index.insert(heads.count, key.hash)
    heads.append(
      Head(key: Int32(bytes.count), start: Int32(start), end: Int32(end), hash: key.hash, total: part.total))
    key.append(to: &bytes)
    bytes += part.bytes
  }

  func head(of key: StateKey) -> ValuePart? {
    guard let place = index.place(key.hash, where: { test(keyAt: $0) { key.compare(with: $0) == 0 } }) else {
      return nil
    }
    var part = ValuePart(Int(heads[place].start)..<Int(heads[place].end), of: bytes)
    part.total = heads[place].total
    return part
  }

  /// Brings the heads of some keys into the processor's cache; see ``StateChanges/warm(_:)``.
  func warm(_ hashes: inout [UInt32]) {
    guard index.count > 0 else { return }
    index.warm(&hashes, among: heads) { head in
      bytes.prefetch(at: Int(head.key))
      bytes.prefetch(at: Int(head.end) - 1)
    }
  }

  /// Forgets the heads of the keys that some changes cover.
  mutating func forget(_ changes: StateChanges) {
    for place in heads.indices where heads[place].total >= 0 {
      let hash = heads[place].hash
      guard test(keyAt: place, { changes.covers(StateKey(stored: $0, hash: hash)) }) else { continue }
      index.remove(place, hash)
      heads[place].total = -1
    }
    if index.count == 0 { self = NotedHeads() }
  }

  @inline(__always)
  private func test(keyAt place: Int, _ holds: (UnsafeRawBufferPointer) -> Bool) -> Bool {
    let range = Int(heads[place].key)..<Int(heads[place].start)
    return bytes.withUnsafeBytes { holds(UnsafeRawBufferPointer(rebasing: $0[range])) }
  }
}

extension StateChanges {
  /// Returns whether the changes set or remove a key.
  @inline(__always)
  func covers(_ key: StateKey) -> Bool { place(of: key) != nil || hides(key) }
}
