import RaftCore
import RaftStateMachine
import RaftText

/// A client's request about the versions of a key, or of all keys with a prefix. It needs feature level 12.
///
/// It travels as a call in its namespace, so it has the limits and the turn of any command. The call has one word: a byte 0, the
/// kind 23, the action (1 byte), the key, ``isPrefix`` (1 byte), ``from`` and ``to``, ``unchangedSince`` (8 bytes), and the cursor.
/// A point is a byte (0 none, 1 revision, 2 date) and a number (8 bytes). The reply is an error, or an encoded ``VersionAnswer``.
package struct VersionOperation: Hashable, Sendable {
  package enum Action: UInt8, Sendable {
    /// Lists the versions of a key, from the revision in the cursor on.
    case list
    /// Reads a key as it was at ``VersionOperation/from``.
    case read
    /// Lists the keys that differ between two points, from the key in the cursor on.
    case compare
    /// Gives the keys the values that they had at ``VersionOperation/from``.
    case revert
    /// Removes all versions of a key but the current one.
    case erase
  }

  static var kind: UInt8 { 23 }

  package let action: Action
  package var namespace: Bytes
  package let key: Bytes
  package var isPrefix = false
  package var from: VersionPoint?
  /// Nil for the present.
  package var to: VersionPoint?
  /// A revert fails if any of its keys has a later version than this revision.
  package var unchangedSince = UInt64.max
  package var cursor: Bytes = []

  package init(_ action: Action, of key: Bytes, in namespace: Bytes) {
    (self.action, self.key, self.namespace) = (action, key, namespace)
  }

  package var isWrite: Bool { action == .revert || action == .erase }

  /// The arguments of `raftnode` that do the same; nil for a read.
  var words: [Bytes]? {
    guard action == .revert else { return action == .erase ? [Bytes("erase-versions".utf8), key] : nil }
    let moment =
      switch from {
      case .revision(let revision): "\(revision)"
      case .date(let date): CalendarTime.text(milliseconds: date)
      case nil: "now"
      }
    return (["revert", "--to", moment] + (isPrefix ? ["--prefix"] : [])).map { Bytes($0.utf8) } + [key]
  }

  package var call: KeyValueCall {
    var writer = ByteWriter()
    writer.writeRaw([0, Self.kind, action.rawValue])
    writer.write(key)
    writer.write(isPrefix)
    for point in [from, to] {
      let (tag, number): (UInt8, UInt64) =
        switch point {
        case nil: (0, 0)
        case .revision(let revision): (1, revision)
        case .date(let date): (2, date)
        }
      writer.write(tag)
      writer.write(number)
    }
    writer.write(unchangedSince)
    writer.write(cursor)
    return KeyValueCall(namespace: namespace, arguments: [writer.bytes])
  }

  /// Reads a call. Returns nil for any other.
  package init?(_ call: KeyValueCall) {
    guard call.kind == Self.kind else { return nil }
    var reader = ByteReader(Bytes(call.arguments.slice(0).dropFirst(2)))
    func point() throws(MalformedBytes) -> VersionPoint? {
      let (tag, number) = (try reader.readUInt8(), try reader.readUInt64())
      return tag == 0 ? nil : tag == 1 ? .revision(number) : .date(number)
    }
    do throws(MalformedBytes) {
      guard let action = Action(rawValue: try reader.readUInt8()) else { return nil }
      (self.action, namespace, key) = (action, call.namespace, try reader.readBytes())
      (isPrefix, from, to) = (try reader.readBool(), try point(), try point())
      (unchangedSince, cursor) = (try reader.readUInt64(), try reader.readBytes())
    } catch {
      return nil
    }
  }

  /// Reads the calls of a JSON client's command or query.
  package init?(_ calls: [KeyValueCall]) {
    guard calls.count == 1 else { return nil }
    self.init(calls[0])
  }

  /// Throws unless a user may run it. Whoever may read a key may read its versions. A revert also checks each key that it changes.
  func check(_ permissions: UserPermissions, _ meter: inout WorkMeter) throws(PermissionDenial) {
    try permissions.checkLogin()
    if action != .erase, !permissions.allows("json.get") { try permissions.check(.get) }
    if action == .revert { try permissions.check(.set) }
    if isWrite { try permissions.check(.delete) }
    try permissions.checkDatabase(namespace)
    guard action != .erase else { return try permissions.checkKey(key, .write, &meter) }
    guard isPrefix else { return try permissions.checkKey(key, isWrite ? .all : .read, &meter) }
    try permissions.checkRange(from: key, to: key.afterAllWithPrefix)
  }
}

/// The result of a ``VersionOperation``.
package struct VersionAnswer: Hashable, Sendable {
  /// The reason why nothing was read or changed.
  package enum Refusal: UInt8, Sendable {
    /// The namespace keeps no versions.
    case turnedOff = 1
    /// A state is no longer known. The only row has the key, if it concerns one, and the next moment that is known.
    case notKept
    /// The revision lies in the future.
    case notReached
    /// The key in the only row has changed, at the revision of its version.
    case changed
    /// The key in the only row had, or has, the kind of its version's value.
    case otherType
  }

  package struct Row: Hashable, Sendable {
    package let key: Bytes?
    package let versions: [KeyVersion]
  }

  /// The revision of the read or of the write.
  package let revision: UInt64
  package var refusal: Refusal?
  /// A comparison has a row for each key, with its two versions. A list and a read have one row.
  package var rows: [Row] = []
  /// The cursor of the next request; nil if nothing is left.
  package var cursor: Bytes?
  /// The number of reverted keys or of erased versions, and that of the keys of other types that a revert has left alone.
  package var count: UInt64 = 0
  package var skipped: UInt64 = 0
}

extension VersionAnswer: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    func write(_ bytes: Bytes?) {
      writer.write(bytes != nil)
      writer.write(bytes ?? [])
    }
    for number in [revision, count, skipped] { writer.write(number) }
    writer.write(refusal?.rawValue ?? 0)
    write(cursor)
    writer.write(UInt32(rows.count))
    for row in rows {
      write(row.key)
      writer.write(UInt32(row.versions.count))
      for version in row.versions {
        for number in [version.revision, version.date, version.lifetime] { writer.write(number) }
        for bytes in [version.user, version.command, version.value?.payload ?? []] { writer.write(bytes) }
        writer.write(version.value?.kind.rawValue ?? 0)
      }
    }
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    func optional() throws(MalformedBytes) -> Bytes? {
      let (isThere, bytes) = (try reader.readBool(), try reader.readBytes())
      return isThere ? bytes : nil
    }
    (revision, count, skipped) = (try reader.readUInt64(), try reader.readUInt64(), try reader.readUInt64())
    (refusal, cursor) = (Refusal(rawValue: try reader.readUInt8()), try optional())
    for _ in 0..<(try reader.readCount(elementBytes: 9)) {
      var (key, versions) = (try optional(), [KeyVersion]())
      for _ in 0..<(try reader.readCount(elementBytes: 37)) {
        var version = KeyVersion(revision: try reader.readUInt64(), date: try reader.readUInt64())
        version.lifetime = try reader.readUInt64()
        (version.user, version.command) = (try reader.readBytes(), try reader.readBytes())
        let payload = try reader.readBytes()
        version.value = StoredValue.Kind(rawValue: try reader.readUInt8()).map {
          StoredValue(kind: $0, payload: payload)
        }
        versions.append(version)
      }
      rows.append(Row(key: key, versions: versions))
    }
  }
}
