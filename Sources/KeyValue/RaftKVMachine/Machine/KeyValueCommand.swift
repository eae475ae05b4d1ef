import RaftCore
import RaftStateMachine

import struct RaftSystem.ByteArrayBuilder

/// A command that changes the key-value store.
///
/// Layout, integers little-endian: format (1 byte, 1) and operation (1 byte: 1 put, 2 delete, 3 run, 4 tick,
/// 5 change, 6 users, 7 by, 8 backup, 9 run of one resumable call), followed by the operation's fields. Byte strings and lists have a
/// 4-byte length prefix.
///
/// - Put and delete: namespace, key and, for a put, the value.
/// - Run: the list of watched keys, and the list of calls.
/// - Change: the list of ``KeyChange``s.
/// - Users: the list of ``UserChange``s.
/// - By: the ``Login``, and the complete inner command.
/// - Backup: the ``BackupChange``.
///
/// A version rejects operations and formats that it doesn't know.
public enum KeyValueCommand: ByteCodable, Hashable {
  /// Sets a key to the value of a JSON text, whatever it held before.
  case put(namespace: Bytes, key: Bytes, value: Bytes)
  /// Removes a key if it exists.
  case delete(namespace: Bytes, key: Bytes)
  /// Runs commands atomically. If any watched key has changed, none of them runs.
  case run([KeyValueCall], watched: [WatchedKey] = [])
  /// Only advances the time. Keys that have expired by then are removed.
  case tick
  /// Makes all changes atomically, or none.
  case change([KeyChange])
  /// Changes users atomically, or not at all.
  case users([UserChange])
  /// Runs a command with a user's permissions.
  indirect case by(Login, KeyValueCommand)
  /// Changes the backup schedule or the recorded state of backups.
  indirect case backup(BackupChange)

  static let format: UInt8 = 1

  public func encode(into writer: inout ByteWriter) {
    encodeHead(into: &writer)
    switch self {
    case .put(_, _, let value): writer.writeRaw(value)
    case .run(let calls, _):
      writer.bytes.append(upTo: calls.bytes) {
        for position in calls.indices { calls[position].write(to: &$0) }
      }
    case .change(let changes): for change in changes { change.encode(into: &writer) }
    case .by(_, let command): command.encode(into: &writer)
    case .delete, .tick, .users, .backup: break
    }
  }

  /// Writes the bytes before the last field, if that can be long, and otherwise all of them.
  func encodeHead(into writer: inout ByteWriter) {
    writer.write(Self.format)
    switch self {
    case .put(let namespace, let key, let value):
      writer.bytes.append(upTo: 13 + namespace.count + key.count) {
        $0.append(1 as UInt8)
        $0.append(littleEndian: UInt32(namespace.count))
        $0.append(namespace)
        $0.append(littleEndian: UInt32(key.count))
        $0.append(key)
        $0.append(littleEndian: UInt32(value.count))
      }
    case .delete(let namespace, let key):
      writer.write(2 as UInt8)
      writer.write(namespace)
      writer.write(key)
    case .run(let calls, let watched):
      writer.write(calls.isResumableCall ? 9 : 3 as UInt8)
      writer.write(UInt32(watched.count))
      for key in watched { key.encode(into: &writer) }
      writer.write(UInt32(calls.count))
    case .tick: writer.write(4 as UInt8)
    case .change(let changes):
      writer.write(5 as UInt8)
      writer.write(UInt32(changes.count))
    case .users(let changes):
      writer.write(6 as UInt8)
      writer.write(UInt32(changes.count))
      for change in changes { change.encode(into: &writer) }
    case .by(let login, _):
      writer.write(7 as UInt8)
      login.encode(into: &writer)
    case .backup(let change):
      writer.write(8 as UInt8)
      change.encode(into: &writer)
    }
  }

  /// Returns the value's encoding.
  public func encoded() -> Bytes {
    var writer = ByteWriter(capacity: 14 + payloadBytes)
    encode(into: &writer)
    return writer.bytes
  }

  /// The number of bytes in its names and values, about the length of its encoding.
  package var payloadBytes: Int {
    switch self {
    case .put(let namespace, let key, let value): namespace.count + key.count + value.count
    case .delete(let namespace, let key): namespace.count + key.count
    case .run(let calls, _): calls.bytes
    case .tick: 0
    case .change(let changes): changes.reduce(0) { $0 + $1.bytes }
    case .users(let changes): 256 * changes.count
    case .by(let login, let command): login.user.count + 14 + command.payloadBytes
    case .backup: 256
    }
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    try self.init(from: &reader, isInner: false)
  }

  /// Returns whether an encoded command is a tick, or a change of backups without a user.
  package static func isHousekeeping(_ encoded: ByteReader) -> Bool {
    var reader = encoded
    let operation = try? reader.readOperation(format: format)
    return operation == 4 || operation == 8
  }

  /// Reads a command. An inner command must not name a user again.
  private init(from reader: inout ByteReader, isInner: Bool) throws(MalformedBytes) {
    let operation = try reader.readOperation(format: Self.format)
    switch operation {
    case 1:
      self = .put(
        namespace: try reader.readBytes(usually: NumberedDatabases.first), key: try reader.readField(),
        value: try reader.readField())
    case 2:
      self = .delete(
        namespace: try reader.readBytes(usually: NumberedDatabases.first), key: try reader.readField())
    case 3, 9:
      var watched: [WatchedKey] = []
      for _ in 0..<(try reader.readCount(elementBytes: 16)) { watched.append(try WatchedKey(from: &reader)) }
      let count = try reader.readCount(elementBytes: 8)
      var calls = try KeyValueCall.read(count, from: &reader)
      if operation == 9 {
        guard count == 1 else { throw MalformedBytes("\(count) calls instead of one", offset: reader.offset) }
        calls[0].isResumableAlone = true
      }
      self = .run(calls, watched: watched)
    case 4: self = .tick
    case 5:
      var changes: [KeyChange] = []
      for _ in 0..<(try reader.readCount(elementBytes: 10)) { changes.append(try KeyChange(from: &reader)) }
      self = .change(changes)
    case 6:
      var changes: [UserChange] = []
      for _ in 0..<(try reader.readCount(elementBytes: 13)) { changes.append(try UserChange(from: &reader)) }
      self = .users(changes)
    case 7 where !isInner:
      self = .by(try Login(from: &reader), try KeyValueCommand(from: &reader, isInner: true))
    case 8: self = .backup(try BackupChange(from: &reader))
    default:
      throw MalformedBytes("unknown key-value operation \(operation)", offset: reader.offset - 1)
    }
  }
}

/// The outcome of a command, the same on every replica.
///
/// Layout: format (1 byte, 1) and kind (1 byte: 1 done, 2 replies, 3 changed, 4 made, 5 refused). Replies
/// have their number before them (4 bytes). Changes that were made have their version (8 bytes), and the
/// number of results before the results. A rejection is a ``KeyChangeRefusal``.
public enum KeyValueOutcome: ByteCodable, Hashable {
  /// The command ran.
  case done
  /// The commands ran, with these replies. A put or a change has one error instead if its namespace has reached its own limit.
  case replies([Reply])
  /// A watched key has changed, so nothing ran.
  case changed
  /// All changes were made. The version is that of the new values, and each change has its result.
  case made(version: UInt64, [KeyChangeResult])
  /// No change was made.
  case refused(KeyChangeRefusal)

  public func encode(into writer: inout ByteWriter) {
    writer.write(KeyValueCommand.format)
    switch self {
    case .done: writer.write(1 as UInt8)
    case .replies(let replies):
      writer.write(2 as UInt8)
      writer.write(UInt32(replies.count))
      for reply in replies { reply.encode(into: &writer) }
    case .changed: writer.write(3 as UInt8)
    case .made(let version, let results):
      writer.write(4 as UInt8)
      writer.write(version)
      writer.write(UInt32(results.count))
      for result in results { result.encode(into: &writer) }
    case .refused(let refusal):
      writer.write(5 as UInt8)
      refusal.encode(into: &writer)
    }
  }

  public init(from reader: inout ByteReader) throws(MalformedBytes) {
    let kind = try reader.readOperation(format: KeyValueCommand.format)
    switch kind {
    case 1: self = .done
    case 2:
      var replies: [Reply] = []
      for _ in 0..<(try reader.readCount(elementBytes: 1)) { replies.append(try Reply(from: &reader)) }
      self = .replies(replies)
    case 3: self = .changed
    case 4:
      let version = try reader.readUInt64()
      var results: [KeyChangeResult] = []
      for _ in 0..<(try reader.readCount(elementBytes: 1)) {
        results.append(try KeyChangeResult(from: &reader))
      }
      self = .made(version: version, results)
    case 5: self = .refused(try KeyChangeRefusal(from: &reader))
    default: throw MalformedBytes("unknown key-value outcome \(kind)", offset: reader.offset - 1)
    }
  }
}

/// A query to the key-value store.
public enum KeyValueQuery: Hashable, Sendable {
  /// The value of a key.
  case get(namespace: Bytes, key: Bytes)
  /// Runs read-only commands, all against the same state.
  case run([KeyValueCall])
  /// The namespaces that have keys.
  case namespaces
  /// The versions of keys that a client wants to watch, returned as ``WatchedKey``.
  case versions([WatchedKey])
  /// The store's time, and the time of the next expiry.
  case clock
  /// A key with its metadata.
  case lookup(namespace: Bytes, key: Bytes)
  /// Keys in the order of their bytes.
  indirect case page(PageQuery)
  /// Namespaces that have keys, starting from a name, up to a limit.
  case namespacePage(from: Bytes, limit: Int)
  /// The latest changes.
  indirect case changes(ChangeQuery)
  /// All changes from a revision on.
  case changed(from: UInt64)
  /// The published messages from a revision on, unless the replica has forgotten some of them.
  case messages(from: UInt64)
  /// The revision of the current data.
  case position
  /// The size of the data.
  case figures
  /// The users.
  case users
  /// The backup schedule, and the results of backups.
  case backups
  /// Answers a query with a user's permissions.
  indirect case by(Login, KeyValueQuery)
}

/// The answer to a query.
public enum KeyValueAnswer: Hashable, Sendable {
  /// The value as a JSON text; nil if the key is absent.
  case value(Bytes?)
  /// JSON cannot hold the value. It's a filter, or its bytes aren't valid UTF-8.
  case notText
  /// The reply to each command. If the replies grow too large, the rest of the commands don't run.
  case replies([Reply])
  /// The names, in the order of their bytes.
  case namespaces([Bytes])
  /// The requested keys with their versions.
  case versions([WatchedKey])
  /// The times in milliseconds since 1970. The second one is nil if no key expires.
  case clock(now: UInt64, nextExpiry: UInt64?)
  /// The value and metadata of a key.
  indirect case found(KeyFinding)
  /// All changes from a revision on, and the revision up to which they go. The changes are nil if some of them
  /// are forgotten.
  case changed([KeyEvent]?, through: UInt64)
  /// Keys in the order of their bytes.
  case page(KeyPage)
  /// Names of namespaces in the order of their bytes.
  case namespacePage(NamespacePage)
  /// Changes in log order.
  indirect case changes(ChangePage)
  /// Some of the changes are forgotten. The history is complete from this revision on.
  case forgotten(before: UInt64)
  /// A revision.
  case position(UInt64)
  /// The size of the data.
  indirect case figures(KeyspaceFigures)
  /// The users.
  indirect case users(UserTable)
  /// The backup schedule, and the results of backups.
  indirect case backups(BackupState)
  /// The user doesn't have the permission to ask, or has to log in first.
  case forbidden(needsLogin: Bool)
}

extension ByteReader {
  /// Reads a length and that many bytes. Unlike `readBytes()`, it doesn't ask the runtime whether they can stay where they are.
  fileprivate mutating func readField() throws(MalformedBytes) -> Bytes {
    try readSlice(try readCount(elementBytes: 1)).array
  }

  /// Reads a format byte, which must be `format`, and returns the operation byte after it.
  fileprivate mutating func readOperation(format expected: UInt8) throws(MalformedBytes) -> UInt8 {
    let format = try readUInt8()
    guard format == expected else {
      throw MalformedBytes("key-value format \(format), this version reads \(expected)", offset: offset - 1)
    }
    return try readUInt8()
  }
}
