#if RocksDB
import RaftCRocksDB
import RaftSystem

extension RocksDatabase {
  /// Looks up several keys at once, and lends each value with the position of its key. Returns false if any lookup has
  /// failed, was late or has found a long value. None of the results is then valid.
  func withValues(
    of keys: [UnsafeRawBufferPointer], shorterThan limit: Int, _ body: (Int, UnsafeRawBufferPointer) -> Void
  ) -> Bool {
    guard let family, let groupMicroseconds else { return false }
    let manner = rocksdb_readoptions_create()
    defer { rocksdb_readoptions_destroy(manner) }
    let deadline = SystemClock.microseconds(CLOCK_REALTIME) + groupMicroseconds
    rocksdb_readoptions_set_deadline(manner, deadline)
    var slices = [OpaquePointer?](repeating: nil, count: keys.count)
    var faults = [UnsafeMutablePointer<CChar>?](repeating: nil, count: keys.count)
    defer {
      for slice in slices where slice != nil { rocksdb_pinnableslice_destroy(slice) }
      for fault in faults { free(fault) }
    }
    FileReads.leavingOut {
      rocksdb_batched_multi_get_cf(
        handle, manner, family, keys.count, keys.map(\.characters), keys.map(\.count), &slices, &faults, false
      )
    }
    // In each new file, five of these lookups cost as much as three single ones.
    for _ in 0..<keys.count * 3 / 5 { compactor.count(.lookup) }
    guard faults.allSatisfy({ $0 == nil }), SystemClock.microseconds(CLOCK_REALTIME) < deadline else {
      return false
    }
    for place in slices.indices where slices[place] != nil {
      var count = 0
      let start = rocksdb_pinnableslice_value(slices[place], &count)
      guard count < limit else { return false }
      body(place, UnsafeRawBufferPointer(start: start, count: count))
    }
    return true
  }
}
#endif
