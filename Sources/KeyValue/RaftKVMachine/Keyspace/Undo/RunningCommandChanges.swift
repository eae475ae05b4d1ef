import RaftCore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// The changes to keys that take effect when the running command ends.
struct RunningCommandChanges: Sendable {
  enum PendingKeyMutation: Sendable {
    /// The stored key and its record follow each other in ``RunningCommandChanges/bytes``.
    case set(stored: Range<Int>, recordBytes: Int, keyBytes: Int)
    /// The record is long, so the backend will share its array.
    case setLong(key: ArraySlice<UInt8>, record: Bytes)
    /// The words after the first are keys and their strings.
    indirect case setPairs(Words)
    case remove(key: ArraySlice<UInt8>, keepsMembers: Bool)
    /// Removes the keys of the namespace, or those of all namespaces.
    case clear, clearAll
  }

  struct Change: Sendable {
    let action: PendingKeyMutation
    let namespace: Bytes
    /// The name under which the change is announced.
    let command: String
  }

  /// The changes, latest first once they are being taken.
  private var changes: [Change] = []
  /// The short stored keys and records, in the form in which the backend takes them.
  private var bytes = ByteBuffer()

  var isEmpty: Bool { changes.isEmpty }

  /// Returns whether a key is set in a namespace that meets a condition.
  func setsKeys(where isMeant: (_ namespace: Bytes) -> Bool) -> Bool {
    changes.contains {
      switch $0.action {
      case .set, .setLong, .setPairs: isMeant($0.namespace)
      case .remove, .clear, .clearAll: false
      }
    }
  }

  mutating func add(_ action: consuming PendingKeyMutation, in namespace: Bytes, by command: String) {
    changes.append(Change(action: action, namespace: namespace, command: command))
  }

  /// Adds the change that sets a key.
  @inline(__always)
  mutating func set(
    _ key: some ByteString, in namespace: Bytes, to header: StoredValue.Header, _ payload: some ByteString,
    by command: String
  ) {
    set(key, in: namespace, to: header, payloadBytes: payload.count, by: command) {
      $0.append(string: payload)
    }
  }

  /// Does the same with the payload that `fill` writes.
  @inline(__always)
  mutating func set(
    _ key: some ByteString, in namespace: Bytes, to header: StoredValue.Header, payloadBytes: Int,
    by command: String,
    _ fill: (inout ByteArrayBuilder) -> Void
  ) {
    let (start, recordBytes) = (bytes.count, header.length + payloadBytes)
    guard key.count + recordBytes <= NodeBackend.copiedBytesMax else {
      var record = ByteBuffer(capacity: recordBytes)
      record.append(upTo: recordBytes) {
        header.write(to: &$0)
        fill(&$0)
      }
      return add(.setLong(key: key.slice, record: record.take()), in: namespace, by: command)
    }
    bytes.append(upTo: KeyLayout.startBytesMax(in: namespace) + key.count + recordBytes) {
      KeyLayout.write(key, in: namespace, to: &$0)
      header.write(to: &$0)
      fill(&$0)
    }
    add(
      .set(stored: start..<bytes.count - recordBytes, recordBytes: recordBytes, keyBytes: key.count),
      in: namespace,
      by: command)
  }

  /// Prepares for ``take()``, and hands over the bytes that the changes refer to.
  mutating func beginTaking() -> ByteBuffer {
    if changes.count > 1 { changes.reverse() }
    defer { bytes.removeAll() }
    return bytes
  }

  /// Removes and returns the oldest change.
  @inline(__always)
  mutating func take() -> Change? {
    guard changes.isEmpty else { return changes.removeLast() }
    if changes.capacity > 128 { changes = [] }
    return nil
  }
}
