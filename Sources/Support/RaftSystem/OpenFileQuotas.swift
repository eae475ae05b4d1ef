/// The division of the process's limit of open files between databases and connections.
///
/// Counter-example to letting each take what it gets: idle clients take the last descriptor, the database
/// can't open its next file, and the node stops.
package struct OpenFileQuotas: Hashable, Sendable {
  /// The number of files and connections that the process may have open.
  package let limit: Int

  package init(limit: Int) { self.limit = limit }

  /// Raises the limit as far as the system allows, and returns its division.
  package static func claim() -> OpenFileQuotas {
    guard let limit = OpenFileLimit.current else { return OpenFileQuotas(limit: 1 << 20) }
    let files = limit.now < limit.most && OpenFileLimit.raise(to: limit.most) ? limit.most : limit.now
    return OpenFileQuotas(limit: Int(clamping: files))
  }

  /// The number of table files that one database may keep open; nil if its share is enough for all.
  /// A node has three databases, and a fourth while it installs a snapshot.
  package var tables: Int? { limit < 16_384 ? max(10, limit / 16) : nil }

  /// The number of connections of all kinds. It leaves a quarter for table files, and 56 for the other files
  /// of the databases and the process. Fourteen are enough for a cluster of three.
  package var connections: Int { max(14, limit - limit / 4 - 56) }
}
