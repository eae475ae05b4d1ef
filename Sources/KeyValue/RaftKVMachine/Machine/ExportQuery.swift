import RaftCore

/// A request for the next page of a namespace's export.
///
/// A page has the next keys in the order of their bytes, and again the earlier keys that have changed since. The last page has all of
/// those, so the pages add up to the namespace at its moment. The node keeps nothing between two pages, and any node can go on.
///
/// It travels as a call in its namespace, so it has the limits and the turn of any long read. The call has one word: a byte 0, the
/// kind 25, and the cursor. The reply is an error, null if the export must start over, or an encoded ``ExportPage`` and the next cursor.
package struct ExportQuery: Sendable {
  struct Cursor: Sendable {
    /// The first change that the earlier pages may lack.
    var position = HistoryPosition(index: 0)
    /// The first key that no page has reached; nil if there is none.
    var next: Bytes? = []
    /// Whether the next page has only changes. Otherwise, a changed value that needs a whole page would never get one.
    var catchesUp = false
    /// The number of pages that may still follow without new keys. It ends an export that the writers outrun.
    var sparePages: UInt32 = 20
  }

  private static var kind: UInt8 { 25 }

  let namespace: Bytes
  /// Nil for the first page.
  let cursor: Cursor?

  /// Returns the query for a page; nil if the cursor is none.
  package static func query(in namespace: Bytes, after cursor: Bytes) -> KeyValueQuery? {
    let call = KeyValueCall(namespace: namespace, arguments: [[0, kind] + cursor] as [Bytes])
    return Self(call) == nil ? nil : .run([call])
  }

  /// Reads a call. Returns nil for any other.
  init?(_ call: KeyValueCall) {
    guard call.kind == Self.kind else { return nil }
    let bytes = Bytes(call.arguments.slice(0).dropFirst(2))
    (namespace, cursor) = (call.namespace, try? Cursor(decoding: bytes))
    guard cursor != nil || bytes.isEmpty else { return nil }
  }

  init?(_ query: KeyValueQuery) {
    switch query {
    case .by(_, let query): self.init(query)
    case .run(let calls) where calls.count == 1: self.init(calls[0])
    default: return nil
    }
  }

  /// Throws unless a user may list the keys. Each value also needs the permission for its `DUMP`.
  func check(_ permissions: UserPermissions) throws(PermissionDenial) {
    try permissions.checkLogin()
    try permissions.check(.scan)
    try permissions.checkDatabase(namespace)
  }
}

extension ExportQuery.Cursor: ByteCodable {
  func encode(into writer: inout ByteWriter) {
    writer.write(position.index)
    writer.write(UInt32(clamping: position.seen))
    writer.write(sparePages)
    writer.write(catchesUp)
    writer.write(next != nil)
    if let next { writer.write(next) }
  }

  init(from reader: inout ByteReader) throws(MalformedBytes) {
    position = HistoryPosition(index: try reader.readUInt64(), seen: Int(try reader.readUInt32()))
    (sparePages, catchesUp) = (try reader.readUInt32(), try reader.readBool())
    next = try reader.readBool() ? try reader.readBytes() : nil
  }
}

/// The answer to an ``ExportQuery``.
package struct ExportPage: Sendable {
  package struct Entry: Sendable {
    package let name: Bytes
    /// Whether it replaces what earlier pages say about the key.
    package let isChange: Bool
    /// The time of day at which the key expires; 0 if it doesn't, or has no dump.
    package var expiry: UInt64 = 0
    /// The reply to `DUMP`; empty if the key is absent or refused.
    package var dump: Bytes = []
    /// The reason why the key can't be read; empty if there is none.
    package var refusal = ""
  }

  package var entries: [Entry] = []
  /// The code of the namespace's libraries. Only the last page has them.
  package var libraries: [Bytes] = []
}

extension ExportPage: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    writer.write(UInt32(entries.count))
    for entry in entries {
      writer.write(entry.name)
      writer.write(entry.isChange)
      writer.write(entry.expiry)
      writer.write(entry.dump)
      writer.write(entry.refusal)
    }
    writer.write(UInt32(libraries.count))
    for code in libraries { writer.write(code) }
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    for _ in 0..<(try reader.readCount(elementBytes: 21)) {
      var entry = Entry(name: try reader.readBytes(), isChange: try reader.readBool())
      (entry.expiry, entry.dump) = (try reader.readUInt64(), try reader.readBytes())
      entry.refusal = try reader.readString()
      entries.append(entry)
    }
    for _ in 0..<(try reader.readCount(elementBytes: 4)) { libraries.append(try reader.readBytes()) }
  }
}
