import Synchronization

/// Measures how much more memory this process may take.
final class FreeMemory: Sendable {
  /// The limit of `ulimit -d`, which counts unused pages too, and the limit on resident memory.
  private let limits: (data: Int, resident: Int)
  /// The free blocks of the allocator, and the time in milliseconds at which to look for them again.
  private let heap = Mutex((freeBytes: 0, next: 0))

  init(below limit: MemoryLimit) { limits = (limit.dataBytes ?? .max / 2, limit.residentBytes) }

  /// Returns whether so many bytes are free, or true if the system doesn't tell.
  func covers(_ wanted: Int) -> Bool {
    if covers(wanted, reusing: 0) { return true }
    return covers(wanted, reusing: reclaim())
  }

  private func covers(_ wanted: Int, reusing heapBytes: Int) -> Bool {
    guard let sizes = SystemUsage.memory else { return true }
    return min(limits.data - sizes.data + heapBytes, limits.resident - sizes.resident) >= wanted
  }

  /// Returns unused pages to the system, and the size of the free blocks, which `ulimit -d` still counts.
  ///
  /// This blocks every allocation while it walks the heap, so it takes at most a twentieth of the time.
  private func reclaim() -> Int {
    guard SystemUsage.residentBytes <= SystemMemory.walkedBytesMax else { return 0 }
    return heap.withLock { heap in
      let begin = SystemClock.milliseconds
      guard begin >= heap.next else { return heap.freeBytes }
      SystemMemory.returnFreed()
      heap.freeBytes = SystemMemory.heap?.freeBytes ?? 0
      heap.next = begin + max(20 * (SystemClock.milliseconds - begin), 25)
      return heap.freeBytes
    }
  }
}
