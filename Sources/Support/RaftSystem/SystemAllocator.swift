import Dispatch
import RaftCSystem

/// The process's handling of free memory.
package enum SystemAllocator {
  /// Limits how much free memory the process keeps.
  ///
  /// Databases use threads of their own. If each had its own memory arena, and large blocks were kept after
  /// being freed, a node would take up twice the memory it uses.
  package static func keepLittle() {
    #if canImport(Glibc)
    mallopt(M_ARENA_MAX, 2)
    mallopt(M_MMAP_THRESHOLD, 256 << 10)
    mallopt(M_TRIM_THRESHOLD, 1 << 20)
    // Merge small blocks as they are freed. Counter-example to the default: a transaction frees five million, the
    // allocator later merges all of them under its lock, and the loop waits for that until an election.
    mallopt(M_MXFAST, 0)
    #endif
  }

  /// Reserves less address space if `ulimit -d` applies, which counts unused pages too. Otherwise, the stacks of RocksDB and
  /// Dispatch would take a quarter of 256 MiB, and each arena would keep its own peak.
  package static func limitAddressSpace() {
    #if canImport(Glibc)
    guard MemoryLimit().dataBytes != nil else { return }
    mallopt(M_ARENA_MAX, 1)
    var attributes = pthread_attr_t()
    pthread_attr_init(&attributes)
    defer { pthread_attr_destroy(&attributes) }
    pthread_attr_setstacksize(&attributes, 1 << 20)
    _ = pthread_setattr_default_np(&attributes)
    #endif
  }

  /// Asks the processor to fetch memory into its cache. The addresses needn't be valid.
  package static func prefetch(_ start: UnsafeRawPointer, bytes: Int) {
    for line in 0..<bytes / 64 { csystem_prefetch(start + 64 * line) }
  }

  private static let releasing = DispatchQueue(label: "raftnode.releasing")

  /// Releases a large value on another thread. That waits, so that the caller's copies are gone first.
  package static func releaseLater(_ value: some Sendable, afterMilliseconds delay: Int = 1_000) {
    releasing.asyncAfter(deadline: .now() + .milliseconds(delay)) { withExtendedLifetime(value) {} }
  }

  /// The size of the largest heap that a serving thread may measure or trim. glibc walks its heap for that, and a larger one
  /// could take until an election. jemalloc keeps counters and a list of its free pages, so it needs no limit.
  package static var walkedBytesMax: Int {
    #if os(Linux)
    if csystem_has_jemalloc() != 0 { return .max }
    #endif
    return 2 << 30
  }

  /// The bytes in the allocator's used and free blocks; nil if it doesn't tell. It blocks every allocation while it counts.
  package static var heap: (usedBytes: Int, freeBytes: Int)? {
    #if os(Linux)
    var (used, free) = (0, 0)
    // A sanitizer or an unknown allocator leaves the library's own heap empty.
    return csystem_measure_heap(&used, &free) == 0 || used == 0 ? nil : (used, free)
    #else
    return nil
    #endif
  }

  /// Returns the pages that the allocator holds but doesn't use to the system.
  package static func returnFreed() {
    #if os(Linux)
    csystem_return_freed()
    #endif
  }
}
