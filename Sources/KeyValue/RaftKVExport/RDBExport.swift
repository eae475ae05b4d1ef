import RaftCore
import RaftJSON
import RaftKVMachine
import RaftRDB
import RaftReplica
import RaftStore
import RaftText

/// Turns a snapshot into a file that Redis loads.
package struct RDBExport {
  package var keys: Int { policy.keys }
  /// The number of those keys that are JSON documents, which only a Redis with that module loads.
  package var documents: Int { policy.documents }
  package let functions: ExportedLibraries
  /// The namespaces that have no number, and so no place in the file, with their numbers of keys.
  package private(set) var otherNamespaces: [(name: Bytes, keys: Int)] = []
  /// The first stream that only earlier or only later servers can read.
  package private(set) var disputedStream: RDBKey?
  private var policy: RDBExportPolicy

  package var libraries: Int { functions.texts.count }
  /// The number of keys and libraries that the file lacks, whole or in part.
  package var omissions: Int { omittedKeys + functions.omissions }
  private var omittedKeys: Int {
    otherNamespaces.reduce(policy.omissions) { $0 + $1.keys }
  }

  /// Writes the file.
  ///
  /// - Parameters:
  ///   - only: A namespace that becomes database 0, and the only one. If it's nil, the file has all numbered ones.
  ///   - isForLaterServers: Whether streams get the form of Redis 8.8 instead of that of Redis 7.0.
  ///   - hasWholeStreams: Whether streams keep their released entries and producers, which only Redis 8.8 reads.
  ///   - hasDocuments: Whether JSON arrays and objects become documents. Otherwise, they are strings with their text.
  ///   - omit: Receives each such filter, hash or stream, with the reason.
  ///   - output: Receives the file in chunks.
  package init(
    _ records: IndexedSnapshotFile, only: Bytes? = nil, isForLaterServers: Bool = false,
    hasWholeStreams: Bool = false, hasDocuments: Bool = true,
    omit: (RDBKey, String) -> Void = { _, _ in },
    output: @escaping (Bytes) throws -> Void
  ) throws {
    policy = RDBExportPolicy(hasDocuments: hasDocuments, hasWholeStreams: hasWholeStreams)
    functions = try ExportedLibraries(in: records, only: only)
    var failure: (any Error)?
    let writer = RDBWriter { piece in
      do { if failure == nil { try output(piece) } } catch { failure = error }
    }
    writer.isForLaterServers = isForLaterServers
    var selected: Int?
    let (time, offset) = try Self.clock(in: records)
    let databaseCount = try Self.databaseCount(in: records)
    for text in functions.texts { writer.write(library: text) }
    try records.scan(StoredTable.values.prefix) { rest, record in
      if let failure { throw failure }
      guard let (namespace, key) = KeyLayout.split(StoredTable.values.prefix + rest),
        let value = try StoredValue(encoded: record)
          ?? PagedValueHead(record: record)?.value(in: namespace, scan: { try records.scan($0, $1) })
      else { throw StoppedNodeDirectoryError.unfit("the copy of the data has a damaged key") }
      guard value.expiry ?? .max > time, only ?? namespace == namespace else { return }
      guard let database = only == nil ? NumberedDatabases.number(of: namespace, among: databaseCount) : 0
      else {
        return count(in: namespace)
      }
      let content = try content(of: value, in: namespace, from: records)
      let form = policy.admit(content) { omit(RDBKey(key, in: UInt64(database)), $0) }
      guard form != .omitted, let kind = RDBValueEncoder.kind(of: value) else { return }
      if database != selected { writer.select(database: database) }
      selected = database
      let isDocument = content == .document && form == .whole
      if value.kind == .json, !isDocument { writer.noteJSON() }
      writer.begin(
        isDocument ? .module : kind, key: key, expiry: value.expiry.map(offset.date),
        isWholeStream: content == .newerStream && form == .whole)
      guard !isDocument else { return writer.write(document: value.payload) }
      try Self.write(value, in: namespace, at: time, offset, from: records, to: writer)
      if writer.hasDisputedLength { disputedStream = disputedStream ?? RDBKey(key, in: UInt64(database)) }
    }
    RDBExportPolicy.finish(writer, lackingKeys: omittedKeys, libraries: functions.omissions)
    if let failure { throw failure }
  }

  /// The kinds of data that the file lacks, in words.
  package var omittedKinds: String {
    let names = otherNamespaces.prefix(3).map { $0.name.quotedName }.joined(separator: ", ")
    let (filters, expiringHashes, reducedStreams) = (
      policy.filters, policy.expiringHashes, policy.reducedStreams
    )
    let named = otherNamespaces.count
    let kinds: [(count: Int, text: String)] = [
      (named, "\(TextFormatting.count(named, "named namespace")) (\(names)\(named > 3 ? ", ..." : ""))"),
      (filters, TextFormatting.count(filters, "Bloom filter")),
      (expiringHashes, "the expiries of fields in \(TextFormatting.count(expiringHashes, "hash", "hashes"))"),
      (reducedStreams, "the effects of IDMP or XNACK in \(TextFormatting.count(reducedStreams, "stream"))"),
      (
        functions.omissions,
        "\(TextFormatting.count(functions.omissions, "library", "libraries")) of namespaces"
      ),
    ]
    return TextFormatting.list(kinds.filter { $0.count > 0 }.map(\.text))
  }

  private func content(of value: StoredValue, in namespace: Bytes, from records: IndexedSnapshotFile) throws
    -> RDBExportPolicy.Content
  {
    guard RDBValueEncoder.kind(of: value) != nil else { return .bloomFilter }
    if RDBValueEncoder.losesExpiries(value) { return .expiringHash }
    if try RDBValueEncoder.needsWholeStream(value, in: namespace, scan: Self.scan(of: records)) {
      return .newerStream
    }
    var work = JSONWork()
    // Recognizing a document takes a pass over its text.
    return try policy.hasDocuments && RDBValueEncoder.isDocument(value, &work) ? .document : .ordinary
  }

  private static func clock(in records: IndexedSnapshotFile) throws -> (
    time: UInt64, offset: LogToWallClockOffset
  ) {
    var (time, offset) = (UInt64(0), LogToWallClockOffset.zero)
    try records.scan(StoredTable.time.prefix) {
      if $0.isEmpty {
        time = try UInt64(decoding: $1)
      } else {
        offset = try LogToWallClockOffset(decoding: $1)
      }
    }
    return (time, offset)
  }

  private static func databaseCount(in records: IndexedSnapshotFile) throws -> Int {
    var count = NumberedDatabases.count
    try records.scan(StoredTable.settings.prefix + [ClusterSetting.databases.rawValue]) { _, value in
      count = Int(clamping: try UInt64(decoding: value))
    }
    return count
  }

  private mutating func count(in namespace: Bytes) {
    if otherNamespaces.last?.name != namespace { otherNamespaces.append((namespace, 0)) }
    otherNamespaces[otherNamespaces.count - 1].keys += 1
  }

  private static func scan(of records: IndexedSnapshotFile) -> RDBValueEncoder.Scan {
    { prefix, visit throws(CommandError) in
      do { try records.scan(prefix, visit) } catch { throw CommandError("\(error)") }
    }
  }

  private static func write(
    _ value: StoredValue, in namespace: Bytes, at time: UInt64, _ offset: LogToWallClockOffset,
    from records: IndexedSnapshotFile,
    to writer: RDBWriter
  ) throws(StoppedNodeDirectoryError) {
    do throws(CommandError) {
      try RDBValueEncoder.export(value, in: namespace, at: time, offset, to: writer, scan: scan(of: records))
    } catch {
      throw .failed(error.message)
    }
  }
}
