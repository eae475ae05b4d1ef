import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The arrays of the short strings in the latest answers. A connection drops its replies before the next query, which can
/// then fill the same arrays. Allocating and freeing one takes half as long as finding its key.
///
/// They are values, so one that is still in use is replaced, and never overwritten.
struct ReplyBufferPool: Sendable {
  private static var countMax: Int { 512 }
  private static var bytesMax: Int { 512 }

  private var arrays: [Bytes] = []
  private var next = 0

  /// Starts a query.
  mutating func rewind() { next = 0 }

  /// Returns an array with any content.
  mutating func take() -> Bytes { next < arrays.count ? exchange(&arrays[next], with: []) : [] }

  /// Keeps an array for the next query, in place of the one that was taken.
  @inline(__always)
  mutating func keep(_ array: Bytes) {
    guard next < Self.countMax, array.count <= Self.bytesMax else { return }
    if next < arrays.count { arrays[next] = array } else { arrays.append(array) }
    next &+= 1
  }
}

extension BorrowedBytes {
  /// Replaces the content of an array, in its own memory if that is large enough.
  @inline(__always)
  func copy(to target: inout Bytes) {
    if count > target.capacity {
      target = array
    } else if count == target.count {
      _ = target.overwrite(from: 0) { $0.append(raw: memory) }
    } else {
      target.replaceSubrange(target.indices, with: elements)
    }
  }
}
