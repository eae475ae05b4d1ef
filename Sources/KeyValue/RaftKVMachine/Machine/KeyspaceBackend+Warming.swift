import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

extension KeyspaceBackend {
  /// The size of a group, which is a power of two.
  private var warmedMax: Int { isDatabase ? MachineState.warmedMax : MemoryBackend.warmedMax }

  /// Prepares the memory for the first keys of the calls from a position on, a group at a time. It changes no result.
  @inline(__always)
  func warm(_ calls: [KeyValueCall], at position: Int) {
    if position % MemoryBackend.warmedMax == 0, calls.count - position >= 4, position & (warmedMax - 1) == 0 {
      warm(calls, position..<min(position + warmedMax, calls.count))
    }
  }

  /// Does the same for the next victims.
  func warm(_ victims: EvictionKeyList.Iterator) {
    guard victims.position & (warmedMax - 1) == 0 else { return }
    var ahead = victims
    warm(keys: 0..<warmedMax) { _, stored in
      guard let victim = ahead.next(),
        KeyLayout.startBytesMax(in: victim.namespace) + victim.key.count <= stored.room
      else { return }
      KeyLayout.write(victim.key, in: victim.namespace, to: &stored)
    }
  }

  private func warm(_ calls: [KeyValueCall], _ positions: Range<Int>) {
    warm(keys: positions) { position, stored in
      guard calls[position].arguments.count > 1 else { return }
      calls[position].arguments.withWord(1) { key in
        guard KeyLayout.startBytesMax(in: calls[position].namespace) + key.count <= stored.room else {
          return
        }
        // A rare namespace that needs escapes only misses the gain. Providing for it would retain each call's arrays.
        KeyLayout.writeStart(in: .values, escaped: calls[position].namespace, to: &stored)
        stored.append(raw: key)
      }
    }
  }
}
