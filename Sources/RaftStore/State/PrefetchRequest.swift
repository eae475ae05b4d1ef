import RaftCore

/// A record that a command or a query will probably read, or a rehearsal that finds such records.
package struct PrefetchRequest: Sendable {
  /// The size of the longest value that can lead to further records, in bytes.
  private static var leadBytesMax: Int { 4_608 }

  /// The state machine's key, or the name of a rehearsal. Fetches with the same one run one after the other.
  package let key: Bytes
  private let further: (@Sendable (Bytes) -> [PrefetchRequest])?
  let rehearsal: (topic: UInt32, run: @Sendable (MachineStateView) -> Void)?

  /// - Parameter further: Returns the records that a short value leads to. That value may be out of date.
  package init(_ key: Bytes, further: (@Sendable (Bytes) -> [PrefetchRequest])? = nil) {
    (self.key, self.further, rehearsal) = (key, further, nil)
  }

  /// Creates a rehearsal: a read of the flushed state that only serves to fill the device's own cache.
  ///
  /// - Parameters:
  ///   - topic: The name of all rehearsals that are about as likely to need the disk.
  ///   - details: The rest of its name.
  package init(topic: Bytes, details: Bytes, rehearsing run: @escaping @Sendable (MachineStateView) -> Void) {
    (key, further) = (topic + details, nil)
    // Unlike the hash of an index, it is the same in every process, so that simulations can be repeated.
    rehearsal = (topic.reduce(0 as UInt32) { $0 &* 31 &+ UInt32($1) }, run)
  }

  var hash: UInt32 { key.withUnsafeBytes(KeyPositionHashTable.hash) }

  func records(behind value: UnsafeRawBufferPointer) -> [PrefetchRequest] {
    guard let further, value.count <= Self.leadBytesMax else { return [] }
    return further(Bytes(value))
  }
}

/// The result of a fetch, on its way into the cache.
package struct FetchedRecord: Sendable {
  /// The key, its value on the device, and the cache's edition before the read; nil if there is nothing to keep.
  var found: (key: Bytes, value: Bytes?, edition: Int)?
  /// The records that it leads to.
  package internal(set) var further: [PrefetchRequest] = []
}
