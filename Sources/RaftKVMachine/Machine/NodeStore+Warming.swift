import RaftCore
import RaftStore

import struct RaftSystem.ByteFiller

extension NodeStore {
  /// Prepares the memory for the first keys of the calls from a position on, a group at a time. It changes no result.
  @inline(__always)
  func warm(_ calls: [KeyValueCall], at position: Int) {
    if position % MemoryBackend.warmedMax == 0, calls.count - position >= 4 {
      warm(calls[position...].prefix(MemoryBackend.warmedMax))
    }
  }

  private func warm(_ calls: ArraySlice<KeyValueCall>) {
    warm(keys: calls.indices) { position, stored in
      guard calls[position].arguments.count > 1 else { return }
      calls[position].arguments.withWord(1) { key in
        guard KeyLayout.startBytesMax(in: calls[position].namespace) + key.count <= stored.room else {
          return
        }
        KeyLayout.write(BorrowedBytes(key), in: calls[position].namespace, to: &stored)
      }
    }
  }
}
