import RaftCSystem

/// The process's handling of free memory.
package enum SystemMemory {
  /// Limits how much free memory the process keeps.
  ///
  /// Databases use threads of their own. If each had its own memory arena, and large blocks were kept after
  /// being freed, a node would take up twice the memory it uses.
  package static func keepLittle() {
    #if canImport(Glibc)
    mallopt(M_ARENA_MAX, 2)
    mallopt(M_MMAP_THRESHOLD, 256 << 10)
    mallopt(M_TRIM_THRESHOLD, 1 << 20)
    #endif
  }
}
