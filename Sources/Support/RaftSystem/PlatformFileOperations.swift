import RaftCSystem

/// File operations that differ between systems.
package enum PlatformFileOperations {
  /// Waits until everything written to a file is on the device, as `fsync(2)` should do.
  ///
  /// On macOS, that call leaves the data in the device's cache, where a power failure erases it.
  package static func sync(_ descriptor: Int32) -> Int32 {
    #if canImport(Darwin)
    if fcntl(descriptor, F_FULLFSYNC) == 0 { return 0 }
    // Only for a file system that lacks the call. After any other error, `fsync` could succeed although data is lost.
    let failure = errno
    return [ENOTSUP, ENOTTY, EINVAL].contains(failure) ? fsync(descriptor) : -1
    #else
    return fsync(descriptor)
    #endif
  }

  /// Waits as ``sync(_:)`` does, but not for the file's time of modification.
  package static func syncData(_ descriptor: Int32) -> Int32 {
    #if canImport(Darwin)
    sync(descriptor)
    #else
    fdatasync(descriptor)
    #endif
  }

  /// Asks the system to drop the synced parts of a file from its cache. This guarantees nothing, and may fail.
  package static func dropCache(of descriptor: Int32) {
    #if os(Linux)
    _ = posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
    #endif
  }

  /// Starts writing part of a file to the device, without waiting for it. This guarantees nothing, and may
  /// fail.
  package static func beginSync(_ descriptor: Int32, from offset: UInt64, bytes: UInt64) {
    #if os(Linux)
    _ = sync_file_range(descriptor, Int64(offset), Int64(bytes), csystem_sync_file_range_write)
    #endif
  }

  /// Returns the free bytes and the size of the file system that contains `path`; nil if the system doesn't say.
  package static func space(at path: String) -> (free: UInt64, total: UInt64)? {
    var system = statvfs()
    guard statvfs(path, &system) == 0 else { return nil }
    return (
      UInt64(system.f_bavail) &* UInt64(system.f_frsize), UInt64(system.f_blocks) &* UInt64(system.f_frsize)
    )
  }

  /// Returns the time of a file's last modification, in seconds since 1970.
  package static func changedAt(_ facts: stat) -> UInt64 {
    #if canImport(Darwin)
    UInt64(max(facts.st_mtimespec.tv_sec, 0))
    #else
    UInt64(max(facts.st_mtim.tv_sec, 0))
    #endif
  }
}
