import RaftCore
import RaftStore

/// The record in a stored state that says how far the state has come.
package enum AppliedPositionRecord {
  /// Its key. The sessions are stored next to it, one by one.
  static let key: Bytes = [1]

  /// Returns the reason why a node can't continue, for an operator.
  static func isTooOld(for level: UInt8, _ levelRead: UInt8) -> String {
    "the cluster is at feature level \(level), and this version reads level \(levelRead)"
  }

  /// Returns the last entry that a stored state reflects, or nil if nothing was ever applied to it. Doesn't
  /// change the state.
  ///
  /// - Throws: `StoreError` if the progress record can't be read, or is missing although there is a state.
  package static func lastEntry(of state: MachineState) throws(StoreError) -> EntryID? {
    guard let record = state.own(key) else {
      let isEmpty = state.isEmpty
      if let failure = state.failure { throw failure }
      guard isEmpty else { throw .corrupt("the record of the last applied entry is missing") }
      return nil
    }
    do throws(MalformedBytes) {
      var reader = ByteReader(record)
      let level = try reader.readUInt8()
      guard level <= FeatureLevel.highest else {
        throw MalformedBytes(isTooOld(for: level, FeatureLevel.highest), offset: 0)
      }
      let last = try EntryID(from: &reader)
      // The time and, since version 0.3, the revision.
      _ = try reader.readRaw(min(reader.remaining, 16))
      try reader.expectEnd()
      return last
    } catch {
      throw .corrupt("the record of the last applied entry is damaged: \(error)")
    }
  }
}
