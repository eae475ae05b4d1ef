import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The keys of the records that feature level 7 adds to a group. They are in the section of pending entries, and dumps
/// leave them out. A key has the byte 255, with which no group's prefix starts, that prefix, and the kind of record.
struct StreamConsumerIndexKeys {
  private let group: Bytes

  init(of group: StreamConsumerGroup) { self.group = group.name }

  @inline(__always)
  private func key(_ kind: UInt8, upTo size: Int, _ fill: (inout ByteArrayBuilder) -> Void) -> InlineBytes {
    InlineBytes(upTo: 10 + group.count + size) {
      $0.append(0xFF)
      StreamConsumerGroup.writePrefix(of: group, to: &$0)
      $0.append(kind)
      fill(&$0)
    }
  }

  /// The start of all its keys.
  var prefix: Bytes { progress.array.dropLast() }

  /// The key of the ``StreamIndexProgress``.
  var progress: InlineBytes { key(0, upTo: 0) { _ in } }

  /// Returns the key of a consumer's number of indexed entries (8 bytes, little-endian). There is no record for 0.
  func count(of consumer: Bytes) -> InlineBytes { key(1, upTo: consumer.count) { $0.append(consumer) } }

  /// Returns the key of a consumer's indexed entry, whose value is empty, or the prefix of all of them for nil.
  func entry(_ id: StreamID?, of consumer: Bytes) -> InlineBytes {
    key(2, upTo: 25 + consumer.count) {
      $0.append(bigEndian: UInt64(consumer.count))
      $0.append(consumer)
      id?.appendPlace(to: &$0)
    }
  }

  /// Returns the key of an entry in the index of times, whose value is empty, or the prefix of all of them for nil. Released
  /// entries come first.
  func time(of entry: StreamPendingEntry?) -> InlineBytes {
    key(4, upTo: 33) {
      guard let entry else { return }
      $0.append(bigEndian: entry.isReleased ? 0 : entry.time &+ 1)
      $0.append(bigEndian: entry.order)
      entry.id.appendPlace(to: &$0)
    }
  }

  /// Returns the key of the time when a consumer last got entries (8 bytes, little-endian; empty for never). There is no
  /// record if it got some when it was last seen.
  func activity(of consumer: Bytes) -> InlineBytes { key(3, upTo: consumer.count) { $0.append(consumer) } }
}
