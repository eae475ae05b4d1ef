import RaftCore
import RaftStore

/// The point of a cluster's history that a backup holds. Its name tells only when its run began.
package struct BackupPosition: Hashable, Sendable {
  /// The code of the error for a backup whose first bytes are wrong.
  static let damageCode = "damaged"

  /// The backup's name in its place.
  package let name: String
  package let cluster: ClusterID
  /// The last entry, and the time of day and revision of the last command.
  package let index: UInt64
  package let time: UInt64
  package let revision: UInt64
  package let term: Term
  /// The time of the log at that command, which differs once the cluster's time has been corrected.
  package let logTime: UInt64
  /// The length that the whole object should have.
  let fileBytes: UInt64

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
      let bytes = min(try reader.readUInt64(), .max / 2)
      let file = SnapshotFile.Head(last: last, cluster: cluster, bytes: bytes, fingerprint: 0, takenAt: 0)
      fileBytes = SnapshotFileEncoder(file).fileBytes
      _ = try reader.readRaw(20 + 8)
      var mark = try reader.readUInt8()
      if mark == 0 { (_, mark) = (try reader.readRaw(5), try reader.readUInt8()) }
      let head = try SnapshotContentHeader(mark: mark) { () throws(MalformedBytes) in try reader.readUInt64()
      }
      guard head.last == last else {
        throw MalformedBytes("it names two last entries", offset: reader.offset)
      }
      (index, logTime, revision) = (last.index.rawValue, head.time, head.revision)
      term = last.term
      time = head.time &+ UInt64(bitPattern: head.timeOffset ?? 0)
    } catch {
      throw BackupError("\(name) is damaged: \(error)", code: Self.damageCode)
    }
  }

  /// Returns nil if the backup is in an archive storage class.
  static func unlessCold(of name: String, in store: any BackupStore) throws(BackupError) -> Self? {
    do throws(BackupError) { return try Self(of: name, in: store) } catch {
      guard error.isInColdStorage else { throw error }
      return nil
    }
  }
}
