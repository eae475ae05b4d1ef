import RaftCore

/// The point of a cluster's history that a backup holds. Its name tells only when its run began.
package struct BackupPosition: Hashable, Sendable {
  /// The backup's name in its place.
  package let name: String
  package let cluster: ClusterID
  /// The last entry, and the time of day and revision of the last command.
  package let index: UInt64
  package let time: UInt64
  package let revision: UInt64
  /// The time of the log at that command, which differs once the cluster's time has been corrected.
  package let logTime: UInt64

  /// Reads the first bytes of a backup: the file's head, that of its first chunk, a label if there is one, and the
  /// start of the snapshot.
  package init(of name: String, in store: any BackupStore) throws(BackupError) {
    var start = Bytes()
    let enough = BackupError("the rest is not needed")
    do throws(BackupError) {
      try store.read(name) { bytes, _ throws(BackupError) in
        start += bytes.prefix(128)
        if start.count >= 128 { throw enough }
      }
    } catch {
      guard error == enough else { throw error }
    }
    self.name = name
    do throws(MalformedBytes) {
      var reader = ByteReader(start)
      _ = try reader.readRaw(9)
      let last = try EntryID(from: &reader)
      cluster = ClusterID(try reader.readUInt64())
      _ = try reader.readRaw(28 + 8)
      if try reader.readUInt8() == 0 { _ = try reader.readRaw(6) }
      guard try EntryID(from: &reader) == last else {
        throw MalformedBytes("it names two last entries", offset: reader.offset)
      }
      index = last.index.rawValue
      logTime = try reader.readUInt64()
      // The highest two bits are flags. The lower one announces the offset of the time.
      let number = try reader.readUInt64()
      revision = number & (.max >> 2)
      time = logTime &+ (number & (1 << 62) == 0 ? 0 : try reader.readUInt64())
    } catch {
      throw BackupError("\(name) is damaged: \(error)")
    }
  }
}
