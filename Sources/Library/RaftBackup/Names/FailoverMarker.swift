import RaftCore

/// An object beside a cluster's backups that says by when a failover should have ended it: `CLUSTER/SUCCESSOR-TIME.failover`.
///
/// The successor records the time of the failover, and each node that is fenced later records that time. A cluster that has stored
/// anything after all these times has gone on beside its successor, as it does after a drill. A restored cluster
/// records the time of its first backup in the same way.
package struct FailoverMarker: CustomStringConvertible {
  private static let suffix = ".failover"

  package let former: String
  package let successor: String
  /// The time of the log, in milliseconds.
  package let time: UInt64

  package init(former: String, successor: String, time: UInt64) {
    (self.former, self.successor, self.time) = (former, successor, time)
  }

  package var description: String { "\(former)/\(successor)-\(time)\(Self.suffix)" }

  /// Records a time for a fork's parent, if that has objects in the store. It blocks.
  package static func record(_ fork: Fork, at time: UInt64, in store: any BackupStore) throws(BackupError) {
    let marker = Self(former: "\(fork.parent)", successor: "\(fork.child)", time: time)
    guard try !store.names(below: marker.former).isEmpty else { return }
    try marker.put(in: store)
  }

  /// Stores the marker. It blocks.
  package func put(in store: any BackupStore) throws(BackupError) {
    try store.putOnce(Bytes("\(successor)\n".utf8), as: description)
  }

  package static func listed(in names: [String]) -> [FailoverMarker] {
    names.filter { $0.hasSuffix(suffix) }.compactMap { name in
      let words = name.dropLast(suffix.count).split { $0 == "/" || $0 == "-" }
      guard words.count == 3, let time = UInt64(words[2]) else { return nil }
      return Self(former: String(words[0]), successor: String(words[1]), time: time)
    }
  }
}
